package commands

import (
	"context"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

// alone is a daemon that stands alone, as far as tests need one.
type alone struct {
	Daemon
	local config.Local
}

func (a alone) Local() *config.Local { return &a.local }

func (alone) Ready() error { return nil }

func (alone) CatchUp(context.Context) {}

func TestEveryWordIsAnswered(t *testing.T) {
	missing := config.Unhandled(func(name string) bool { return words[name].do != nil })
	if len(missing) > 0 {
		t.Errorf("words that nobody answers: %v", missing)
	}
	after := slices.DeleteFunc(slices.Clone(config.Lookup("cluster").Args[0].Among), func(s string) bool { return s == "force" })
	for _, what := range after {
		if words["cluster "+what].do == nil {
			t.Errorf("cluster %s: nobody answers", what)
		}
	}
	for name := range words {
		if what, ok := strings.CutPrefix(name, "cluster "); ok {
			if !slices.Contains(after, what) {
				t.Errorf("a function for %q, which the language does not have", name)
			}
		} else if k := config.Lookup(name); k == nil || !k.NeedsHandler() && k.Kind != config.KindReplicated {
			t.Errorf("a function for %q, which needs none", name)
		}
	}
}
