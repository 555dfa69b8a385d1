package state

import (
	"strings"
	"testing"
)

func TestPassthroughIsForAName(t *testing.T) {
	for _, o := range []SetRoute{{Pattern: "a.test/b"}, {Pattern: NonTLS}, {Pattern: "a.test", NoCase: true}, {Pattern: "a.test", Strip: true}} {
		o.To = "vault"
		o.Passthrough = true
		if err := New().Apply(Command{Ops: []Op{o}}).Err; err == nil || !strings.Contains(err.Error(), "passthrough is for a name") {
			t.Errorf("%v: got %v, want a refusal", o, err)
		}
	}
}
