//go:build linux

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/lab"
)

func TestOnlyTheTunedKeepalivedHasIntervalsOfItsOwn(t *testing.T) {
	wants := map[string]bool{
		"keepalived 1s + haproxy":   false,
		"keepalived 0.1s + haproxy": true,
	}
	candidates := options{keepalived: true}.candidates()
	if got, want := len(candidates), len(wants); got != want {
		t.Fatalf("got %d contenders, want %d", got, want)
	}
	for _, c := range candidates {
		node := &lab.Node{Dir: t.TempDir()}
		if _, err := c.build(&lab.Lab{Nodes: []*lab.Node{node}}); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(node.Dir, "keepalived.conf"))
		if err != nil {
			t.Fatal(err)
		}
		for _, keyword := range []string{"advert_int", "garp_master_delay"} {
			if got, want := strings.Contains(string(text), keyword), wants[c.Name]; got != want {
				t.Errorf("%s has %s: got %t, want %t", c.Name, keyword, got, want)
			}
		}
	}
}
