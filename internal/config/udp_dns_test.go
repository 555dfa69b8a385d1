package config

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	"pen/state"
)

func dnsModeOf(v *state.View) string {
	switch s := v.Service(state.DefaultService); {
	case s.UDPDNS:
		return "on"
	case s.DetectDNS:
		return "detect"
	}
	return "off"
}

const dnsSite = "protocol udp; listen 53; server a 10.0.0.1:53; "

func TestDNSIsDetectedOnPort53UnlessALineDecides(t *testing.T) {
	for _, c := range []struct{ file, commands, want string }{
		{dnsSite, "blacklist 9", "detect"},
		{dnsSite + "listen 5353 53", "blacklist 9", "detect"},
		{dnsSite + "listen 5353", "blacklist 9", "off"},
		{dnsSite + "protocol tcp", "blacklist 9", "off"},
		{dnsSite + "dsr_if eth0", "blacklist 9", "off"},
		{dnsSite + "no udp_dns", "blacklist 9", "off"},
		{dnsSite + "udp_dns", "blacklist 9", "on"},
		{dnsSite, "no udp_dns; blacklist 9", "off"},
		{dnsSite, "udp_dns", "on"},
		{dnsSite, "udp_dns; no udp_dns; blacklist 9", "off"},
		{dnsSite, "listen 5353", "off"},
		{dnsSite + "listen 5353", "listen 53", "detect"},
		{dnsSite + "listen 5353; no udp_dns", "listen 53", "off"},
	} {
		what := c.file + ", then " + c.commands
		saved := afterCommands(t, c.file, c.commands)
		equal(t, what, dnsModeOf(saved), c.want)

		statements := savedStatements(t, saved, c.file)
		equal(t, what+": started from a saved file", dnsModeOf(plan(t, statements).View), c.want)
		complete, err := new(CommandLine).WithSavedDefaults(statements, state.New().View(), false)
		if err != nil {
			t.Fatal(err)
		}
		for _, change := range []string{"udp_dns", "no udp_dns"} {
			changed := afterCommands(t, c.file, change)
			included, err := Planner{View: changed, Local: planOf(t, c.file).Local, Running: true}.Plan(t.Context(), complete)
			if err != nil {
				t.Fatal(err)
			}
			equal(t, fmt.Sprintf("%s: included after %s", what, change), dnsModeOf(included.View), c.want)
		}
	}
}

func savedStatements(t *testing.T, v *state.View, file string) []Statement {
	t.Helper()
	var text bytes.Buffer
	if err := Write(&text, v, planOf(t, file).Local, time.Now()); err != nil {
		t.Fatal(err)
	}
	return read(t, text.String())
}
