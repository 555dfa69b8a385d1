// Package files reads the files that settings name: whole, up to a bound, and again when they have
// changed.
package files

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"pen/state"
)

// Read reads a file of at most limit bytes. It accepts only a regular file, since a pipe could block.
func Read(name string, limit int64) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, Error(name, err)
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("read %s: is not a regular file", name)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, Error(name, err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err != nil {
		return nil, Error(name, err)
	}
	if int64(len(b)) > limit {
		return nil, fmt.Errorf("read %s: is longer than %d bytes", name, limit)
	}
	return b, nil
}

// Error returns the error for a failed read of a file, with the file's name in it only once.
func Error(name string, err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		err = e.Err
	}
	return fmt.Errorf("read %s: %w", name, err)
}

// Stamp is a file's metadata at one moment. A different stamp means that the file has changed.
type Stamp struct {
	name    string
	size    int64 // negative: the file was missing or inaccessible
	missing bool
	changed time.Time
	mode    fs.FileMode
	file    fs.FileInfo // detects a replaced file with the same size and modification time; may be nil
}

// Stamps returns the current stamp of each file. The stamps of files stored in a revision never change.
func Stamps(files ...string) (all []Stamp) {
	for _, name := range files {
		st := Stamp{name: name, size: -1}
		if state.IsStored(name) {
			st.size = 0
		} else if info, err := os.Stat(name); err == nil {
			st = Stamp{name: name, size: info.Size(), changed: info.ModTime(), mode: info.Mode(), file: info}
		} else {
			st.missing = errors.Is(err, fs.ErrNotExist)
		}
		all = append(all, st)
	}
	return all
}

// Missing reports whether the file did not exist. A file that could not be examined is not missing.
func (s Stamp) Missing() bool { return s.missing }

// Same reports whether two lists of stamps are equal, so that no file appears to have changed.
func Same(a, b []Stamp) bool {
	return slices.EqualFunc(a, b, func(a, b Stamp) bool {
		return a.name == b.name && a.size == b.size && a.mode == b.mode && a.changed.Equal(b.changed) &&
			(a.file == nil || os.SameFile(a.file, b.file))
	})
}
