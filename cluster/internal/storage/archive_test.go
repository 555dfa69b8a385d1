package storage

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"pen/cluster/internal/ident"
)

// TestDirectoryWithoutSomeOfItsFiles: a member whose log, vote, list of files or
// id is gone would have forgotten what it has promised, or be somebody else with
// its votes. It does not start, and says what to do.
func TestDirectoryWithoutSomeOfItsFiles(t *testing.T) {
	open := func(dir string) error {
		d, err := OpenDir(dir)
		if err != nil {
			return err
		}
		defer d.Close()
		s, err := OpenLog(filepath.Join(dir, LogDir), NewHealth(dir, quiet()), hclog.NewNullLogger())
		if err != nil {
			return err
		}
		must(t, d.Meta.Update(func(n *NodeMeta) { n.Formation = ident.ID{1} }))
		return s.Close()
	}
	const help = "remove the cluster directory, and this node joins as a new one"
	hardState, segments := filepath.Join(LogDir, hardStateName), filepath.Join(LogDir, logMetaName)
	for name, c := range map[string]struct {
		gone []string
		want string
	}{
		"nothing":              {},
		"all":                  {gone: []string{NodeMetaName, "log"}},
		"the log":              {[]string{"log"}, hardState + ": it is gone: raft's term and vote are missing: " + help},
		"the vote":             {[]string{hardState}, hardState + ": it is gone: raft's term and vote are missing: " + help},
		"the list of files":    {[]string{segments}, segments + ": it is gone: it is damaged: " + help},
		"the list and the log": {[]string{segments, "log/*.wal"}, segments + ": it is gone: it is damaged: " + help},
		"the id":               {[]string{NodeMetaName}, NodeMetaName + ": it is gone: it is damaged: " + help},
		"the id, asked twice":  {[]string{NodeMetaName, NodeMetaName}, NodeMetaName + ": it is gone: it is damaged: " + help},
	} {
		dir := t.TempDir()
		must(t, open(dir))
		for _, pattern := range c.gone {
			paths, _ := filepath.Glob(filepath.Join(dir, pattern))
			for _, path := range paths {
				must(t, os.RemoveAll(path))
			}
			if len(c.gone) == 2 && c.gone[0] == c.gone[1] {
				_ = open(dir) // the first refusal leaves nothing behind
			}
		}
		err := open(dir)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("without %s: %v, want %q", name, err, c.want)
		}
	}
	dir := t.TempDir()
	must(t, open(dir))
	must(t, os.WriteFile(filepath.Join(dir, NodeMetaName), []byte("{"), 0o600))
	if err := open(dir); err == nil || !strings.Contains(err.Error(), help) {
		t.Errorf("a damaged %s: %v", NodeMetaName, err)
	}
}
