package firststart

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"pen/cluster"
	"pen/internal/base/durable"
	"pen/internal/config"
	"pen/internal/host/instance"
)

// files are the configuration file and the key beside it.
type files struct {
	path  string
	text  string
	site  string // the text of siteName; empty: none is needed
	key   string // as the file names it; empty: none is needed
	check func(context.Context, *config.CommandLine) config.Report

	// unsplit has the settings of both text and site. If it is not empty, it is checked instead of
	// text, so that a wrong answer about the service is found while it can be asked again.
	unsplit string

	instance instance.Name
	start    start

	made []string // the files that were created
}

// keyIsBeside reports whether the key is in the directory of the file. One elsewhere is not made
// here.
func (f *files) keyIsBeside() bool { return filepath.Base(f.key) == f.key }

// write creates both files in a temporary directory beside the target, checks them there as a start
// would, and links them into place only if there is no error. Existing files are left unchanged.
func (f *files) write(ctx context.Context) (report config.Report, err error) {
	dir := filepath.Dir(f.path)
	draft, removeDraft, err := makeDraft(dir, f.instance)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, removeDraft()) }()
	if err := os.Chmod(draft, 0o755); err != nil { // the check also runs as the service's user
		return nil, err
	}
	names, err := f.fill(draft)
	if err != nil {
		return nil, err
	}
	checked := filepath.Join(draft, filepath.Base(f.path))
	if f.unsplit != "" {
		checked += ".unsplit"
		if err := os.WriteFile(checked, []byte(f.unsplit), 0o600); err != nil {
			return nil, err
		}
		if err := os.Chmod(checked, 0o644); err != nil { // whatever the umask
			return nil, err
		}
	}
	args := []string{"--check", "-F", checked}
	// No setting can have a space. The files are still of use, with a data_dir elsewhere.
	if f.start.dataDir != "" && !strings.Contains(f.start.dataDir, " ") {
		args = append(args, "--data-dir", f.start.dataDir)
	}
	if f.instance != "" {
		args = append(args, "--instance", string(f.instance))
	}
	line, err := config.ParseArgs(args)
	if err != nil {
		return nil, err
	}
	report = f.check(ctx, line)
	for i := range report {
		r := &report[i]
		r.What = strings.ReplaceAll(r.What, checked, f.path)
		r.File, r.What = strings.ReplaceAll(r.File, draft, dir), strings.ReplaceAll(r.What, draft, dir)
		if !report.OK() || f.unsplit != "" {
			// The checked file will not exist, so the finding names no place in it.
			r.File = ""
			r.Line = 0
			r.Column = 0
		}
	}
	switch {
	case ctx.Err() != nil:
		return nil, errInterrupted
	case !report.OK():
		return report, nil
	}
	return report, f.publish(draft, dir, names)
}

// makeDraft creates a temporary directory in dir, and dir itself if need be. remove deletes the
// temporary directory, and the other new ones if they are still empty.
func makeDraft(dir string, inst instance.Name) (draft string, remove func() error, err error) {
	dirs := []string{dir}
	if inst != "" { // the first instance also needs the directory above its own
		dirs = []string{filepath.Dir(dir), dir}
	}
	var made []string
	removeEmpty := func() {
		for _, dir := range slices.Backward(made) {
			os.Remove(dir) // fails when there is something in it
		}
	}
	for _, dir := range dirs {
		fresh, err := makeDir(dir)
		if err != nil {
			removeEmpty()
			return "", nil, err
		}
		if fresh {
			made = append(made, dir)
		}
	}
	draft, err = os.MkdirTemp(dir, ".pen-init-")
	if err != nil {
		removeEmpty()
		return "", nil, err
	}
	remove = func() error {
		defer removeEmpty()
		return os.RemoveAll(draft)
	}
	return draft, remove, nil
}

// checkWritable returns the error that write would meet in the directory of file. It leaves nothing behind.
func checkWritable(file string, inst instance.Name) error {
	_, remove, err := makeDraft(filepath.Dir(file), inst)
	if err != nil {
		return err
	}
	return remove()
}

// adviseOnPermission adds the remedy to an error that says that a file may not be written.
func adviseOnPermission(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("%w: run this as root, or name another file with -F", err)
	}
	return err
}

// makeDir creates a directory that the service's user can read, whatever the umask.
func makeDir(dir string) (fresh bool, err error) {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		return false, err
	}
	return true, os.Chmod(dir, 0o755)
}

// fill writes the new files into the directory draft, and returns their names in the order in which
// to publish them.
func (f *files) fill(draft string) (names []string, err error) {
	root, err := os.OpenRoot(draft)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	disk := &durable.Disk{Root: root}
	if f.keyIsBeside() {
		old, at := filepath.Join(filepath.Dir(f.path), f.key), filepath.Join(draft, f.key)
		switch err := os.Link(old, at); {
		case errors.Is(err, fs.ErrNotExist):
			names = append(names, f.key)
			if err := disk.Create(at, func(w io.Writer) error {
				_, err := cluster.GenerateKey().WriteTo(w)
				return err
			}); err != nil {
				return nil, err
			}
			if err := protect(root, f.key); err != nil {
				return nil, err
			}
		case err != nil:
			return nil, fmt.Errorf("check the existing key: %w", err)
		}
	}
	if f.site != "" {
		names = append(names, siteName)
		if err := disk.Create(filepath.Join(draft, siteName), func(w io.Writer) error {
			_, err := io.WriteString(w, f.site)
			return err
		}); err != nil {
			return nil, err
		}
	}
	name := filepath.Base(f.path)
	if err := disk.Create(filepath.Join(draft, name), func(w io.Writer) error {
		_, err := io.WriteString(w, f.text)
		return err
	}); err != nil {
		return nil, err
	}
	return append(names, name), root.Chmod(name, 0o644) // it has no secret, and the service reads it
}

func protect(root *os.Root, name string) error {
	key, err := root.Open(name)
	if err != nil {
		return err
	}
	defer key.Close()
	return cluster.ProtectKey(key)
}

// publish links all new files into dir, or none. Unlike a rename, a link never replaces a file that
// was created meanwhile.
func (f *files) publish(draft, dir string, names []string) error {
	for _, name := range names {
		to := filepath.Join(dir, name)
		err := os.Link(filepath.Join(draft, name), to)
		if err != nil {
			for _, made := range slices.Backward(f.made) {
				os.Remove(made)
			}
			f.made = nil
			return err
		}
		f.made = append(f.made, to)
	}
	return durable.SyncPath(dir)
}
