package commands

import (
	"bufio"
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state/standalone"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestWordsLeaveTheClusterItsFiles: no word that writes a file writes one of the
// cluster's, by whatever name.
func TestWordsLeaveTheClusterItsFiles(t *testing.T) {
	dir := t.TempDir()
	data := filepath.Join(dir, "data")
	log := filepath.Join(data, "cluster", "log")
	kept := filepath.Join(log, "segments")
	must(t, os.MkdirAll(log, 0o700))
	must(t, os.WriteFile(kept, []byte("pen segments 1"), 0o600))
	for name, to := range map[string]string{
		"file": kept, "dir": log, "data2": data, "dangling": filepath.Join("data", "cluster", "none"),
	} {
		must(t, os.Symlink(to, filepath.Join(dir, name)))
	}
	store, err := standalone.Open("", slog.New(slog.DiscardHandler))
	must(t, err)
	for name, c := range map[string]struct {
		path string
		ok   bool
	}{
		"a file of it":      {kept, false},
		"a new one":         {filepath.Join(log, "new"), false},
		"by dots":           {data + "/cluster/../cluster/log/segments", false},
		"by a link":         {filepath.Join(dir, "file"), false},
		"by a directory":    {filepath.Join(dir, "dir", "segments"), false},
		"by the data_dir":   {filepath.Join(dir, "data2", "cluster", "log", "segments"), false},
		"a link to nothing": {filepath.Join(dir, "dangling"), false},
		"beside it":         {filepath.Join(data, "cluster.conf"), true},
		"elsewhere":         {filepath.Join(dir, "pen.conf"), true},
	} {
		h := New(Config{Daemon: alone{local: config.Local{DataDir: filepath.Join(dir, "data2")}}, State: store, Log: slog.New(slog.DiscardHandler)})
		for word, write := range map[string]func(r request) error{
			"write":  func(r request) error { return h.write(t.Context(), r) },
			"backup": func(r request) error { return h.backup(t.Context(), r) },
		} {
			os.Remove(filepath.Join(dir, "pen.conf"))
			os.Remove(filepath.Join(data, "cluster.conf"))
			var said bytes.Buffer
			w := bufio.NewWriter(&said)
			args := []config.Value{{Text: c.path}}
			keyword := config.Lookup("write")
			if word == "backup" {
				keyword = config.Lookup("cluster")
				args = append([]config.Value{{Text: "backup"}}, args...)
			}
			_ = write(request{Statement: &config.Statement{Keyword: keyword, Args: args}, w: w})
			w.Flush()
			want := word + ": " + c.path + " is in " + filepath.Join(dir, "data2", "cluster") + ", which holds this node's Raft state: give another name"
			if got := strings.Contains(said.String(), want); got == c.ok {
				t.Errorf("%s %s: said %q", word, name, said.String())
			}
		}
	}
	if b, err := os.ReadFile(kept); err != nil || string(b) != "pen segments 1" {
		t.Errorf("the list is %q now (%v)", b, err)
	}
	if all, err := os.ReadDir(log); err != nil || len(all) != 1 {
		t.Errorf("beside it: %v (%v)", all, err)
	}
}
