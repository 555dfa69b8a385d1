package files

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pen/state"
)

// A Source reads the files that settings name. A name with state.StoredPrefix refers to a file of a
// revision, and any other name to a file of this machine. The zero value has no revision.
type Source struct{ stored *state.Files }

// From returns the source with the files of a revision, which may be nil.
func From(stored *state.Files) Source { return Source{stored} }

// Revision returns the revision's files that were passed to From, or nil.
func (s Source) Revision() *state.Files { return s.stored }

// For returns s if name is a file of a revision, and otherwise the Source without a revision. As a part
// of a cache key, the result lets values read from this machine's files outlast revisions.
func (s Source) For(name string) Source {
	if state.IsStored(name) {
		return s
	}
	return Source{}
}

// data returns the stored files, and the key that name would have among them.
func (s Source) data(name string) (all map[string][]byte, key string) {
	if s.stored != nil {
		all = s.stored.Data
	}
	return all, path.Clean(filepath.ToSlash(strings.TrimPrefix(name, state.StoredPrefix)))
}

// Read returns the contents of a stored or local file, or an error if it exceeds limit bytes.
func (s Source) Read(name string, limit int64) ([]byte, error) {
	if !state.IsStored(name) {
		return Read(name, limit)
	}
	all, key := s.data(name)
	switch b, ok := all[key]; {
	case !ok:
		return nil, Error(name, fs.ErrNotExist)
	case int64(len(b)) > limit:
		return nil, tooLong(name, limit)
	default:
		return slices.Clone(b), nil
	}
}

// Stat is like os.Stat.
func (s Source) Stat(name string) (fs.FileInfo, error) {
	if !state.IsStored(name) {
		return os.Stat(name)
	}
	all, key := s.data(name)
	if b, ok := all[key]; ok {
		return storedInfo{key, len(b), 0}, nil
	}
	if _, err := s.ReadDir(name); err != nil {
		return nil, err
	}
	return storedInfo{key, 0, fs.ModeDir}, nil
}

// ReadDir is like os.ReadDir. In a revision it lists only the files directly in dir, and dir does not
// exist if there are none.
func (s Source) ReadDir(dir string) (entries []fs.DirEntry, _ error) {
	if !state.IsStored(dir) {
		return os.ReadDir(dir)
	}
	all, key := s.data(dir)
	for name, b := range all {
		if (key == "." || strings.HasPrefix(name, key)) && path.Dir(name) == key {
			entries = append(entries, fs.FileInfoToDirEntry(storedInfo{name, len(b), 0}))
		}
	}
	if entries == nil {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: fs.ErrNotExist}
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// storedInfo is the fs.FileInfo of a stored file or directory.
type storedInfo struct {
	path string
	size int
	mode fs.FileMode
}

func (i storedInfo) Name() string      { return path.Base(i.path) }
func (i storedInfo) Size() int64       { return int64(i.size) }
func (i storedInfo) Mode() fs.FileMode { return i.mode }
func (i storedInfo) IsDir() bool       { return i.mode.IsDir() }
func (storedInfo) ModTime() time.Time  { return time.Time{} }
func (storedInfo) Sys() any            { return nil }
