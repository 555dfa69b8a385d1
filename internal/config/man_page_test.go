package config

import (
	"strings"
	"testing"
)

// Keywords and their values are case-sensitive, also at the start of a sentence.
func TestManualKeepsTheCaseOfWhatIsTyped(t *testing.T) {
	roff := WordsRoff() + OptionsRoff()
	for _, want := range []string{
		"health http ", "compat: ", "auto: ", "listen takes ADDRESS", "no_sslv2, ", "ssl23, ", "v2 also ",
		"Close the connection ", "These keywords apply to one service.",
	} {
		if !strings.Contains(roff, "\n"+want) {
			t.Errorf("no line begins with %q", want)
		}
	}
}
