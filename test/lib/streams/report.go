package streams

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// Report is what became of connections.
type Report struct {
	Intact   int
	Failures []Failure
	// Stalls has the longest stall of each intact connection that is not idle, shortest first: the
	// time that an exchange took, or by which a block was late. For Arrivals it is the time from the
	// connect to the answer.
	Stalls []time.Duration
	Bytes  int64 // that were compared
}

// Cause is how a connection broke.
type Cause uint8

// The causes.
const (
	Reset     Cause = iota // or closed, or any error that is none of the others
	Refused                // at the connect
	Hung                   // no sign of life in the time given
	Corrupted              // a wrong byte, at either end
)

func (c Cause) String() string { return [...]string{"reset", "refused", "hung", "corrupted"}[c] }

// Failure is a connection that broke.
type Failure struct {
	Spec Spec
	At   time.Time // when the client noticed; an idle one notices in Check
	Err  error
}

// Cause classifies the error.
func (f Failure) Cause() Cause {
	is := func(target error) bool { return errors.Is(f.Err, target) }
	switch {
	// TLS notices a changed byte before the comparison does, and has no error value for that.
	case is(ErrCorrupted), strings.Contains(f.Err.Error(), "tls: bad record MAC"):
		return Corrupted
	case is(syscall.ECONNREFUSED):
		return Refused
	case is(context.DeadlineExceeded), is(context.Canceled), is(os.ErrDeadlineExceeded):
		return Hung
	}
	return Reset
}

func (f Failure) String() string {
	return fmt.Sprintf("%s %v (%v) %v", f.At.Format("15:04:05.000"), f.Cause(), f.Spec, f.Err)
}

// Count is the number of failures with that cause.
func (r Report) Count(c Cause) (n int) {
	for _, f := range r.Failures {
		if f.Cause() == c {
			n++
		}
	}
	return n
}

// Stall returns a quantile of Stalls: 0.5 is the median, 1 the longest. It is 0 if there are none.
func (r Report) Stall(quantile float64) time.Duration {
	if len(r.Stalls) == 0 {
		return 0
	}
	return r.Stalls[int(quantile*float64(len(r.Stalls)-1))]
}

// Err is nil if no connection broke. Otherwise it counts them and describes the first few.
func (r Report) Err() error {
	if len(r.Failures) == 0 {
		return nil
	}
	text := fmt.Sprintf("%d of %d connections broke (%d reset, %d refused, %d hung, %d corrupted)",
		len(r.Failures), len(r.Failures)+r.Intact, r.Count(Reset), r.Count(Refused), r.Count(Hung), r.Count(Corrupted))
	for _, f := range r.Failures[:min(len(r.Failures), 5)] {
		text += "\n\t" + f.String()
	}
	return errors.New(text)
}
