package commands

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// notInDataDir is CheckNotDataDir for this node.
func (h *Handler) notInDataDir(path string) error { return CheckNotDataDir(h.Local().DataDir, path) }

// CheckNotDataDir refuses a path inside dir/cluster: a file written there could overwrite this
// node's Raft log or vote.
func CheckNotDataDir(dir, path string) error {
	if dir == "" {
		return nil
	}
	dir = filepath.Join(dir, "cluster")
	whole, err := resolvePath(path, 0)
	if err != nil {
		return nil // writing will fail too, with a better error
	}
	own, err := resolvePath(dir, 0)
	if err != nil {
		return nil // there is no such directory
	}
	if whole == own || strings.HasPrefix(whole, own+string(filepath.Separator)) {
		return fmt.Errorf("%s is in %s, which holds this node's Raft state: give another name", path, dir)
	}
	return nil
}

const maxLinks = 40 // the kernel's limit

// resolvePath returns the absolute path of a file with all symlinks followed. The file need not
// exist, but its directory must.
func resolvePath(path string, links int) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	whole, err := filepath.EvalSymlinks(path)
	if !errors.Is(err, fs.ErrNotExist) {
		return whole, err
	}
	if to, err := os.Readlink(path); err == nil && links < maxLinks { // a dangling link
		if !filepath.IsAbs(to) {
			to = filepath.Join(filepath.Dir(path), to)
		}
		return resolvePath(to, links+1)
	}
	dir, err := filepath.EvalSymlinks(filepath.Dir(path))
	return filepath.Join(dir, filepath.Base(path)), err
}
