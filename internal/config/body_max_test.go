package config

import (
	"strings"
	"testing"
)

func TestBodyMaxNeedsASize(t *testing.T) {
	for _, line := range []string{"body_max 0", "body_max 80MB"} {
		if _, err := ParseReader("test", strings.NewReader(line+"\n")); err == nil || !strings.Contains(err.Error(), "is not a size") {
			t.Errorf("%s: got %v, want an error about the size", line, err)
		}
	}
}
