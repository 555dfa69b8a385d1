package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"pen/internal/admin/control"
	"pen/internal/base/notice"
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
	verb, args, rest := r.words[at], r.words[at+1:], []string{"-"}
	u := config.Upload{Files: map[string][]byte{}}
	var err error
	switch {
	case !strings.Contains(r.Addr, "/"):
		err = fmt.Errorf("%s needs pen's Unix socket, and %s is a TCP port", verb, r.Addr)
	case verb == "edit":
		var draft string
		draft, err = r.edit(ctx, &u, args)
		defer func() { finishEdit(draft, status, stderr) }()
		// A Ctrl-C during the edit was meant for the editor.
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt)
		defer stop()
	case len(args) == 0:
		err = notReached{fmt.Errorf("usage: penctl %s", config.Lookup(verb).Usage())}
	case strings.HasPrefix(args[0], "-") && !strings.Contains(args[0], "=") && isMissing(args[0]):
		err = fmt.Errorf("%s has no option %s; usage: penctl %s", verb, args[0], config.Lookup(verb).Usage())
	case verb == "apply":
		u, err = config.ReadUpload(args[0])
		rest = append(rest, args[1:]...)
	case len(args) == 1 && isDirectory(args[0]):
		err = supplyLineage(&u, args[0])
	default:
		err = supply(&u, args)
	}
	if err == nil {
		r.Input, err = json.Marshal(u)
	}
	if err != nil {
		fmt.Fprintln(stderr, "penctl:", err)
		if _, ok := errors.AsType[notReached](err); ok {
			return unreachable
		}
		return refused
	}
	r.words = slices.Concat(r.words[:at+1], rest)
	return r.send(ctx, stdout, stderr)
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

// edit lets the user edit a text of the current revision, in the temporary file that it returns.
func (r *request) edit(ctx context.Context, u *config.Upload, args []string) (draft string, err error) {
	name := ""
	if len(args) > 0 && !strings.Contains(args[0], "=") {
		name, args = args[0], args[1:]
	}
	if err := supply(u, args); err != nil {
		return "", err
	}
	name, text, err := r.currentText(ctx, name, &u.Base)
	if err != nil {
		return "", err
	}
	dir, err := os.MkdirTemp("", "penctl-")
	if err != nil {
		return "", err
	}
	draft = filepath.Join(dir, "pen.conf") // the name by which editors know the syntax
	if err := os.WriteFile(draft, text, 0o600); err != nil {
		return draft, err
	}
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), defaultEditor())
	cmd := exec.Command("sh", "-c", editor+` "$1"`, "sh", draft)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return draft, fmt.Errorf("%s: %w: nothing was changed", editor, err)
	}
	err = supplyFile(u, name, draft)
	if bytes.Equal(u.Files[path.Clean(name)], text) {
		r.Notices.Add(notice.Notice{Kind: notice.KindHint, Text: "the text is unchanged; an editor with its own window must wait for it, as with VISUAL='code --wait'"})
	}
	return draft, err
}

// defaultEditor prefers the one that Debian's alternatives select.
func defaultEditor() string {
	if _, err := exec.LookPath("editor"); err == nil {
		return "editor"
	}
	return "vi"
}

// currentText fetches a text of the current revision, by default the main one, and sets number.
func (r *request) currentText(ctx context.Context, name string, number *int) (_ string, text []byte, err error) {
	ask := func(words ...string) (reply []byte) {
		if err != nil {
			return nil
		}
		if reply, err = r.Ask(ctx, words...); err != nil {
			err = notReached{r.explain(err)}
		} else if control.Refused(reply) {
			err = errors.New(strings.TrimSpace(strings.TrimPrefix(string(reply), control.Refusal)))
		}
		return reply
	}
	for line := range bytes.Lines(ask("revisions")) {
		_, _ = fmt.Sscan(string(line), number) // the next request fails without one
	}
	r.Notices.Take() // they describe that list
	main, _, _ := strings.Cut(string(ask("revisions", "files", strconv.Itoa(*number))), "\n")
	name = cmp.Or(name, main)
	text = ask("revisions", "show", strconv.Itoa(*number), name)
	return name, text, err
}

// finishEdit removes the edited text, unless it was not accepted.
func finishEdit(draft string, status int, stderr io.Writer) {
	switch {
	case draft == "":
	case status == done:
		_ = os.RemoveAll(filepath.Dir(draft)) // it is temporary anyway
	default:
		fmt.Fprintln(stderr, "penctl: your text is in", draft)
	}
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
