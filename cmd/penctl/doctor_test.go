package main

import "testing"

func TestDoctorForPeople(t *testing.T) {
	for reply, want := range map[string]string{
		"nothing to mend: 13 checks\n":                                  "no problems: 13 checks\n",
		"a\n  mend: b\nnot looked at: c\n2 things to mend: 13 checks\n": "a\n  fix:  b\nnot checked: c\n2 problems: 13 checks\n",
	} {
		if got := string(doctorForPeople([]byte(reply))); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
