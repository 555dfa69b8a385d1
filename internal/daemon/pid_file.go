package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strconv"
	"time"

	"pen/internal/base/wait"
)

// pidFile names this process for scripts.
type pidFile struct {
	path    string // empty: no pid file
	written bool
}

const pidRetry = 10 * time.Second // between two attempts to write it

// write writes the process id in decimal without a newline, as the original does. It overwrites the
// file in place: after dropping privileges pen may be allowed to write the file but not its
// directory.
func (p *pidFile) write() error {
	if p.path == "" || p.written {
		return nil
	}
	f, err := os.OpenFile(p.path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return fmt.Errorf("pid file: %w", err)
	}
	_, err = f.WriteString(strconv.Itoa(os.Getpid()))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("pid file: %w", err)
	}
	p.written = true
	return nil
}

// writeAtStart writes it at the start. A full disk does not keep pen from serving.
func (p *pidFile) writeAtStart(log *slog.Logger) {
	if err := p.write(); err != nil {
		log.Warn("no pid file: it is tried again", "err", err)
	}
}

// run retries until the file is written or ctx ends.
func (p *pidFile) run(ctx context.Context) {
	_ = wait.Until(ctx, pidRetry, func() bool { return p.write() == nil })
}

// remove removes the file, unless it has another process's id by now. If the directory is not
// writable, it empties the file instead.
func (p *pidFile) remove() {
	if p.isOwn() && os.Remove(p.path) != nil {
		_ = os.Truncate(p.path, 0)
	}
}

// isOwn reports whether the file has this process's id.
func (p *pidFile) isOwn() bool {
	if !p.written {
		return false
	}
	f, err := os.Open(p.path)
	if err != nil {
		return false
	}
	defer f.Close()
	own := strconv.Itoa(os.Getpid())
	b, err := io.ReadAll(io.LimitReader(f, int64(len(own))+1))
	return err == nil && string(b) == own
}
