package firststart

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"pen/cluster"
	"pen/internal/config/importer"
)

// WriteImported creates the files of an import below dir, and a key for each cluster that has none.
// It creates all or nothing, changes no existing file, and lists on out what it has written.
func WriteImported(dir string, files []importer.File, out io.Writer) (err error) {
	var made []string
	defer func() {
		if err != nil {
			for _, name := range slices.Backward(made) {
				os.Remove(name)
			}
		}
	}()
	var written []string
	create := func(name string, fill func(*os.File) error) error {
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return err
		}
		made, written = append(made, name), append(written, name)
		return errors.Join(fill(f), f.Sync(), f.Close())
	}
	for _, file := range files {
		for _, d := range []string{dir, filepath.Dir(file.Path)} {
			fresh, err := makeDir(d)
			if fresh {
				made = append(made, d)
			}
			if err != nil {
				return err
			}
		}
		if err := create(file.Path, func(f *os.File) error { return fillImported(f, file) }); err != nil {
			return fmt.Errorf("%w: nothing was written", err)
		}
		if file.Key == "" {
			continue
		}
		if err := create(file.Key, fillKey); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("%w: nothing was written", err)
		}
	}
	for _, name := range written {
		fmt.Fprintln(out, name)
	}
	return nil
}

func fillImported(f *os.File, file importer.File) error {
	mode := fs.FileMode(0o644) // the service reads it
	if file.Script {
		mode = 0o755
	}
	_, err := f.Write(file.Text)
	return errors.Join(err, f.Chmod(mode))
}

func fillKey(f *os.File) error {
	_, err := cluster.GenerateKey().WriteTo(f)
	return errors.Join(err, cluster.ProtectKey(f))
}
