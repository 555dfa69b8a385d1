package markdown

import (
	"os"
	"path/filepath"
	"testing"
)

var section = Section{Begin: "<!-- begin -->", End: "<!-- end -->"}

const begin, end = "<!-- begin -->\n", "<!-- end -->\n"

func fileWith(t *testing.T, document string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "benchmarks.md")
	if err := os.WriteFile(path, []byte(document), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestRewriteLeavesTheProseAlone(t *testing.T) {
	path := fileWith(t, "# Title\n\nProse.\n\n"+begin+"old\n"+end+"\nMore prose.\n")
	want := "# Title\n\nProse.\n\n" + begin + "\nnew\n\n" + end + "\nMore prose.\n"
	if err := section.Check(path); err != nil {
		t.Fatal(err)
	}
	for i, text := range []string{"new\n", "new\n", "new"} {
		if err := section.Rewrite(path, text); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("rewrite %d: got %q, %v; want %q", i+1, got, err, want)
		}
	}
}

func TestMissingMarkersAreAnError(t *testing.T) {
	for _, document := range []string{"", begin, end, end + begin} {
		path := fileWith(t, document)
		if section.Check(path) == nil || section.Rewrite(path, "new") == nil {
			t.Errorf("%q: got no error, want one", document)
		}
	}
}
