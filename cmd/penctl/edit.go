package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"pen/internal/admin/control"
	"pen/internal/base/notice"
	"pen/internal/config"
)

// An editSession is a text of the current revision in the user's hands.
type editSession struct {
	upload config.Upload
	name   string // of the text in the revision
	stored []byte // the text before the edit
	draft  string // the temporary file
}

// edit lets the user edit a text of the current revision, and sends it. It returns the exit status.
func (r *request) edit(ctx context.Context, args []string, anyway bool, stdout, stderr io.Writer) (status int) {
	e, err := r.beginEdit(ctx, args)
	if err != nil {
		return failUpload(stderr, err)
	}
	defer func() { finishEdit(e.draft, status, stderr) }()
	r.asks = r.onTerminal(stdout) && isTerminal(stderr) && isTerminal(os.Stdin)
	answers := bufio.NewReader(os.Stdin)
	for round := 0; ; round++ {
		if round == 0 || !anyway {
			if err := e.runEditor(r.Notices); err != nil {
				return failUpload(stderr, err)
			}
		}
		status = r.sendEdit(ctx, e, anyway, stdout, stderr)
		// A user who has chosen to edit again is also asked after a fault, such as a typing error.
		if status != refused || !r.asks || anyway || (round == 0 && !r.overridable) {
			return status
		}
		switch askWhatNext(ctx, answers, stderr, r.overridable) {
		case stopEditing:
			return status
		case goOnAnyway:
			anyway = true
		case editAgain:
		}
	}
}

// beginEdit reads the files among the arguments, and writes the text to a temporary file.
func (r *request) beginEdit(ctx context.Context, args []string) (e *editSession, err error) {
	e = &editSession{upload: config.Upload{Files: map[string][]byte{}}}
	if len(args) > 0 && !strings.Contains(args[0], "=") {
		e.name, args = args[0], args[1:]
	}
	if err := supply(&e.upload, args); err != nil {
		return nil, err
	}
	e.name, e.stored, err = r.currentText(ctx, e.name, &e.upload.Base)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "penctl-")
	if err != nil {
		return nil, err
	}
	e.draft = filepath.Join(dir, "pen.conf") // the name by which editors know the syntax
	if err := os.WriteFile(e.draft, e.stored, 0o600); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	return e, nil
}

// runEditor opens the draft in the user's editor, and puts the result into the upload.
func (e *editSession) runEditor(notices *notice.List) error {
	editor := cmp.Or(os.Getenv("VISUAL"), os.Getenv("EDITOR"), defaultEditor())
	cmd := exec.Command("sh", "-c", editor+` "$1"`, "sh", e.draft)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w: nothing was changed", editor, err)
	}
	err := supplyFile(&e.upload, e.name, e.draft)
	if bytes.Equal(e.upload.Files[path.Clean(e.name)], e.stored) {
		notices.Add(notice.Notice{Kind: notice.KindHint, Text: "the text is unchanged; an editor with its own window must wait for it, as with VISUAL='code --wait'"})
	}
	return err
}

// sendEdit sends the edited text, and returns the exit status.
func (r *request) sendEdit(ctx context.Context, e *editSession, anyway bool, stdout, stderr io.Writer) int {
	ctx, stop := fromNowOn(ctx)
	defer stop()
	return r.sendUpload(ctx, e.upload, anyway, stdout, stderr)
}

// fromNowOn returns a context that only a later Ctrl-C ends. An earlier one was meant for the editor.
func fromNowOn(ctx context.Context) (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt)
}

// A nextStep is what the user wants after a refused edit.
type nextStep int

const (
	stopEditing nextStep = iota
	editAgain
	goOnAnyway
)

// askWhatNext asks until it gets a clear answer. Ctrl-C and the end of the input mean stop. An empty line
// is no answer, since it may have been typed while pen tried the servers.
func askWhatNext(ctx context.Context, answers *bufio.Reader, terminal io.Writer, overridable bool) nextStep {
	ctx, stop := fromNowOn(ctx)
	defer stop()
	question := "Nothing was changed. Edit again (e), or stop (s)? "
	if overridable {
		question = "Nothing was changed. Edit again (e), go on anyway (a), or stop (s)? "
	}
	for {
		io.WriteString(terminal, question)
		answer, err := readLine(ctx, answers)
		if err != nil {
			fmt.Fprintln(terminal)
			return stopEditing
		}
		switch strings.ToLower(strings.TrimSpace(answer)) {
		case "e", "edit":
			return editAgain
		case "s", "stop":
			return stopEditing
		case "a", config.Anyway:
			if overridable {
				return goOnAnyway
			}
		}
	}
}

// readLine returns the next line. If ctx ends first, the read goes on, so in must not be used again.
func readLine(ctx context.Context, in *bufio.Reader) (string, error) {
	type result struct {
		line string
		err  error
	}
	read := make(chan result, 1)
	go func() {
		line, err := in.ReadString('\n')
		read <- result{line, err}
	}()
	select {
	case r := <-read:
		return r.line, r.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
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
	if status != done {
		fmt.Fprintln(stderr, "penctl: your text is in", draft)
		return
	}
	_ = os.RemoveAll(filepath.Dir(draft)) // it is temporary anyway
}
