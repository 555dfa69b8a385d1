package checks

import (
	"slices"
	"testing"

	"pen/internal/config"
)

func TestEachSettingOfAServiceHasASide(t *testing.T) {
	for _, k := range keywords() {
		hasSide := k.PerService && k.Kind == config.KindReplicated && k.Name != "listen"
		if hasSide != (k.Side != config.Anywhere) {
			t.Errorf("%s: a keyword has a side if, and only if, it is a setting of a service", k.Name)
		}
	}
}

func TestEachNeedIsDeclaredAndHasItsCondition(t *testing.T) {
	declared := map[config.Need]bool{}
	for _, k := range keywords() {
		for _, n := range slices.Concat(k.Needs, []config.Need{k.Awaits, k.Requires}) {
			declared[n] = true
			if n != 0 && needs[n] == nil {
				t.Errorf("%s: need %d has no condition", k.Name, n)
			}
		}
	}
	for n := range needs {
		if !declared[n] {
			t.Errorf("no keyword declares need %d", n)
		}
	}
}
