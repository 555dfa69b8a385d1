package config

import "testing"

func TestAtoiIsThatOfC(t *testing.T) {
	for text, want := range map[string]int{
		"": 0, "12": 12, "12x": 12, " 7": 7, "-3": -3, "+5": 5, "abc": 0, "-": 0, "0x10": 0,
		"99999999999": 1215752191, "99999999999999999999": -1, "-99999999999999999999": 0,
		"2147483648": -2147483648, "\t\n4": 4,
	} {
		if got := atoi(text); got != want {
			t.Errorf("atoi(%q) = %d, want %d", text, got, want)
		}
	}
}
