// Package files reads the files that settings name: whole, up to a bound, and again when they have
// changed.
package files

import (
	"bytes"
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
	f, size, err := open(name, limit)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	all := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	if _, err := all.ReadFrom(io.LimitReader(f, limit+1)); err != nil { // the file may be growing
		return nil, Error(name, err)
	}
	if int64(all.Len()) > limit {
		return nil, tooLong(name, limit)
	}
	return all.Bytes(), nil
}

// ReadTail is Read for the last n bytes of the file, or all of a shorter one. It lets a caller recognize a
// large file of the wrong kind without holding it in memory.
func ReadTail(name string, limit, n int64) ([]byte, error) {
	f, size, err := open(name, limit)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	tail, err := io.ReadAll(io.NewSectionReader(f, max(size-n, 0), n))
	if err != nil {
		return nil, Error(name, err)
	}
	return tail, nil
}

// open opens a regular file of at most limit bytes, and returns its size. The caller closes the file.
func open(name string, limit int64) (*os.File, int64, error) {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return nil, 0, Error(name, err)
	case !info.Mode().IsRegular():
		return nil, 0, fmt.Errorf("read %s: is not a regular file", name)
	case info.Size() > limit:
		return nil, 0, tooLong(name, limit)
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, Error(name, err)
	}
	return f, info.Size(), nil
}

func tooLong(name string, limit int64) error {
	return fmt.Errorf("read %s: is longer than %d bytes", name, limit)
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
