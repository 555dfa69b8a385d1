package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"pen/internal/admin/control"
)

// maxBackup is the size in bytes of the largest backup that pen restores.
const maxBackup = 1 << 30

// backupName begins a backup of any format.
const backupName = "pen backup "

var errLargeBackup = fmt.Errorf("the backup is larger than %d bytes", maxBackup)

// streams reports whether the command is `cluster backup -` or `cluster restore -`, as verb says.
func (r *request) streams(verb string) bool {
	line := strings.Join(strings.Fields(strings.Join(r.words, " ")), " ") + " "
	return strings.HasPrefix(strings.TrimPrefix(line, "cluster force "), "cluster "+verb+" - ")
}

// printBackup writes a whole backup to stdout, or nothing. It returns the exit status.
func (r *request) printBackup(ctx context.Context, stdout, stderr io.Writer) int {
	if isTerminal(stdout) {
		fmt.Fprintln(stderr, "penctl: a backup is binary; redirect it to a file")
		return unreachable
	}
	reply, err := r.Ask(ctx, r.words...)
	if err != nil {
		fmt.Fprintln(stderr, r.explain(err))
		return unreachable
	}
	if control.Refused(reply) {
		fmt.Fprintf(stderr, "%s", reply)
		return refused
	}
	backup, err := base64.StdEncoding.AppendDecode(nil, reply)
	if err != nil || len(backup) == 0 {
		fmt.Fprintf(stderr, "%spenctl: the reply is not a backup\n", reply)
		return refused
	}
	if _, err := stdout.Write(backup); err != nil {
		fmt.Fprintln(stderr, "penctl:", err)
		return unreachable
	}
	return done
}

// readBackup reads the backup to restore from standard input.
func (r *request) readBackup() (err error) {
	if isTerminal(os.Stdin) {
		return errors.New("cluster restore - reads a backup from standard input; redirect it from a file")
	}
	r.Input, err = loadBackup(os.Stdin)
	return err
}

// loadBackup reads a backup of at most maxBackup bytes. Of anything else it returns only the beginning, which
// pen refuses with a reason, so that a wrong file cannot use up the memory.
func loadBackup(f *os.File) ([]byte, error) {
	if info, err := f.Stat(); err == nil && info.Mode().IsRegular() && info.Size() > maxBackup {
		return nil, errLargeBackup
	}
	head, err := io.ReadAll(io.LimitReader(f, int64(len(backupName))))
	if err != nil || string(head) != backupName {
		return head, err
	}
	all, err := io.ReadAll(io.LimitReader(io.MultiReader(bytes.NewReader(head), f), maxBackup+1))
	if len(all) > maxBackup {
		return nil, errLargeBackup
	}
	return all, err
}
