// Package bugreport builds an archive for remote diagnosis: a node's status, settings, log and
// network configuration, with secrets removed.
package bugreport

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"
)

// questions are the control commands whose replies go into the archive, one file each.
var questions = [][]string{
	{"config"}, // first, since its secrets are looked for in all that follows
	{"cluster", "diff"},
	{"doctor"},
	{"cluster"},
	{"cluster", "json"},
	{"cluster", "log", "100"},
	{"events", "500"},
	{"services"},
	{"servers"},
	{"connections"},
	{"counters"},
}

// programs are the commands whose output goes into the archive. A missing program is noted in its
// file.
var programs = []struct {
	file string
	argv []string
}{
	{"log.txt", []string{"journalctl", "--unit=pen", "--unit=pen@*", "--since=-2d", "--lines=20000", "--no-pager", "--output=short-iso-precise"}},
	{"machine.txt", []string{"uname", "-a"}},
	{"addresses.txt", []string{"ip", "-details", "address"}},
	{"routes.txt", []string{"ip", "route", "show", "table", "all"}},
	{"firewall.txt", []string{"nft", "list", "ruleset"}},
}

// Ask sends a control command to the node.
type Ask func(ctx context.Context, words ...string) ([]byte, error)

// Limits, so that a hung node or a huge log does not prevent the report.
const (
	answerTime = 10 * time.Second
	answerSize = 16 << 20
)

// Write writes the archive to a new file with mode 0600. logs are additional files to include. An
// item that can not be collected is replaced by its error. After an error no file is left.
func Write(ctx context.Context, name string, ask Ask, logs []string) (err error) {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err = errors.Join(err, f.Close()); err != nil {
			os.Remove(name)
		}
	}()
	packed := gzip.NewWriter(f)
	archive := tar.NewWriter(packed)
	now := time.Now()
	var statements []string
	withPublicSettings := func(text []byte) []byte {
		text, found := publicSettings(text)
		statements = append(statements, found...)
		return text
	}
	add := func(name string, content []byte, failed error) error {
		if failed != nil {
			content = fmt.Appendf(content, "\nincomplete: %v\n", failed)
		}
		content = Redact([]byte(withoutSecretsOf(statements).Replace(string(publicLog(content)))))
		head := &tar.Header{Name: "pen-report/" + name, Mode: 0o600, Size: int64(len(content)), ModTime: now}
		if err := archive.WriteHeader(head); err != nil {
			return err
		}
		_, err := archive.Write(content)
		return err
	}
	silent := error(nil)
	for _, q := range questions {
		var reply []byte
		failed := silent
		if failed == nil {
			answered, cancel := context.WithTimeout(ctx, answerTime)
			reply, failed = ask(answered, q...)
			cancel()
			silent = failed // after one failure, skip the remaining commands
		}
		if last := q[len(q)-1]; last == "config" || last == "diff" {
			reply = withPublicSettings(reply)
		}
		if err := add(strings.Join(q, "-")+".txt", reply, failed); err != nil {
			return err
		}
	}
	for _, p := range programs {
		out, failed := run(ctx, p.argv)
		if err := add(p.file, out, failed); err != nil {
			return err
		}
	}
	for i, file := range logs {
		text, failed := end(file)
		if err := add(fmt.Sprintf("file-%d.txt", i+1), append([]byte(file+"\n\n"), withPublicSettings(text)...), failed); err != nil {
			return err
		}
	}
	return errors.Join(archive.Close(), packed.Close())
}

func run(ctx context.Context, argv []string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.WaitDelay = time.Second
	// If Stdout and Stderr are the same value, package exec writes to it from one goroutine only.
	both := &limited{&out}
	cmd.Stdout = both
	cmd.Stderr = both
	err := cmd.Run()
	return out.Bytes(), err
}

// limited is a writer that silently discards everything beyond answerSize.
type limited struct{ to *bytes.Buffer }

func (l *limited) Write(b []byte) (int, error) {
	l.to.Write(b[:min(len(b), max(answerSize-l.to.Len(), 0))])
	return len(b), nil
}

// end is the last part of a file.
func end(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > answerSize {
		if _, err := f.Seek(-answerSize, io.SeekEnd); err != nil {
			return nil, err
		}
	}
	return io.ReadAll(io.LimitReader(f, answerSize))
}
