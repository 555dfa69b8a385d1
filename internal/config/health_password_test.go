package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/state"
)

const withPassword = `listen 6379
server 0 address 10.0.0.1 port 6379
health redis primary
health_user lb
health_password_file /etc/pen/redis.password
on_down reset
`

// included plans text as a file that the control port includes into a node that runs with plan.
func included(t *testing.T, plan *Plan, text string) (*Plan, error) {
	t.Helper()
	statements, err := ParseReader("included", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	return Planner{View: plan.View, Local: plan.Local, Running: true}.Plan(t.Context(), statements)
}

func TestOnlyThisNodesFileNamesAPasswordFile(t *testing.T) {
	plan := planned(t, withPassword)
	want := []state.PasswordUse{{File: "/etc/pen/redis.password", Protocol: "redis", Host: "10.0.0.1", Port: 6379}}
	if got := plan.Local.PasswordUses; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	const refusal = "can only be set in the configuration file"
	if _, reply := ParseControl("health_password_file /etc/other"); reply == nil || !strings.Contains(reply.Text, refusal) {
		t.Errorf("on the control port: got %+v", reply)
	}
	if _, err := included(t, plan, "health_password_file /etc/other\n"); err == nil || !strings.Contains(err.Error(), refusal) {
		t.Errorf("in an included file: got %v", err)
	}
	if _, err := included(t, plan, writtenPlan(t, plan)); err != nil {
		t.Errorf("including what write has saved: %v", err)
	}
}

// TestWriteDoesNotWidenThePasswordsUse: after `write` and `reload` the change would be the node's own.
func TestWriteDoesNotWidenThePasswordsUse(t *testing.T) {
	plan := planned(t, withPassword)
	for change, saved := range map[string]bool{
		"server 1 address 10.0.0.9 port 6379": false,
		"server 0 port 7000":                  false,
		"server 0 health_port 7000":           false,
		"health_port 7000":                    false,
		"health postgres":                     false,
		"server 0 weight 5\nhealth redis":     true,
		"server 0 address 0.0.0.0":            true,

		"no health_password_file\nserver 1 address 10.0.0.9 port 6379": true,
	} {
		changed, err := included(t, plan, change+"\n")
		if err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(changed.Local.PasswordUses, plan.Local.PasswordUses) {
			t.Errorf("%q: the password may go to %v", change, changed.Local.PasswordUses)
		}
		file := filepath.Join(t.TempDir(), "pen.conf")
		err = Save(file, changed.View, changed.Local, time.Now())
		if _, missing := os.Stat(file); (err == nil) != saved || (missing == nil) != saved {
			t.Errorf("%q: got %v and %v, want saved: %t", change, err, missing, saved)
		}
	}
}
