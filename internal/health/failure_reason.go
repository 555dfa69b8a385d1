package health

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// failure is an error whose text is already fit for the operator.
type failure struct {
	text  string
	cause error
}

func (f *failure) Error() string { return f.text }

func (f *failure) Unwrap() error { return f.cause }

func failed(format string, args ...any) error { return &failure{fmt.Sprintf(format, args...), nil} }

// mismatch returns a failure that wraps ErrMismatch: the check can never pass.
func mismatch(format string, args ...any) error {
	return &failure{fmt.Sprintf(format, args...), ErrMismatch}
}

// explain turns an error into a reason for the operator. c is the connection, or nil if none was
// made; took is how long the check waited.
func explain(err error, c *conn, took time.Duration) error {
	if err == nil || errors.Is(err, ErrUnable) {
		return err
	}
	if f, ok := errors.AsType[*failure](err); ok {
		return f
	}
	return &failure{c.explain(err, took), err}
}

func (c *conn) explain(err error, took time.Duration) string {
	accepted := c != nil && !c.datagrams
	began := accepted && c.received > 0
	wait := seconds(took)
	timeout, _ := errors.AsType[net.Error](err)
	switch {
	case errors.Is(err, errTooLong):
		return errTooLong.Error()
	case timeout != nil && timeout.Timeout(), errors.Is(err, context.DeadlineExceeded):
		switch {
		case began:
			return "the answer began, and did not end in " + wait
		case accepted:
			return "accepted, no answer in " + wait
		}
		return "no answer in " + wait
	case errors.Is(err, io.EOF),
		errors.Is(err, io.ErrUnexpectedEOF),
		errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE):
		if began {
			return "closed in the middle of the answer"
		}
		return "accepted, then closed without an answer"
	case errors.Is(err, syscall.ECONNREFUSED):
		return "connection refused"
	}
	return innermost(err).Error()
}

// seconds is a time as people say it: "0.5 s".
func seconds(d time.Duration) string {
	return strconv.FormatFloat(float64(d.Round(10*time.Millisecond).Milliseconds())/1000, 'f', -1, 64) + " s"
}

// timeSpent returns how long a check has run, capped at its timeout: any delay in noticing the
// deadline is not reported.
func timeSpent(ctx context.Context, began time.Time) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(time.Since(began), end.Sub(began))
	}
	return time.Since(began)
}

// innermost strips the addresses that package net adds to an error; the reader knows the server.
func innermost(err error) error {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	if call, ok := errors.AsType[*os.SyscallError](err); ok {
		err = call.Err
	}
	return err
}

// PublicReason returns a reason without the text that its check expects, which may be secret. No check
// quotes that text, but a reason in the stored state may.
func PublicReason(reason string) string {
	if answer, _, ok := strings.Cut(reason, ` has no "`); ok && strings.HasPrefix(reason, "the answer ") {
		return answer + " lacks the expected text"
	}
	if status, _, ok := strings.Cut(reason, `, and no "`); ok && strings.HasPrefix(reason, "HTTP ") {
		return status + ", and its body lacks the expected text"
	}
	return reason
}

// quote quotes and truncates a server's bytes for a one-line message.
func quote[T string | []byte](what T) string {
	b := bytes.TrimRight([]byte(what), "\r\n")
	if len(b) > maxQuoted {
		return strconv.QuoteToASCII(string(b[:maxQuoted])) + "..."
	}
	return strconv.QuoteToASCII(string(b))
}
