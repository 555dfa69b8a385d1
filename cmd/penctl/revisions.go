package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"pen/internal/admin/control"
	"pen/internal/base/textfmt"
	"pen/internal/config"
)

// uploadVerbs are the commands whose arguments name files that penctl reads.
var uploadVerbs = []string{"apply", "replace", "edit"}

// uploadVerb returns the index of apply, replace or edit among the words, or -1.
func (r *request) uploadVerb() int {
	i := 0
	if len(r.words) > 2 && r.words[0] == "cluster" && r.words[1] == "force" {
		i = 2
	}
	if !slices.Contains(uploadVerbs, r.words[i]) {
		return -1
	}
	return i
}

// notReached is an error after which pen has not been asked, as opposed to a refusal.
type notReached struct{ error }

// upload reads the files of apply, replace or edit with the caller's rights, and sends them. It
// returns the exit status.
func (r *request) upload(ctx context.Context, stdout, stderr io.Writer) (status int) {
	at := r.uploadVerb()
	verb := r.words[at]
	args, anyway, err := cutAnyway(r.words[at+1:])
	r.words = append(slices.Clip(r.words[:at+1]), "-")
	u := config.Upload{Files: map[string][]byte{}}
	switch {
	case err != nil:
		err = notReached{err}
	case !strings.Contains(r.Addr, "/"):
		err = fmt.Errorf("%s needs pen's Unix socket, and %s is a TCP port", verb, r.Addr)
	case verb == "edit":
		return r.edit(ctx, args, anyway, stdout, stderr)
	case len(args) == 0 && anyway:
		err = notReached{fmt.Errorf("usage: penctl %s; a file named anyway is ./anyway", config.Lookup(verb).Usage())}
	case len(args) == 0:
		err = notReached{fmt.Errorf("usage: penctl %s", config.Lookup(verb).Usage())}
	case strings.HasPrefix(args[0], "-") && !strings.Contains(args[0], "=") && isMissing(args[0]):
		err = fmt.Errorf("%s has no option %s; usage: penctl %s", verb, args[0], config.Lookup(verb).Usage())
	case verb == "apply":
		u, err = config.ReadUpload(args[0])
		r.words = append(r.words, args[1:]...)
	case len(args) == 1 && isDirectory(args[0]):
		err = supplyLineage(&u, args[0])
	default:
		err = supply(&u, args)
	}
	if err != nil {
		return failUpload(stderr, err)
	}
	return r.sendUpload(ctx, u, anyway, stdout, stderr)
}

// sendUpload sends the command with its files, and returns the exit status.
func (r *request) sendUpload(ctx context.Context, u config.Upload, anyway bool, stdout, stderr io.Writer) int {
	input, err := json.Marshal(u)
	if err != nil {
		return failUpload(stderr, err)
	}
	r.Input = input
	if anyway {
		r.words = append(r.words, config.Anyway)
	}
	return r.send(ctx, stdout, stderr)
}

// failUpload reports why nothing was sent, and returns the exit status.
func failUpload(stderr io.Writer, err error) int {
	fmt.Fprintln(stderr, "penctl:", err)
	if _, ok := errors.AsType[notReached](err); ok {
		return unreachable
	}
	return refused
}

// supply reads the files of the arguments NAME[=FILE], which may be pipes.
func supply(u *config.Upload, args []string) error {
	for _, arg := range args {
		name, file, _ := strings.Cut(arg, "=")
		if err := supplyFile(u, name, cmp.Or(file, name)); err != nil {
			return err
		}
	}
	return nil
}

func supplyFile(u *config.Upload, name, file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	u.Files[path.Clean(name)], err = io.ReadAll(io.LimitReader(f, config.MaxRevisionBytes+1))
	return err
}

// supplyLineage reads the certificate and the key in one of certbot's directories.
func supplyLineage(u *config.Upload, dir string) (err error) {
	u.Lineage, err = filepath.Abs(dir)
	if err != nil {
		return err
	}
	certificate, key := path.Join(u.Lineage, config.LineageCertificate), path.Join(u.Lineage, config.LineageKey)
	return cmp.Or(supplyFile(u, certificate, certificate), supplyFile(u, key, key))
}

func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// printEscaped prints a stored text for a terminal, which must not obey control characters in it.
func (r *request) printEscaped(ctx context.Context, w io.Writer) (ok bool, err error) {
	reply, err := r.Ask(ctx, r.words...)
	if err != nil {
		return false, err
	}
	_, err = io.WriteString(w, textfmt.EscapeControls(strings.ReplaceAll(string(reply), "\r\n", "\n")))
	return !control.Refused(reply), err
}
