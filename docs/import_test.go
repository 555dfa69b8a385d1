package docs_test

import (
	"os"
	"path/filepath"
	"testing"

	"pen/internal/config/importer"
)

// TestImportedExampleIsWhatComesOut translates the files of the page about moving.
func TestImportedExampleIsWhatComesOut(t *testing.T) {
	dir, example := t.TempDir(), map[string][]string{}
	for _, b := range blocks(read(t, "migration.md")) {
		example[b.kind] = append(example[b.kind], b.text)
	}
	var names []string
	for _, kind := range []string{"haproxy", "keepalived"} {
		name := filepath.Join(dir, kind)
		if err := os.WriteFile(name, []byte(example[kind][0]), 0o600); err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	files, _, err := importer.Import(importer.Options{Dir: dir, Stored: true}, names...)
	if err != nil {
		t.Fatal(err)
	}
	for i, want := range example["pen"][:2] {
		if got := string(files[i].Text); got != want {
			t.Errorf("got\n%s\nbut the page has\n%s", got, want)
		}
	}
}
