package http1

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"pen/state"
)

// driver uses an Exchange as an engine does. Requests for /other need another server.
type driver struct {
	Exchange
	size    int    // of the pieces in which bytes arrive
	borrows bool   // server connections are shared
	unread  string // by the engine
	in, out []byte // unparsed; forwarded
}

func newDriver(size int, borrows bool) *driver {
	d := &driver{size: size, borrows: borrows}
	d.Init(Rewriter{Mode: state.ForwardedRemove, Client: netip.MustParseAddr("192.0.2.7")})
	return d
}

// client sends text, and relays until the Exchange or the input stops it.
func (d *driver) client(text string) {
	d.unread += text
	for held := true; d.Step() == Relay && (held || d.unread != ""); {
		if !held {
			n := min(d.size, len(d.unread))
			if body := int(min(d.RequestBodyLeft(), int64(n))); body > 0 && len(d.in) == 0 {
				d.out, d.unread = append(d.out, d.unread[:body]...), d.unread[body:]
				d.RequestBodyPassed(int64(body))
				continue
			}
			d.RequestBodyPassed(0)
			d.in, d.unread = append(d.in, d.unread[:n]...), d.unread[n:]
		}
		first := !d.Begun()
		out, n, more := d.FromClient(nil, d.in, func(head []byte) bool {
			return !bytes.Contains(head, []byte(" /other")) && !d.MayMistakeSwitch()
		})
		if first && d.Begun() && d.borrows {
			out = d.Borrow(out)
		}
		d.out, d.in, held = append(d.out, out...), d.in[n:], more
	}
}

func (d *driver) server(text string) {
	for text != "" {
		n := min(d.size, len(text))
		if body := min(d.ResponseBodyLeft(), int64(n)); body > 0 {
			d.ResponseBodyPassed(body)
			n = int(body)
		} else {
			d.FromServer([]byte(text[:n]))
		}
		text = text[n:]
	}
	d.client("")
}

// state names the Step, how many requests were forwarded, and what else is true.
func (d *driver) state() string {
	s := [...]string{"Relay", "Wait", "Release", "Tunnel", "Refuse"}[d.Step()]
	if d.Step() == Refuse {
		s = [...]string{"AwaitResponses", "Respond", "Disconnect"}[d.Verdict()]
	}
	s += fmt.Sprint(" ", bytes.Count(d.out, []byte(ours)))
	for i, is := range []bool{d.Borrows(), d.Reusable(), d.HasLogin(), d.IsLast(), d.CanRepeat() && !d.Answered(), d.AnsweredEarly()} {
		if is {
			s += [...]string{" borrows", " reusable", " login", " last", " repeat", " early"}[i]
		}
	}
	return s
}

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
	want := sent
	for _, field := range []string{"Host: a", "Content-Length: 11", "Transfer-Encoding: CHUNKED", "Content-Length: 0", "Transfer-Encoding: chunked"} {
		want = strings.ReplaceAll(want, field+"\r\n\r\n", field+"\r\n"+ours+"\r\n")
	}
	want = strings.ReplaceAll(want, "\r\n\r\n\r\n\r\n", "\r\n\r\n")
	for size := range len(sent) {
		d := newDriver(size+1, false)
		if d.client(sent); d.Fault() != FaultNone || string(d.out) != want {
			t.Fatalf("in pieces of %d: got %v and\n%q, want\n%q", size+1, d.Fault(), d.out, want)
		}
	}
}

const (
	getLine   = "GET / HTTP/1.1\r\n"
	aGet      = getLine + "\r\n"
	other     = "GET /other HTTP/1.1\r\n\r\n"
	closing   = getLine + "Connection: close\r\n\r\n"
	upgrade   = getLine + "Connection: upgrade\r\nUpgrade: websocket\r\n\r\n"
	login     = getLine + "Authorization: Negotiate abc\r\n\r\n"
	upload    = "PUT / HTTP/1.1\r\n" + chunkedEnd + "2\r\nhi\r\n"
	badLine   = "bad\r\n\r\n"
	okEnd     = "Content-Length: 2\r\n\r\nhi"
	answer    = okLine + okEnd
	switched  = "HTTP/1.1 101 \r\nUpgrade: websocket\r\n\r\n"
	asksLogin = "HTTP/1.1 407 \r\nProxy-Authenticate: NTLM\r\n" + okEnd
	hints     = "HTTP/1.1 103 \r\n"
	connect   = "CONNECT a:1 HTTP/1.1\r\n\r\n"
)

// A conversation alternates between an event and the state after it. An event is bytes of the server
// ("HTTP/..."), "EOF" from it, "Restart", "Inherit", or bytes of the client.
var conversations = map[string]struct {
	borrows bool
	steps   []string
}{
	"pipelining":        {false, []string{aGet + aGet, "Relay 2", answer, "Relay 2", answer, "Relay 2 reusable"}},
	"deep pipelining":   {false, []string{strings.Repeat(aGet, MaxPipelined+2), "Wait 64", answer, "Wait 65"}},
	"upgrade":           {false, []string{upgrade + aGet, "Wait 1 repeat", switched, "Tunnel 1"}},
	"upgrade declined":  {false, []string{upgrade + aGet, "Wait 1 repeat", answer, "Relay 2"}},
	"101 without offer": {false, []string{aGet, "Relay 1 repeat", switched, "Relay 1", badLine, "Disconnect 1"}},
	"101 without name":  {false, []string{upgrade, "Wait 1 repeat", "HTTP/1.1 101 \r\n\r\n", "Relay 1", badLine, "Disconnect 1"}},
	"101 to nothing":    {false, []string{upgrade, "Wait 1 repeat", "HTTP/1.1 101 \r\nUpgrade: \r\n\r\n", "Relay 1", badLine, "Disconnect 1"}},
	"101 to a comma":    {false, []string{upgrade, "Wait 1 repeat", "HTTP/1.1 101 \r\nUpgrade: ,\r\n\r\n", "Relay 1"}},
	"empty Upgrade":     {false, []string{aGet, "Relay 1 repeat", answer, "Relay 1 reusable", getLine + "Upgrade: \r\n\r\n", "Relay 2"}},
	"101 to HTTP/2":     {false, []string{upgrade, "Wait 1 repeat", "HTTP/1.1 101 \r\nUpgrade: h2c\r\n\r\n", "Relay 1"}},
	"tunnel":            {false, []string{connect + aGet, "Wait 1", okLine + "\r\n", "Tunnel 1"}},
	"CONNECT, a page":   {false, []string{connect + aGet, "Wait 1", answer, "Relay 2", answer, "Relay 2", other, "Release 2"}},
	"GET, then upgrade": {false, []string{aGet, "Relay 1 repeat", answer, "Relay 1 reusable", upgrade, "Release 1 reusable", "Restart", "Wait 2 repeat", switched, "Tunnel 2"}},
	"surplus":           {false, []string{aGet + connect, "Wait 1", answer + okLine + "\r\n", "Wait 1"}},
	"claimed login":     {false, []string{login, "Relay 1 login repeat", answer, "Relay 1 reusable login", connect, "Release 1 reusable login"}},
	"login, tunnel":     {false, []string{aGet, "Relay 1 repeat", asksLogin, "Relay 1 reusable login", connect, "Wait 2 login", okLine + "\r\n", "Tunnel 2 login"}},
	"login, pipelined":  {false, []string{aGet, "Relay 1 repeat", asksLogin, "Relay 1 reusable login", aGet + connect, "Wait 2 login"}},
	"login, upgrade":    {false, []string{upgrade, "Wait 1 repeat", strings.Replace(asksLogin, "407", "401", 1), "Relay 1 reusable login", upgrade, "Wait 2 login", switched, "Tunnel 2 login"}},
	"login, a page":     {false, []string{aGet, "Relay 1 repeat", asksLogin, "Relay 1 reusable login", aGet, "Relay 2 login", answer, "Relay 2 reusable login", connect, "Release 2 reusable login"}},
	"a page, login":     {false, []string{aGet + aGet, "Relay 2", answer + asksLogin, "Relay 2 reusable login", connect, "Release 2 reusable login"}},
	"login after HEAD":  {false, []string{"HEAD / HTTP/1.1\r\n\r\n", "Relay 1 repeat", strings.TrimSuffix(asksLogin, "hi"), "Relay 1 reusable login", connect, "Release 1 reusable login"}},
	"login completed":   {false, []string{aGet, "Relay 1 repeat", strings.Replace(asksLogin, "407", "200", 1), "Relay 1 reusable login", connect, "Release 1 reusable login"}},
	"other challenge":   {false, []string{connect, "Wait 1", strings.Replace(asksLogin, "NTLM", "Basic", 1), "Relay 1 reusable", connect, "Release 1 reusable"}},
	"login, inherited":  {false, []string{aGet, "Relay 1 repeat", "Inherit", "Relay 1 repeat", asksLogin, "Relay 1 reusable login", connect, "Release 1 reusable login"}},
	"hints, upgrade":    {false, []string{upgrade, "Wait 1 repeat", hints + "Content-Length: 0\r\n\r\n" + switched, "Tunnel 1"}},
	"hints with a body": {false, []string{upgrade, "Wait 1 repeat", hints + "Content-Length: 37\r\n\r\n" + switched, "Relay 1"}},
	"hints with chunks": {false, []string{connect, "Wait 1", hints + chunkedEnd + okLine + "\r\n", "Relay 1"}},
	"framed hints":      {false, []string{aGet, "Relay 1 repeat", hints + chunkedEnd + answer, "Relay 1 reusable"}},
	"reroute":           {false, []string{aGet + other + aGet, "Wait 1", answer, "Release 1 reusable", "Restart", "Relay 3"}},
	"borrow":            {true, []string{aGet + aGet, "Wait 1 borrows repeat", answer, "Release 1 borrows reusable", "Restart", "Wait 2 borrows repeat"}},
	"borrow for a body": {true, []string{upload, "Relay 1 borrows", answer, "Relay 1 borrows", "0\r\n\r\n", "Release 1 borrows reusable"}},
	"borrow, upgrade":   {true, []string{upgrade, "Wait 1 borrows repeat", switched, "Tunnel 1 borrows"}},
	"client closes":     {true, []string{closing + aGet, "Wait 1 borrows last repeat", answer, "Release 1 borrows reusable last"}},
	"close and more":    {true, []string{getLine + "Connection: close, x\r\n\r\n", "Relay 1 repeat", answer, "Relay 1"}},
	"close, challenged": {true, []string{closing + aGet, "Wait 1 borrows last repeat", okLine + "WWW-Authenticate: NTLM\r\n" + okEnd, "Release 1 reusable login last"}},
	"HTTP/1.0":          {true, []string{"GET / HTTP/1.0\r\n\r\n", "Relay 1 repeat", answer, "Relay 1"}},
	"server closes":     {true, []string{aGet, "Wait 1 borrows repeat", okLine + "Connection: close\r\n" + okEnd, "Relay 1"}},
	"until close":       {true, []string{aGet, "Wait 1 borrows repeat", okLine + "\r\nhi", "Relay 1"}},
	"two responses":     {true, []string{aGet, "Wait 1 borrows repeat", answer + answer, "Release 1 borrows"}},
	"stray byte":        {true, []string{aGet, "Wait 1 borrows repeat", answer + "\n", "Release 1 borrows"}},
	"stray after login": {true, []string{login, "Relay 1 login repeat", answer + "x", "Release 1 borrows login"}},
	"challenge":         {true, []string{aGet, "Wait 1 borrows repeat", okLine + "WWW-Authenticate: Basic x, NTLM\r\n" + okEnd, "Relay 1 reusable login"}},
	"proxy's challenge": {true, []string{aGet, "Wait 1 borrows repeat", okLine + "Proxy-Authenticate: NTLM\r\n" + okEnd, "Relay 1 reusable login"}},
	"login lasts":       {true, []string{login, "Relay 1 login repeat", answer, "Relay 1 reusable login", aGet, "Relay 2 login", answer, "Relay 2 reusable login"}},
	"login, reroute":    {true, []string{login + other, "Wait 1 login", answer, "Release 1 reusable login"}},
	"POST, then GET":    {false, []string{"POST / HTTP/1.1\r\n\r\n", "Relay 1", aGet, "Relay 2"}},
	"early answer":      {false, []string{upload, "Relay 1", answer, "Relay 1", "EOF", "Relay 1 early"}},
	"bad first":         {false, []string{badLine, "Respond 0"}},
	"bad second":        {false, []string{upload + "0\r\n\r\n" + badLine, "AwaitResponses 1 repeat", answer, "Respond 1"}},
	"bad, server gone":  {false, []string{aGet + badLine, "AwaitResponses 1 repeat", "EOF", "Disconnect 1 repeat"}},
	"bad chunk":         {false, []string{upload + "x\r\n", "Respond 1"}},
	"bad in a response": {false, []string{upload, "Relay 1", okLine, "Relay 1", "x\r\n", "Disconnect 1"}},
	"bad after one":     {false, []string{upload, "Relay 1", answer, "Relay 1", "x\r\n", "Disconnect 1"}},
}

func (d *driver) play(event string) {
	switch {
	case event == "EOF":
		d.ServerEnded()
	case event == "Inherit":
		d.Inherit()
	case event == "Restart":
		d.Restart()
		d.client("")
	case strings.HasPrefix(event, "HTTP/"):
		d.server(event)
	default:
		d.client(event)
	}
}

func TestExchange(t *testing.T) {
	for name, c := range conversations {
		t.Run(name, func(t *testing.T) {
			for size := 1; size < 130; size++ {
				d := newDriver(size, c.borrows)
				for i := 0; i < len(c.steps); i += 2 {
					if d.play(c.steps[i]); d.state() != c.steps[i+1] {
						t.Fatalf("in pieces of %d, after %.60q: got %q, want %q", size, c.steps[i], d.state(), c.steps[i+1])
					}
				}
			}
		})
	}
}

func TestBorrowRemovesOnlyTheClose(t *testing.T) {
	const body = "Connection: close\r\n"
	d := newDriver(1<<10, false)
	d.client("PUT / HTTP/1.1\r\nconnection: Close\r\nContent-Length: 19\r\n\r\n" + body)
	out := d.Borrow(d.out)
	if head := "PUT / HTTP/1.1\r\nContent-Length: 19\r\n" + ours + "\r\n"; string(out) != head+body || string(d.FirstHead(out)) != head {
		t.Errorf("got %q, with the head %q", out, d.FirstHead(out))
	}
}

// FuzzExchange checks that it does not matter how the bytes of a conversation are cut.
func FuzzExchange(f *testing.F) {
	for _, c := range conversations {
		var events []string
		for i := 0; i < len(c.steps); i += 2 {
			events = append(events, c.steps[i])
		}
		f.Add(strings.Join(events, "|"), c.borrows, uint8(0))
	}
	f.Fuzz(func(t *testing.T, events string, borrows bool, size uint8) {
		whole, cut := newDriver(len(events), borrows), newDriver(int(size)+1, borrows)
		for event := range strings.SplitSeq(events, "|") {
			if event == "Restart" && whole.Step() != Release {
				continue
			}
			whole.play(event)
			cut.play(event)
			if whole.Step() != cut.Step() || whole.Fault() != cut.Fault() || !bytes.Equal(whole.out, cut.out) || whole.Fault() == FaultNone && whole.state() != cut.state() {
				t.Fatalf("after %q: %s, %v, %q at once; %s, %v, %q in pieces", event, whole.state(), whole.Fault(), whole.out, cut.state(), cut.Fault(), cut.out)
			}
		}
	})
}
