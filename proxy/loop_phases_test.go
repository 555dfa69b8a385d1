package proxy

import (
	"reflect"
	"testing"
)

func TestEveryPhaseHasEveryRule(t *testing.T) {
	for p, row := range phases {
		for field, rule := range reflect.ValueOf(row).Fields() {
			if rule.IsZero() {
				t.Errorf("the row of phase %d lacks %s", p, field.Name)
			}
		}
	}
}
