package config

import (
	"strings"
	"testing"
)

// Keywords and their values are case-sensitive, also at the start of a sentence.
func TestManualKeepsTheCaseOfWhatIsTyped(t *testing.T) {
	roff := WordsRoff() + OptionsRoff()
	for _, want := range []string{
		`\fBhttp [METHOD] PATH`, `\fBhash compat\fR: `, `\fBauto\fR is `, "ssl23, ", "Close the connection ", "Scope:      service",
	} {
		if !strings.Contains(roff, "\n"+want) {
			t.Errorf("no line begins with %q", want)
		}
	}
}
