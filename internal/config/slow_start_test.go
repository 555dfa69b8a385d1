package config

import (
	"strings"
	"testing"
)

func TestSlowStartIsReadAndWritten(t *testing.T) {
	plan := planned(t, "listen 80\nslow_start 60\n")
	if got := plan.View.Service("").SlowStart; got != 60 {
		t.Errorf("got %d", got)
	}
	text := writtenPlan(t, plan)
	if !strings.Contains(text, "\nslow_start 60\n") {
		t.Errorf("not in\n%s", text)
	}
	if got := planned(t, text+"no slow_start\n").View.Service("").SlowStart; got != 0 {
		t.Errorf("taken back: got %d", got)
	}
	for line, want := range map[string]string{
		"slow_start 0":     `"0" for slow_start`,
		"slow_start 1ms":   `slow_start is in whole seconds`,
		"slow_start 86401": `"86401" for slow_start, expected a number from 1 to 86400`,
	} {
		if _, err := ParseReader("test", strings.NewReader(line+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}
