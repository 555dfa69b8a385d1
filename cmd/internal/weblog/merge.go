package weblog

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"
)

// maxLine is how long a line of a log may be.
const maxLine = 1 << 20

// A Log is the log of one web server.
type Log struct {
	Server string // its address, as pen's log has it
	Name   string // of the file, for people
	From   io.Reader
}

// Merge is how logs are merged after the fact.
type Merge struct {
	// Jitter is how far the clocks of pen and the servers may be apart.
	Jitter time.Duration
	// Whole looks for a request in all of pen's log, not only within Jitter of its time.
	Whole bool
	// Shift is subtracted from the times in pen's log.
	Shift time.Duration
	// Rejected is called for each line of a web server's log that cannot be parsed. It may be nil.
	Rejected func(name string, number int, line []byte)
}

// Run writes the lines of all logs in the order of their times, in UTC, with the clients of
// pen's log, which is in the order of its times. Where none fits, the server's address
// stands.
func (m *Merge) Run(out io.Writer, pen io.Reader, logs []Log) error {
	w := bufio.NewWriter(out)
	requests := newRequests(pen, m)
	var open []*webLog
	for _, l := range logs {
		web := &webLog{Log: l, lines: newScanner(l.From)}
		if more, err := web.next(m.Rejected); err != nil {
			return err
		} else if more {
			open = append(open, web)
		}
	}
	for len(open) > 0 {
		first := 0
		for i, l := range open {
			if l.line.at.Before(open[first].line.at) {
				first = i
			}
		}
		l := open[first]
		client, err := requests.client(l.Server, l.line.request, l.line.at)
		if err != nil {
			return err
		}
		fmt.Fprintf(w, "%s %s[%s]%s\n", client, l.line.names, l.line.at.UTC().Format(timeFormat), l.line.rest)
		more, err := l.next(m.Rejected)
		if err != nil {
			return err
		}
		if !more {
			open = append(open[:first], open[first+1:]...)
		}
	}
	return w.Flush()
}

const timeFormat = "02/Jan/2006:15:04:05 -0700"

// webLog is a log that is being read.
type webLog struct {
	Log
	lines  *bufio.Scanner
	number int
	line   webLine
}

// webLine is a line: CLIENT NAMES[TIME] "REQUEST" REST.
type webLine struct {
	names, rest, request []byte
	at                   time.Time
}

// next reads the next line that is one. False: there is no more.
func (l *webLog) next(rejected func(string, int, []byte)) (bool, error) {
	for l.lines.Scan() {
		l.number++
		line, ok := parseWebLine(l.lines.Bytes())
		if ok {
			l.line = line
			return true, nil
		}
		if rejected != nil {
			rejected(l.Name, l.number, l.lines.Bytes())
		}
	}
	return false, readError(l.Name, l.number, l.lines.Err())
}

func parseWebLine(b []byte) (l webLine, ok bool) {
	_, b, ok = bytes.Cut(bytes.Clone(b), []byte{' '})
	if !ok {
		return l, false
	}
	names, b, ok := bytes.Cut(b, []byte{'['})
	if !ok {
		return l, false
	}
	at, rest, ok := bytes.Cut(b, []byte{']'})
	if !ok {
		return l, false
	}
	l.names = names
	l.rest = rest
	var err error
	l.at, err = time.Parse(timeFormat, string(at))
	_, l.request, _, ok = splitRequest(rest)
	return l, ok && err == nil
}

// requests is a sliding window over pen's request log. It holds the requests whose time is near the
// time of the server log lines that are being merged.
type requests struct {
	*Merge
	lines  *bufio.Scanner
	number int
	ended  bool

	newest time.Time
	order  []*request // as they were read
	by     map[requestKey][]*request
}

type requestKey struct{ server, request string }

type request struct {
	requestKey
	client string
	at     time.Time
}

func newRequests(pen io.Reader, m *Merge) *requests {
	return &requests{Merge: m, lines: newScanner(pen), by: map[requestKey][]*request{}}
}

// client reports who has sent a request to a server at about that time.
func (r *requests) client(server string, text []byte, at time.Time) (string, error) {
	for !r.ended && (r.Whole || !r.newest.After(at.Add(r.Jitter))) {
		if err := r.read(); err != nil {
			return "", err
		}
	}
	for !r.Whole && len(r.order) > 0 && r.order[0].at.Before(at.Add(-r.Jitter)) {
		r.forget(r.order[0])
		r.order = r.order[1:]
	}
	best, client := time.Duration(-1), server
	for _, q := range r.by[requestKey{server, key(text)}] {
		if d := at.Sub(q.at).Abs(); (r.Whole || d <= r.Jitter) && (best < 0 || d < best) {
			best, client = d, q.client
		}
	}
	return client, nil
}

// read takes a line of pen's log: CLIENT SECONDS SERVER REQUEST. Others are passed by.
func (r *requests) read() error {
	if !r.lines.Scan() {
		r.ended = true
		return readError("pen's log", r.number, r.lines.Err())
	}
	r.number++
	f := bytes.SplitN(r.lines.Bytes(), []byte{' '}, 4)
	if len(f) != 4 {
		return nil
	}
	seconds, err := strconv.ParseInt(string(f[1]), 10, 64)
	if err != nil {
		return nil
	}
	q := &request{
		requestKey{string(f[2]), key(f[3])},
		string(f[0]),
		time.Unix(seconds, 0).Add(-r.Shift),
	}
	r.newest = q.at
	r.by[q.requestKey] = append(r.by[q.requestKey], q)
	if !r.Whole {
		r.order = append(r.order, q)
	}
	return nil
}

func (r *requests) forget(q *request) {
	r.by[q.requestKey] = r.by[q.requestKey][1:]
	if len(r.by[q.requestKey]) == 0 {
		delete(r.by, q.requestKey)
	}
}

func newScanner(r io.Reader) *bufio.Scanner {
	s := bufio.NewScanner(r)
	s.Buffer(nil, maxLine)
	return s
}

func readError(name string, line int, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, bufio.ErrTooLong):
		return fmt.Errorf("%s, line %d: longer than %d bytes: not a log file", name, line+1, maxLine)
	}
	return fmt.Errorf("%s, line %d: %w", name, line+1, err)
}
