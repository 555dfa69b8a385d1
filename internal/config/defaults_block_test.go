package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/state"
)

// serviceFrom is what a service has after a file has been read.
func serviceFrom(t *testing.T, text, service string) *state.Service {
	t.Helper()
	statements, err := ParseReader("pen.conf", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	plan, err := Planner{View: state.New().View()}.Plan(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	return plan.View.Service(service)
}

func TestDefaultsAreForTheServicesAfterThem(t *testing.T) {
	const text = `timeout 9
listen 8000
defaults
timeout 5
blacklist 7
service web
listen 8001
timeout 6
service mail
listen 8002
defaults
timeout 4
service dns
listen 8003
service web
tracking 8
`
	for name, want := range map[string][3]int{"default": {9, 30, 0}, "web": {6, 7, 8}, "mail": {5, 7, 0}, "dns": {4, 30, 0}} {
		s := serviceFrom(t, text, name)
		if got := [3]int{s.Timeout, s.Blacklist, s.Tracking}; got != want {
			t.Errorf("%s: timeout, blacklist, tracking %v, want %v", name, got, want)
		}
	}
	if s := serviceFrom(t, "defaults\ntimeout 5\nservice default\nlisten 8000\n", "default"); s.Timeout != 5 {
		t.Errorf("the service default, named: timeout %d", s.Timeout)
	}
}

func TestDefaultsOfAnotherFile(t *testing.T) {
	shared := filepath.Join(t.TempDir(), "shared.conf")
	if err := os.WriteFile(shared, []byte("defaults\ntimeout 5\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf("include %s\nlisten 8000\ntimeout 9\nservice web\nlisten 8001\n", shared)
	if a, b := serviceFrom(t, text, "default"), serviceFrom(t, text, "web"); a.Timeout != 9 || b.Timeout != 5 {
		t.Errorf("timeouts %d and %d", a.Timeout, b.Timeout)
	}
}

func TestWhatCanBeNoDefault(t *testing.T) {
	for line, want := range map[string]string{
		"listen 80":             "pen.conf:2:1: listen in defaults, expected a setting that services can share; put listen into each service",
		"control 8888":          "pen.conf:2:1: control in defaults, expected a setting of services; put control before defaults",
		"service web timeout 5": "pen.conf:2:13: timeout in defaults, expected no name of a service; the line is for all",
		"timeout x":             `pen.conf:2:9: "x"`,
	} {
		_, err := ParseReader("pen.conf", strings.NewReader("defaults\n"+line+"\n"))
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", line, err, want)
		}
	}
}
