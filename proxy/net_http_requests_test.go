package proxy

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"

	"pen/proxy/internal/http1"
	"pen/state"
)

// relayed is what becomes of what a client sends: what goes on to the server, and the
// fault that ended it.
func relayed(mode state.Forwarded, src io.Reader) (string, error) {
	var out bytes.Buffer
	p := newPendingResponses()
	p.GiveUp() // nobody answers
	q := requests{
		src: &pieces{Reader: src}, dst: &out, RequestParser: http1.RequestParser{Rewriter: http1.Rewriter{Mode: mode, Client: netip.MustParseAddr("192.0.2.7")}},
		addPending: p.add, waitSwitched: p.waitAll,
	}
	_, err := q.advance()
	if err == nil {
		err = q.run()
	}
	if errors.Is(err, io.EOF) {
		err = nil
		q.flush()
	}
	return out.String(), err
}

// pieces is a source that another reader feeds.
type pieces struct {
	io.Reader
	buf []byte
}

func (p *pieces) read(limit int) ([]byte, error) {
	p.buf = make([]byte, min(limit, 4<<10))
	n, err := p.Read(p.buf)
	return p.buf[:n], err
}

// release spoils what nobody may look at any more.
func (p *pieces) release() { clear(p.buf) }

// Requests that follow each other, whichever way they are cut.
func TestHTTPRequestsAreRelayedAsTheyCome(t *testing.T) {
	head := func(line string) string { return line + "\r\nHost: a\r\n" }
	sent := head("GET /1 HTTP/1.1") + "\r\n" +
		"\r\n\r\n" + // of old clients
		head("POST /2 HTTP/1.1") + "Content-Length: 11\r\n\r\nX-A: b\r\n\r\n1" +
		head("PUT /3 HTTP/1.1") + "Transfer-Encoding: CHUNKED\r\n\r\n5;a=\"b;c\"\r\nGET /\r\n00A ; x\r\n0123456789\r\n0\r\nChecksum: 1\r\n\r\n" +
		head("HEAD /4 HTTP/1.1") + "Content-Length: 0\r\n\r\n" +
		head("POST /5 HTTP/1.1") + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n" +
		head("GET /6 HTTP/1.1") + "\r\n"
	ours := "X-Forwarded-Proto: http\r\nX-Forwarded-For: 192.0.2.7\r\n"
	want := strings.ReplaceAll(sent, "Host: a\r\n\r\n", "Host: a\r\n"+ours+"\r\n")
	for _, field := range []string{"Content-Length: 11", "Transfer-Encoding: CHUNKED", "Content-Length: 0", "Transfer-Encoding: chunked"} {
		want = strings.ReplaceAll(want, field+"\r\n\r\n", field+"\r\n"+ours+"\r\n")
	}
	want = strings.ReplaceAll(want, "\r\n\r\n\r\n\r\n", "\r\n\r\n")
	for name, src := range map[string]io.Reader{
		"at once": strings.NewReader(sent), "byte by byte": iotest.OneByteReader(strings.NewReader(sent)),
		"in halves": iotest.HalfReader(strings.NewReader(sent)), "end with data": iotest.DataErrReader(strings.NewReader(sent)),
	} {
		got, err := relayed(state.ForwardedRemove, src)
		if err != nil || got != want {
			t.Errorf("%s: got %v and\n%q, want\n%q", name, err, got, want)
		}
	}
}

// TestHTTPHeadIsTimedWhenTheServerHasWhatComesBefore: a server that takes its time is not the
// client's fault.
func TestHTTPHeadIsTimedWhenTheServerHasWhatComesBefore(t *testing.T) {
	first, second := "GET /1 HTTP/1.1\r\n\r\n", "GET /2"
	var out bytes.Buffer
	p := newPendingResponses()
	q := requests{src: &pieces{Reader: strings.NewReader(first + second)}, dst: &out, addPending: p.add, waitSwitched: p.waitAll}
	timed := 0
	q.startHeadTimer = func() func() http1.Fault {
		if timed++; timed == 2 && !strings.HasPrefix(out.String(), "GET /1 ") {
			t.Error("the first request has not gone out")
		}
		return func() http1.Fault { return http1.FaultNone }
	}
	if _, err := q.advance(); err != nil {
		t.Fatal(err)
	}
	if err := q.run(); !errors.Is(err, io.EOF) || timed != 2 {
		t.Errorf("got %v, timed %d heads", err, timed)
	}
}
