//go:build linux

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestPanicsAreFoundOnce(t *testing.T) {
	dir, r, log := t.TempDir(), logReader{}, ""
	for _, step := range []struct{ written, want string }{
		{"INFO taking the addresses\n", ""},
		{"pan", ""},
		{"ic: nil pointer dereference\n\ngoroutine 7 [running]:\npanic({0x1, 0x2})\n", "panic: nil pointer dereference"},
		{"", ""},
		{"fatal error: concurrent map writes\n", "fatal error: concurrent map writes"},
		{"ERROR http: panic serving 10.0.0.1\n", "ERROR http: panic serving 10.0.0.1"},
		{"ERROR control command panicked\n", "ERROR control command panicked"},
	} {
		log += step.written
		if err := os.WriteFile(filepath.Join(dir, "pen-1.log"), []byte(log), 0o644); err != nil {
			t.Fatal(err)
		}
		var want []string
		if step.want != "" {
			want = []string{"a panic on pen1, in pen-1.log: " + step.want}
		}
		if got := r.panics("pen1", dir); !slices.Equal(got, want) {
			t.Errorf("after %q: got %q, want %q", step.written, got, want)
		}
	}
}
