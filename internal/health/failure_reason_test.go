package health

import "testing"

func TestPublicReasonLacksTheExpectedText(t *testing.T) {
	for reason, want := range map[string]string{
		`HTTP 200, and no "secret" in its body`:               "HTTP 200, and its body lacks the expected text",
		`HTTP 200, and no "secret"... in the first 1024 KiB`:  "HTTP 200, and its body lacks the expected text",
		`HTTP 200, and no "secret has no " in its body`:       "HTTP 200, and its body lacks the expected text",
		`the answer "busy"... has no "secret, and no "`:       `the answer "busy"... lacks the expected text`,
		`the answer "busy" lacks the expected text`:           `the answer "busy" lacks the expected text`,
		`exit status 1: the table has no "id", and no "name"`: `exit status 1: the table has no "id", and no "name"`,
	} {
		if got := PublicReason(reason); got != want {
			t.Errorf("%s: got %s, want %s", reason, got, want)
		}
	}
}
