package http1

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

// outcome is what becomes of what a client sends, and comes in pieces of that size: what goes on to
// the server, and the fault that ended it.
func outcome(mode state.Forwarded, sent string, size int) (string, Fault) {
	p := RequestParser{Mode: mode, Client: netip.MustParseAddr("192.0.2.7")}
	var in, out []byte
	for {
		var n int
		var ev Event
		var f Fault
		out, n, ev, f = p.Next(out, in)
		if in = in[n:]; f != FaultNone {
			return string(out), f
		}
		switch ev {
		case NeedsMore:
			if sent == "" {
				return string(out), FaultNone
			}
			in, sent = append(in[:len(in):len(in)], sent[:min(size, len(sent))]...), sent[min(size, len(sent)):]
		case BodyFollows:
			n := min(int(p.BodyLeft()), len(sent))
			p.BodyPassed(int64(n))
			if out, sent = append(out, sent[:n]...), sent[n:]; p.BodyLeft() > 0 {
				return string(out), FaultNone
			}
		}
	}
}

// ours are the fields that pen adds by default. The other modes add only oursXFF.
const (
	oursXFF = "X-Forwarded-Proto: http\r\nX-Forwarded-For: 192.0.2.7\r\n"
	ours    = oursXFF + "X-Real-IP: 192.0.2.7\r\n"
)

func TestForwardedHeadersFollowTheMode(t *testing.T) {
	const claims = "X-Real-IP: 1\r\nx_real_ip: 2\r\nFORWARDED: for=3\r\nX-Forwarded-Ssl: on\r\nX_Forwarded_Host: b\r\nX-Forwarded-Preferred-Username: root\r\n"
	sent := "GET / HTTP/1.1\r\nHost: a\r\nX-FORWARDED-for: 1.1.1.1\r\nA: b\r\nx-forwarded-proto: https\r\nX-Forwarded-For:\t2.2.2.2 \r\nX_Forwarded_For: 3.3.3.3\r\nx-forwarded.proto: https\r\n" + claims + "\r\n"
	for mode, want := range map[state.Forwarded]string{
		state.ForwardedRemove: "GET / HTTP/1.1\r\nHost: a\r\nA: b\r\n" + ours + "\r\n",
		state.ForwardedAppend: "GET / HTTP/1.1\r\nHost: a\r\nA: b\r\nx-forwarded-proto: https\r\n" + claims + "X-Forwarded-For: 1.1.1.1, 2.2.2.2, 192.0.2.7\r\n\r\n",
		state.ForwardedKeep:   sent,
		state.ForwardedOff:    sent,
	} {
		got, err := outcome(mode, sent, 4096)
		if err != FaultNone || got != want {
			t.Errorf("mode %d: got\n%s%v, want\n%s", mode, got, err, want)
		}
	}
	const bare = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	if got, err := outcome(state.ForwardedOff, bare, 4096); err != FaultNone || got != bare {
		t.Errorf("off: got\n%s%v, want\n%s", got, err, bare)
	}
	const unrelated = "PURGE /a%20b?c=d HTTP/1.0\r\nX-Forwarded: 1\r\nX-Forwarder-A: 1\r\nForwarded-By: 1\r\nX-Real-ID: 1\r\n"
	for mode, added := range map[state.Forwarded]string{
		state.ForwardedRemove: ours, state.ForwardedTrusted: ours, state.ForwardedAppend: oursXFF, state.ForwardedKeep: oursXFF,
	} {
		got, err := outcome(mode, unrelated+"\r\n", 4096)
		if want := unrelated + added + "\r\n"; err != FaultNone || got != want {
			t.Errorf("mode %d: got\n%s%v, want\n%s", mode, got, err, want)
		}
	}
}

func TestHTTPForwarder(t *testing.T) {
	for _, c := range []struct {
		client netip.Addr
		secure bool
		want   string
	}{
		{netip.MustParseAddr("::ffff:192.0.2.1"), false, "X-Forwarded-Proto: http\r\nX-Forwarded-For: 192.0.2.1\r\nX-Real-IP: 192.0.2.1\r\n"},
		{netip.MustParseAddr("fe80::1%eth0"), true, "X-Forwarded-Proto: https\r\nX-Forwarded-For: fe80::1\r\nX-Real-IP: fe80::1\r\n"},
		{netip.Addr{}, false, "X-Forwarded-Proto: http\r\n"}, // on a Unix socket
	} {
		h := Rewriter{Mode: state.ForwardedRemove, Client: c.client, Secure: c.secure}
		got, _, f := h.rewrite(nil, []byte("GET / HTTP/1.1\r\nX-Forwarded-For: 1.1.1.1\r\n\r\n"))
		if want := "GET / HTTP/1.1\r\n" + c.want + "\r\n"; f != FaultNone || string(got) != want {
			t.Errorf("%v: got %q and %v, want %q", c.client, got, f, want)
		}
	}
}

// Requests that follow each other, whichever way they are cut.
func TestHTTPRequestsOneAfterTheOther(t *testing.T) {
	head := func(line string) string { return line + "\r\nHost: a\r\n" }
	sent := head("GET /1 HTTP/1.1") + "\r\n" +
		"\r\n\r\n" + // of old clients
		head("POST /2 HTTP/1.1") + "Content-Length: 11\r\n\r\nX-A: b\r\n\r\n1" +
		head("PUT /3 HTTP/1.1") + "Transfer-Encoding: CHUNKED\r\n\r\n5;a=\"b;c\"\r\nGET /\r\n00A ; x\r\n0123456789\r\n0\r\nChecksum: 1\r\n\r\n" +
		head("HEAD /4 HTTP/1.1") + "Content-Length: 0\r\n\r\n" +
		head("POST /5 HTTP/1.1") + "Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n" +
		head("GET /6 HTTP/1.1") + "\r\n"
	want := strings.ReplaceAll(sent, "Host: a\r\n\r\n", "Host: a\r\n"+ours+"\r\n")
	for _, field := range []string{"Content-Length: 11", "Transfer-Encoding: CHUNKED", "Content-Length: 0", "Transfer-Encoding: chunked"} {
		want = strings.ReplaceAll(want, field+"\r\n\r\n", field+"\r\n"+ours+"\r\n")
	}
	want = strings.ReplaceAll(want, "\r\n\r\n\r\n\r\n", "\r\n\r\n")
	for size := range len(sent) {
		got, f := outcome(state.ForwardedRemove, sent, size+1)
		if f != FaultNone || got != want {
			t.Fatalf("in pieces of %d: got %v and\n%q, want\n%q", size+1, f, got, want)
		}
	}
}

// TestHTTPBlanksAfterTheSizeOfAChunk: they are taken, and do not go on.
func TestHTTPBlanksAfterTheSizeOfAChunk(t *testing.T) {
	head := "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n"
	got, f := outcome(state.ForwardedRemove, head+"\r\n5 \t\r\nhello\r\n1 ;a \r\nb\r\n0   \r\n\r\n", 4096)
	if want := head + ours + "\r\n5\r\nhello\r\n1 ;a\r\nb\r\n0\r\n\r\n"; f != FaultNone || got != want {
		t.Errorf("got %q and %v, want %q", got, f, want)
	}
}

// TestHTTPLargestHead: the limit is the same whichever way a head is cut, and MaxHeadSize bytes are
// enough to find out.
func TestHTTPLargestHead(t *testing.T) {
	for size := MaxHeadSize - 2; size <= MaxHeadSize+4; size++ {
		head := "GET / HTTP/1.1\r\nA: "
		head += strings.Repeat("x", size-len(head)-4) + "\r\n\r\n"
		want := FaultNone
		if size > MaxHeadSize {
			want = FaultLarge
		}
		for _, piece := range []int{1000, MaxHeadSize, 2 * MaxHeadSize} {
			if _, got := outcome(state.ForwardedRemove, head, piece); got != want {
				t.Errorf("%d bytes in pieces of %d: got %v, want %v", size, piece, got, want)
			}
		}
		if _, got := outcome(state.ForwardedRemove, head[:min(size, MaxHeadSize)], MaxHeadSize); got != want {
			t.Errorf("the beginning of %d bytes: got %v, want %v", size, got, want)
		}
	}
}

func TestHTTPFaults(t *testing.T) {
	big := strings.Repeat("x", MaxHeadSize)
	for _, c := range []struct {
		sent string
		want Fault
	}{
		{"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", FaultVersion},
		{"GET / HTTP/1.2\r\n\r\n", FaultVersion},
		{"GET /\r\n\r\n", FaultLine},
		{"GET  / HTTP/1.1\r\n\r\n", FaultLine},
		{"GET / a HTTP/1.1\r\n\r\n", FaultLine},
		{"GET / HTTP/1.1 \r\n\r\n", FaultVersion},
		{"GET / http/1.1\r\n\r\n", FaultLine},
		{" GET / HTTP/1.1\r\n\r\n", FaultLine},
		{"G(T / HTTP/1.1\r\n\r\n", FaultLine},
		{"GET /\ta HTTP/1.1\r\n\r\n", FaultLine},
		{"GET / HTTP/1.1\n\n", FaultLineEnd},
		{"GET / HTTP/1.1\r\nA: b\nC: d\r\n\r\n", FaultLineEnd},
		{"GET / HTTP/1.1\rA: b\r\n\r\n", FaultLineEnd},
		{"GET / HTTP/1.1\r\nA: b\r\r\n\r\n", FaultLineEnd},
		{"GET / HTTP/1.1\r\nA: b\x00c\r\n\r\n", FaultControl},
		{"GET / HTTP/1.1\r\nA: b\x0bc\r\n\r\n", FaultControl},
		{"\x16\x03\x01\x02\x00\x01", FaultControl}, // who uses TLS
		{"GET / HTTP/1.1\r\nA: b\r\n c\r\n\r\n", FaultFold},
		{"GET / HTTP/1.1\r\n A: b\r\n\r\n", FaultFold},
		{"GET / HTTP/1.1\r\nA : b\r\n\r\n", FaultField},
		{"GET / HTTP/1.1\r\nA\t: b\r\n\r\n", FaultField},
		{"GET / HTTP/1.1\r\nA\r\n\r\n", FaultField},
		{"GET / HTTP/1.1\r\n: b\r\n\r\n", FaultField},
		{"GET / HTTP/1.1\r\nA\xc3\xa4: b\r\n\r\n", FaultField},
		{"GET / HTTP/1.1\r\nHost: a\r\nhost: a\r\n\r\n", FaultHost},
		{"GET / HTTP/1.1\r\nHost:\r\nhost: a\r\n\r\n", FaultHost},
		{"GET http://a/ HTTP/1.1\r\nHost: b\r\n\r\n", FaultHost},
		{"GET http://a?b HTTP/1.1\r\nHost: a?b\r\n\r\n", FaultHost},
		{"GET http://a@b/ HTTP/1.1\r\nHost: b\r\n\r\n", FaultHost},
		{"GET http://A:80/ HTTP/1.1\r\nHost: a\r\n\r\n", FaultNone},
		{"GET http://a:81/ HTTP/1.1\r\nHost: a:81\r\n\r\n", FaultNone},
		{"GET http://a/ HTTP/1.1\r\n\r\n", FaultNone},
		{"GET / HTTP/1.1\r\nConnection: close, X-Forwarded-For\r\n\r\n", FaultConnection},
		{"GET / HTTP/1.1\r\nConnection: close, x-real-ip\r\n\r\n", FaultConnection},
		{"GET / HTTP/1.1\r\nConnection: content-length\r\n\r\n", FaultConnection},
		{"POST / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent-Length: 1, 1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent_Length: 1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\ntransfer_encoding: chunked\r\n\r\n0\r\n\r\n", FaultEncoding},
		{"POST / HTTP/1.1\r\nContent-Length: +1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent-Length: 0x1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent-Length:\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent-Length: -1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent-Length: 9223372036854775808\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", FaultLength},
		{"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\nContent-Length: 5\r\n\r\n0\r\n\r\n", FaultLength},
		{"POST / HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", FaultLength},
		{"CONNECT a:1 HTTP/1.1\r\nContent-Length: 1\r\n\r\nx", FaultLength},
		{"POST / HTTP/1.1\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", FaultEncoding},
		{"POST / HTTP/1.1\r\nTransfer-Encoding: identity\r\n\r\n0\r\n\r\n", FaultEncoding},
		{"POST / HTTP/1.1\r\nTransfer-Encoding: chunked, chunked\r\n\r\n0\r\n\r\n", FaultEncoding},
		{"POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", FaultEncoding},
		{"POST / HTTP/1.1\r\nTransfer-Encoding:\x0bchunked\r\n\r\n0\r\n\r\n", FaultControl},
		{"POST / HTTP/1.1\r\nTransfer-Encoding: \"chunked\"\r\n\r\n0\r\n\r\n", FaultEncoding},
		{"GET /" + big + " HTTP/1.1\r\n\r\n", FaultLarge},
	} {
		if _, err := outcome(state.ForwardedRemove, c.sent, 4096); err != c.want {
			t.Errorf("%.60q: got %v, want %v", c.sent, err, c.want)
		}
	}
	for sent, want := range map[string]Fault{
		"0x5\r\nhello\r\n0\r\n\r\n":               FaultChunk,
		"5 5\r\nhello\r\n0\r\n\r\n":               FaultChunk,
		" 5\r\nhello\r\n0\r\n\r\n":                FaultChunk,
		"+5\r\nhello\r\n0\r\n\r\n":                FaultChunk,
		"-5\r\nhello\r\n0\r\n\r\n":                FaultChunk,
		"5\nhello\r\n0\r\n\r\n":                   FaultChunk,
		"5\rhello\r\n0\r\n\r\n":                   FaultChunk,
		"5;a\rb\r\nhello\r\n0\r\n\r\n":            FaultChunk,
		"5;a\x00\r\nhello\r\n0\r\n\r\n":           FaultChunk,
		"5\r\nhello\n0\r\n\r\n":                   FaultChunk,
		"5\r\nhello!\r\n0\r\n\r\n":                FaultChunk,
		"5\r\nhell\r\n0\r\n\r\n":                  FaultChunk,
		"80000000\r\n":                            FaultChunk,
		"10000000000000005\r\nhello\r\n0\r\n\r\n": FaultChunk,
		";a\r\n": FaultChunk,
		"\r\n":   FaultChunk,
		"5;" + strings.Repeat("x", 5000) + "\r\n":   FaultChunk,
		"0\r\nX-Forwarded-For: 1.1.1.1\r\n\r\n":     FaultTrailer,
		"0\r\nX-Forwarded-Host: a\r\n\r\n":          FaultTrailer,
		"0\r\nx_forwarded_proto: https\r\n\r\n":     FaultTrailer,
		"0\r\nContent-Length: 1\r\n\r\n":            FaultTrailer,
		"0\r\nHost: a\r\n\r\n":                      FaultTrailer,
		"0\r\nA: b\n\r\n":                           FaultLineEnd,
		"0\r\nA: b\r\n c\r\n\r\n":                   FaultFold,
		"0\r\n" + strings.Repeat("A: b\r\n", 12000): FaultLarge,
	} {
		sent = "POST / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n" + sent
		if _, err := outcome(state.ForwardedRemove, sent, 4096); err != want {
			t.Errorf("%.60q: got %v, want %v", sent, err, want)
		}
	}
	for f := FaultNone + 1; f < Faults; f++ {
		if !strings.HasPrefix(f.String(), "http_") {
			t.Errorf("fault %d is called %q", f, f)
		}
	}
}

// An offer of HTTP/2 would take the requests out of sight. It is passed over, as the
// client must expect; other offers go on.
func TestHTTPOffersOfOtherProtocols(t *testing.T) {
	for _, c := range []struct{ field, want string }{
		{"Upgrade: websocket\r\n", "Upgrade: websocket\r\n"},
		{"Upgrade: h2c\r\nHTTP2-Settings: AAM\r\n", ""},
		{"Upgrade: a, HTTP/2.0\r\n", ""},
		{"Upgrade: TLS/1.0\r\n", ""},
	} {
		got, err := outcome(state.ForwardedRemove, "GET / HTTP/1.1\r\nConnection: upgrade\r\n"+c.field+"\r\n", 4096)
		if want := "GET / HTTP/1.1\r\nConnection: upgrade\r\n" + c.want + ours + "\r\n"; err != FaultNone || got != want {
			t.Errorf("%q: got %q and %v", c.field, got, err)
		}
	}
}

// queue has the requests whose answers are to come.
type queue struct {
	pending        []Request
	switched, lost bool
}

func (q *queue) Oldest() (Request, bool) {
	if len(q.pending) == 0 {
		return Request{}, false
	}
	return q.pending[0], true
}

func (q *queue) Pop(switched bool) { q.pending, q.switched = q.pending[1:], switched }
func (q *queue) GiveUp()           { q.pending, q.lost = nil, true }

// Neither requests nor answers cost memory.
func TestNothingIsAllocated(t *testing.T) {
	sent := []byte("POST /a HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 1.1.1.1\r\nContent-Length: 3\r\n\r\nabc" +
		"PUT /b HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n0\r\n\r\n")
	answer := []byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab")
	p := RequestParser{Mode: state.ForwardedAppend, Client: netip.MustParseAddr("2001:db8::1")}
	out, pending := make([]byte, 0, 1024), make([]Request, 0, 2)
	q := &queue{}
	answers := ResponseParser{Pending: q}
	n := tier.AllocsPerRun(t, 100, func() {
		out, pending = out[:0], pending[:0]
		for in, ev := sent, HeadRead; ev != NeedsMore; {
			var n int
			if out, n, ev, _ = p.Next(out, in); ev == HeadRead {
				pending = append(pending, p.Request)
			}
			in = in[n:]
		}
		q.pending = pending
		answers.Parse(answer)
		answers.Parse(answer)
	})
	if n != 0 || len(q.pending) != 0 {
		t.Errorf("%v allocations, %d requests without an answer", n, len(q.pending))
	}
}

func BenchmarkRequest(b *testing.B) {
	in := []byte("GET /index.html HTTP/1.1\r\nHost: www.example.com\r\nUser-Agent: curl/8.0\r\nAccept: */*\r\nAccept-Encoding: gzip\r\nCookie: a=b; c=d\r\n\r\n")
	p := RequestParser{Client: netip.MustParseAddr("192.0.2.7")}
	out := make([]byte, 0, 1024)
	b.ReportAllocs()
	b.SetBytes(int64(len(in)))
	for b.Loop() {
		for rest, ev := in, HeadRead; ev != NeedsMore; {
			var n int
			out, n, ev, _ = p.Next(out[:0], rest)
			rest = rest[n:]
		}
	}
}

// What comes after a request with Upgrade waits for the answer to it.
func TestHTTPFollowsAnswers(t *testing.T) {
	get, head, up, connect := Request{}, Request{method: headMethod}, Request{Upgrade: true}, Request{method: connectMethod}
	ok := "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nHTTP/"
	for _, c := range []struct {
		name     string
		pending  []Request
		sent     string
		switched bool
		left     int
		lost     bool
	}{
		{"lengths", []Request{get, get, get}, ok + ok, false, 1, false},
		{"none for HEAD", []Request{head, get}, "HTTP/1.1 200 OK\r\nContent-Length: 500\r\n\r\n" + ok, false, 0, false},
		{"no body", []Request{get, get, get}, "HTTP/1.1 304 Not Modified\r\nContent-Length: 500\r\n\r\nHTTP/1.1 204 \r\n\r\n" + ok, false, 0, false},
		{"interim", []Request{get, get}, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n" + ok, false, 1, false},
		{"chunks", []Request{get, get}, "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, Chunked\r\nContent-Length: 3\r\n\r\n5;a\r\n12345\r\n0A\r\n0123456789\r\n0\r\nA: b\r\n\r\n" + ok, false, 0, false},
		{"bare line ends", []Request{get, get}, "\nHTTP/1.0 200\nA: b\n c\nContent-Length: 2\nContent-Length: 2\n\nab" + ok, false, 0, false},
		{"to the end", []Request{get, get}, "HTTP/1.0 200 OK\r\n\r\nHTTP/1.1 101 Switching Protocols\r\n\r\n", false, 0, true},
		{"upgrade", []Request{get, up}, ok + "HTTP/1.1 101 Switching Protocols\r\nUpgrade: x\r\n\r\nanything", true, 0, false},
		{"upgrade after 100", []Request{up}, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 101 X\r\nUpgrade: x\r\n\r\n", true, 0, false},
		{"no upgrade", []Request{up}, ok, false, 0, false},
		{"an upgrade that nobody wanted", []Request{get}, "HTTP/1.1 101 Switching Protocols\r\n\r\n", false, 0, true},
		{"in a body", []Request{get, up}, "HTTP/1.1 200 OK\r\nContent-Length: 40\r\n\r\nHTTP/1.1 101 Switching Protocols\r\n\r\nabcd", false, 1, false},
		{"connect", []Request{connect}, "HTTP/1.1 200 OK\r\n\r\n", true, 0, false},
		{"connect answered with a page", []Request{connect, get}, ok, false, 1, false},
		{"connect refused", []Request{connect}, "HTTP/1.1 407 No\r\nContent-Length: 1\r\n\r\nx", false, 0, false},
		{"two lengths", []Request{get, get}, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n", false, 0, true},
		{"unasked", nil, ok, false, 0, true},
		{"no HTTP", []Request{get}, "SSH-2.0-OpenSSH\r\n", false, 0, true},
		{"bad chunk", []Request{get}, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n", false, 0, true},
		{"much head", []Request{get}, "HTTP/1.1 200 OK\r\n" + strings.Repeat("A: b\r\n", 12000), false, 0, true},
	} {
		for _, step := range []int{1, 7, 1 << 20} {
			q := &queue{pending: append([]Request{}, c.pending...)}
			p := ResponseParser{Pending: q}
			switched := false
			for b := []byte(c.sent); len(b) > 0; b = b[min(step, len(b)):] {
				switched = p.Parse(b[:min(step, len(b))]) || switched
			}
			if switched != c.switched || q.switched != c.switched || len(q.pending) != c.left || q.lost != c.lost {
				t.Errorf("%s in steps of %d: switched %v, %d left, lost %v", c.name, step, switched, len(q.pending), q.lost)
			}
		}
	}
}

// fuzzed makes heads that are nearly good.
type fuzzed struct{ *rand.Rand }

func (r fuzzed) of(words ...string) string { return words[r.IntN(len(words))] }

// long is now and then more than one read gives.
func (r fuzzed) long() string { return strings.Repeat("y", r.IntN(8)/7*5000+1) }

func (r fuzzed) request() string {
	var b strings.Builder
	b.WriteString(r.of("GET", "POST", "HEAD", "put", "OPTIONS", "X-Y", "DELETE"))
	host := r.of("a", "b:80")
	b.WriteString(" " + r.of("/", "/a?b=c", "http://"+host+"/x", "*", "/%41", "/a;b") + " " + r.of("HTTP/1.1", "HTTP/1.1", "HTTP/1.1", "HTTP/1.0") + "\r\n")
	b.WriteString("Host: " + host + "\r\n")
	body := ""
	for range r.IntN(6) {
		b.WriteString(r.of("A", "Accept", "X-Forwarded-For", "x-forwarded-proto", "X_Forwarded-For", "Connection", "Cookie", "X-Forwarded-Fort") + ":" + r.of("", " ", "\t") +
			r.of("b", "", "close", "1.1.1.1", "https", "a: b", "keep-alive, te", "\"\xe4\"") + "\r\n")
	}
	switch r.IntN(4) {
	case 0:
		body = r.of("", "x", "GET / HTTP/1.1\r\n\r\n", r.long())
		fmt.Fprintf(&b, "Content-Length: %d\r\n", len(body))
	case 1:
		b.WriteString("Transfer-Encoding: chunked\r\n")
		for range r.IntN(3) {
			part := r.of("x", "0\r\n\r\n", r.long())
			body += fmt.Sprintf("%x%s\r\n%s\r\n", len(part), r.of("", ";a", "; a=\"b\""), part)
		}
		body += r.of("0", "000") + "\r\n" + r.of("", "", "Sum: 1\r\n") + "\r\n"
	}
	return b.String() + "\r\n" + body
}

// spoil changes a few bytes.
func (r fuzzed) spoil(s string) string {
	b := []byte(s)
	for range r.IntN(3) {
		i := r.IntN(len(b))
		piece := r.of("\x00", "\r", "\n", " ", "\t", ":", ",", ";", "\x7f", "\r\n", "\r\n ", "Content-Length: 1\r\n", "Transfer-Encoding: chunked\r\n", "\x0b", "5", "\xff", "X-Forwarded-For: 9.9.9.9\r\n")
		switch r.IntN(3) {
		case 0:
			b = append(b[:i], append([]byte(piece), b[i:]...)...)
		case 1:
			b = append(b[:i], b[i+1:]...)
		default:
			b[i] = piece[0]
		}
		if len(b) == 0 {
			return "x"
		}
	}
	return string(b)
}

var forwardingName = regexp.MustCompile(`(?i)^(forwarded|x[^a-z0-9]real[^a-z0-9]ip|x[^a-z0-9]forwarded[^a-z0-9].*)$`)

// heard is what a server reads: every request, as package net/http reads it.
func heard(t *testing.T, stream string) (all []string, err error) {
	t.Helper()
	in := bufio.NewReader(strings.NewReader(stream))
	for {
		if _, err := in.Peek(1); err != nil {
			return all, nil
		}
		r, err := http.ReadRequest(in)
		if err != nil {
			return all, err
		}
		maps.DeleteFunc(r.Header, func(name string, _ []string) bool { return forwardingName.MatchString(name) })
		body, err := io.ReadAll(r.Body)
		all = append(all, fmt.Sprintf("%s %s %s %q %v %d %v %q %v %v", r.Method, r.RequestURI, r.Proto, r.Host, r.Header, r.ContentLength, r.TransferEncoding, body, r.Trailer, err))
		if err != nil {
			return all, err
		}
	}
}

// same looks whether a server hears of the same requests through us, or that we have
// closed. It returns false for the latter.
func same(t *testing.T, sent string, seed uint64) bool {
	t.Helper()
	size := 4096
	if seed%16 == 0 {
		size = 1
	}
	got, f := outcome(state.ForwardedRemove, sent, size)
	if f != FaultNone {
		return false
	}
	want, wrong := heard(t, sent)
	if wrong != nil {
		// Not all that net/http does not take is ambiguous: an odd target, say. Or the
		// client has ended before its request has.
		return true
	}
	through, err := heard(t, got)
	if err != nil || len(through) != len(want) {
		t.Fatalf("sent %q\npassed %q\n%d requests and %v, want %d", sent, got, len(through), err, len(want))
	}
	for i := range want {
		if want[i] != through[i] {
			t.Fatalf("sent %q\npassed %q\ngot  %s\nwant %s", sent, got, through[i], want[i])
		}
	}
	if n := strings.Count(got, ours); n < len(want) {
		t.Fatalf("sent %q\npassed %q\n%d times our headers in %d requests", sent, got, n, len(want))
	}
	return true
}

// TestHTTPFiftyThousandHeads: our headers are added and all else stays, or it is
// closed.
func TestHTTPFiftyThousandHeads(t *testing.T) {
	passed, clean := 0, 0
	heads := 50000
	if testing.Short() {
		heads = 10000
	}
	for seed := range uint64(heads) {
		r := fuzzed{rand.New(rand.NewPCG(seed, 1))}
		sent := ""
		for range 1 + r.IntN(3) {
			sent += r.request()
		}
		if seed%2 == 1 {
			sent = r.spoil(sent)
		}
		ok := same(t, sent, seed)
		if ok {
			passed++
		}
		if seed%2 == 0 && !strings.Contains(sent, "HTTP/1.0") {
			if clean++; !ok {
				_, err := outcome(state.ForwardedRemove, sent, 4096)
				t.Fatalf("a good request is refused, %v: %q", err, sent)
			}
		}
	}
	t.Logf("%d passed, %d closed", passed, heads-passed)
	if passed < heads*4/10 || passed > heads*9/10 {
		t.Errorf("%d of %d passed: that proves little", passed, heads)
	}
}

// response is a server's answer to a request with that method, and its status.
func (r fuzzed) response(method string) (text string, status int) {
	var b strings.Builder
	if r.IntN(8) == 0 {
		b.WriteString("HTTP/1.1 " + r.of("100 Continue", "103 Early Hints\r\nLink: </a>") + "\r\n\r\n")
	}
	status = []int{200, 200, 200, 404, 204, 304, 206}[r.IntN(7)]
	fmt.Fprintf(&b, "HTTP/1.1 %d%s\r\n", status, r.of(" OK", " ", " Not so good"))
	for range r.IntN(4) {
		b.WriteString(r.of("A", "Server", "Connection", "Date", "X-Length") + ":" + r.of("", " ", "\t") + r.of("b", "", "keep-alive", "5", "a: b") + "\r\n")
	}
	bare := method == http.MethodHead || status == 204 || status == 304
	body := r.of("", "x", "HTTP/1.1 101 Switching Protocols\r\n\r\n", r.long())
	if r.IntN(2) == 0 {
		if status != 204 {
			fmt.Fprintf(&b, "%s: %d\r\n", r.of("Content-Length", "content-length"), len(body))
		}
	} else if !bare {
		b.WriteString("Transfer-Encoding: " + r.of("chunked", "Chunked") + "\r\n")
		text := body
		body = ""
		for len(text) > 0 {
			n := 1 + r.IntN(len(text))
			body += fmt.Sprintf("%x%s\r\n%s\r\n", n, r.of("", ";a=b"), text[:n])
			text = text[n:]
		}
		body += "0\r\n" + r.of("", "Sum: 1\r\n") + "\r\n"
	} else {
		body = ""
	}
	b.WriteString("\r\n")
	if !bare {
		b.WriteString(body)
	}
	return b.String(), status
}

// readAnswer reads an answer to a request with that method, and those with 1xx before it.
func readAnswer(in *bufio.Reader, method string) error {
	for {
		r, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, r.Body)
		_ = r.Body.Close()
		if err != nil || r.StatusCode/100 != 1 {
			return err
		}
	}
}

// TestHTTPTwentyThousandAnswers: answers end where a client, package net/http, finds their ends, in
// whatever pieces they come, and also where bodies pass without being looked at.
func TestHTTPTwentyThousandAnswers(t *testing.T) {
	for seed := range uint64(20000) {
		r := fuzzed{rand.New(rand.NewPCG(seed, 3))}
		q := &queue{}
		var methods []string
		var ends []int
		sent := ""
		for range 1 + r.IntN(4) {
			method := r.of(http.MethodGet, http.MethodHead, http.MethodPost)
			kind := otherMethod
			if method == http.MethodHead {
				kind = headMethod
			}
			text, _ := r.response(method)
			sent += text
			methods, ends, q.pending = append(methods, method), append(ends, len(sent)), append(q.pending, Request{method: kind})
		}
		in := bufio.NewReader(strings.NewReader(sent))
		for i, method := range methods {
			if err := readAnswer(in, method); err != nil {
				t.Fatalf("seed %d: a client does not take answer %d: %v\n%q", seed, i, err, sent)
			}
		}
		if rest, _ := io.ReadAll(in); len(rest) > 0 {
			t.Fatalf("seed %d: to a client %q is left of\n%q", seed, rest, sent)
		}
		p := ResponseParser{Pending: q}
		for at := 0; at < len(sent); {
			n := min(1+r.IntN(300), len(sent)-at)
			if left := p.BodyLeft(); left > 0 && r.IntN(2) == 0 {
				n = int(min(left, int64(n)))
				p.BodyPassed(int64(n))
			} else if p.Parse([]byte(sent[at : at+n])) {
				t.Fatalf("seed %d: switched", seed)
			}
			at += n
			pending := 0
			for _, end := range ends {
				if end > at {
					pending++
				}
			}
			if len(q.pending) != pending || q.lost || slices.Contains(ends, at) && !p.BetweenResponses() {
				t.Fatalf("seed %d: after %d bytes %d answers are due, want %d; lost %v, between %v\n%q", seed, at, len(q.pending), pending, q.lost, p.BetweenResponses(), sent)
			}
		}
	}
}

func FuzzHTTPHeads(f *testing.F) {
	for seed := range uint64(20) {
		r := fuzzed{rand.New(rand.NewPCG(seed, 2))}
		f.Add(r.request()+r.spoil(r.request()), seed)
	}
	f.Add("GET / HTTP/1.1\r\nX-Forwarded-For: 1.1.1.1\r\n\r\n", uint64(0))
	f.Fuzz(func(t *testing.T, sent string, seed uint64) { same(t, sent, seed) })
}

// A server may send anything.
func FuzzHTTPAnswers(f *testing.F) {
	f.Add([]byte("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nabHTTP/1.1 101 X\r\n\r\n"), 3)
	f.Add([]byte("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n0\r\n\r\n"), 1)
	f.Fuzz(func(t *testing.T, sent []byte, step int) {
		var outcomes [2]string
		for i, step := range []int{max(1, step%64), len(sent) + 1} {
			q := &queue{pending: []Request{{}, {method: headMethod}, {Upgrade: true}}}
			w := ResponseParser{Pending: q}
			for b := sent; len(b) > 0 && !q.switched; b = b[min(step, len(b)):] {
				w.Parse(b[:min(step, len(b))])
			}
			outcomes[i] = fmt.Sprint(q.pending, q.lost, q.switched)
			if len(w.line) > MaxHeadSize {
				t.Errorf("%d bytes are kept", len(w.line))
			}
		}
		if outcomes[0] != outcomes[1] {
			t.Errorf("in steps %s, at once %s", outcomes[0], outcomes[1])
		}
	})
}
