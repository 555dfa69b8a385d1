package proxy

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/proxy/internal/backend"
	"pen/state"
)

func newSafeWeb(t *testing.T, servers ...string) *safe {
	s := newSafe(t, Options{}, servers...)
	s.apply(state.SetLevel{Level: 3})
	s.set(state.OptHTTP, state.Bool(true))
	return s
}

// browser is one connection of HTTP/2, for the name localhost.
type browser struct {
	t testing.TB
	*http.ClientConn
}

func (s *safe) browser() browser {
	s.t.Helper()
	tr := &http.Transport{TLSClientConfig: s.client(), Protocols: new(http.Protocols), DisableCompression: true}
	tr.Protocols.SetHTTP2(true)
	c, err := tr.NewClientConn(s.t.Context(), "https", s.Address(""))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return browser{s.t, c}
}

// get returns the status and the body, or the error.
func (b browser) get(url string, header ...string) string {
	ctx, cancel := context.WithTimeout(b.t.Context(), hangs)
	defer cancel()
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+url, nil)
	for i := 0; i < len(header); i += 2 {
		request.Header.Add(header[i], header[i+1])
	}
	r, err := b.RoundTrip(request)
	if err != nil {
		return "error: " + err.Error()
	}
	defer r.Body.Close()
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return "error: " + err.Error()
	}
	return fmt.Sprintf("%d %s", r.StatusCode, body)
}

// gets looks at the beginning of that.
func (b browser) gets(url, want string, header ...string) {
	b.t.Helper()
	if got := b.get(url, header...); !strings.HasPrefix(got, want) {
		b.t.Errorf("%s: %q, want %q", url, got, want)
	}
}

func TestALPN(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	for _, c := range []struct {
		http               bool
		set, offered, want string
	}{
		{true, "", "http/1.1 h2", "h2"},
		{true, "", "http/1.1", "http/1.1"},
		{true, "", "http/1.0", ""},
		{true, "http/1.1", "h2 http/1.1", "http/1.1"},
		{false, "", "h2", ""},
		{false, "h2", "h2", "h2"},
	} {
		s.set(state.OptHTTP, state.Bool(c.http))
		s.text(state.OptALPN, c.set)
		conn := s.connect(&tls.Config{InsecureSkipVerify: true, NextProtos: strings.Fields(c.offered)})
		if got := conn.ConnectionState().NegotiatedProtocol; got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
		conn.Close()
		s.holds("", 0)
	}
}

func TestHTTP2HasTheRulesOfHTTP1(t *testing.T) {
	b := newSafeWeb(t, mirrors(t)...).browser()
	b.gets("localhost/a%2fb/../c?x;y=%zz", "200 GET /a%2fb/../c?x;y=%zz HTTP/1.1\r\nHost: localhost\r\nCookie: a=1; b=2\r\n"+
		"X-Forwarded-Proto: https\r\nX-Forwarded-For: 127.0.0.1\r\nX-Real-IP: 127.0.0.1\r\n\r\n",
		"User-Agent", "", "Cookie", "a=1; b=2", "Forwarded", "for=x", "X-Forwarded-For", "10.6.6.6", "X_Forwarded_For", "10.6.6.6")
	b.gets("localhost/", "400 ", "Transfer_Encoding", "chunked")
	b.gets("localhost/", "431 ", "Cookie", strings.Repeat("x", 100<<10))
	b.gets("localhost//x", "200 GET //x HTTP/1.1\r\n")
	b.gets("localhost/?a b", "error")
}

func TestHTTP2BodiesAndTrailers(t *testing.T) {
	b := newSafeWeb(t, webServer(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		w.Header()["Content-Type"] = nil
		w.Write(body)
		w.Header().Set(http.TrailerPrefix+"Sum", r.Trailer.Get("Sum"))
	})...).browser()
	data := random(3 << 20)
	request, _ := http.NewRequest(http.MethodPut, "https://localhost/", io.NopCloser(bytes.NewReader(data)))
	request.Trailer = http.Header{"Sum": {"42"}}
	r, err := b.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	if got := all(t, r.Body); got != string(data) || r.Trailer.Get("Sum") != "42" || r.Header.Get("Content-Type") != "" {
		t.Errorf("%d of %d bytes, head %v, trailer %v", len(got), len(data), r.Header, r.Trailer)
	}
}

func TestHTTP2RoutesAndTheirFailures(t *testing.T) {
	says := func(text string) string {
		return startServer(t, loopback, func(c duplex) {
			http.ReadRequest(bufio.NewReader(c))
			io.WriteString(c, text)
		})
	}
	s := newSafeWeb(t, site(t, "own"))
	s.route("*/api", "api", refusing(t), site(t, "api"), refusing(t))
	s.route("other.test", "other", site(t, "other"))
	s.route("*/away", "away", refusing(t))
	s.route("*/mute", "mute", says(""))
	s.route("*/cut", "cut", says("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nhalf\r\n"))
	s.apply(state.Set{Service: "api", Option: state.OptClientConnMax, Value: state.Int(1)})
	b := s.browser()
	for url, want := range map[string]string{
		"localhost/": "200 own", "localhost/api": "200 api", "alias.test/": "200 own", "other.test/": "200 other",
		"localhost/away": "503", "localhost/mute": "502", "localhost/cut": "error",
	} {
		b.gets(url, want)
	}
	second := s.browser()
	second.gets("localhost/api", "429")
	b.Close()
	s.holds("api", 0)
	eventually(t, "counted no more", func() bool { return strings.HasPrefix(second.get("localhost/api"), "200") })
}

func TestHTTP2RequestsAtOnceMeetOneServer(t *testing.T) {
	var arrived sync.WaitGroup
	arrived.Add(burstConns)
	together := func(http.ResponseWriter, *http.Request) { arrived.Done(); arrived.Wait() }
	s := newSafeWeb(t, webServer(t, together)[0], webServer(t, together)[0])
	b := s.browser()
	b.getsAtOnce(burstConns, "localhost/", "200")
	if st := s.frontend("").backend.ServerStats(); st[0].Attempts > 0 && st[1].Attempts > 0 {
		t.Errorf("%d and %d connects, want all at one server", st[0].Attempts, st[1].Attempts)
	}
	b.Close()
	s.holds("", 0)
	eventually(t, "descriptors given back", func() bool { return s.engine.filesInUse() == 0 })
}

func TestHTTP2RequestsShareThePlacesThatThereAre(t *testing.T) {
	for _, limit := range []state.Op{
		state.Set{Option: state.OptConnMax, Value: state.Int(1)},
		state.SetServer{Fields: state.FieldSoft, Server: state.Server{Soft: 2}},
	} {
		s := newSafeWeb(t, site(t, "own"))
		s.apply(limit)
		s.browser().getsAtOnce(100, "localhost/", "200 own")
	}
}

func TestHTTP2ServersGetTheClientsAddress(t *testing.T) {
	s := newSafeWeb(t, startServer(t, loopback, func(c duplex) {
		if line, _ := bufio.NewReader(oneByOne{c}).ReadString('\n'); strings.HasPrefix(line, "PROXY TCP4 127.0.0.1 127.0.0.1 ") {
			mirror(c)
		}
	}))
	s.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
	s.browser().gets("localhost/", "200")
}

func TestHTTP2RequestThatIsUnderWay(t *testing.T) {
	for event, want := range map[string]string{"drain": "200", "standby": "error", "client leaves": "error"} {
		t.Run(event, func(t *testing.T) {
			arrived, answer := make(chan struct{}), make(chan struct{})
			s := newSafeWeb(t, webServer(t, func(_ http.ResponseWriter, r *http.Request) {
				close(arrived)
				select {
				case <-answer:
				case <-r.Context().Done():
				}
			})...)
			b := s.browser()
			var wg sync.WaitGroup
			wg.Go(func() { b.gets("localhost/", want) })
			switch <-arrived; event {
			case "drain":
				wg.Go(func() { s.Drain(t.Context()) })
				eventually(t, "told to go away", func() bool { return b.Available() == 0 })
				close(answer)
			case "standby":
				s.SetMode(Standby)
			default:
				b.Close()
			}
			wg.Wait()
			s.holds("", 0)
		})
	}
}

// getsAtOnce is gets, n times at once.
func (b browser) getsAtOnce(n int, url, want string) {
	var asking sync.WaitGroup
	for range n {
		asking.Go(func() { b.gets(url, want) })
	}
	asking.Wait()
}

func TestHTTP2RequestThatKillsItsWorkerIsRepeatedOnce(t *testing.T) {
	var arrived sync.WaitGroup
	var killed atomic.Int32
	arrived.Add(burstConns)
	b := newSafeWeb(t, webServer(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/fatal" {
			killed.Add(1)
			panic(http.ErrAbortHandler)
		}
		arrived.Done()
		arrived.Wait()
	})...).browser()
	b.getsAtOnce(burstConns, "localhost/", "200")
	b.gets("localhost/fatal", "502")
	if n := killed.Load(); n > 2 {
		t.Errorf("sent %d times, want 2 at most", n)
	}
}

func TestHTTP2AnswerBeforeTheEndOfAnUpload(t *testing.T) {
	b := newSafeWeb(t, startServer(t, loopback, func(c duplex) {
		http.ReadRequest(bufio.NewReader(c))
		io.WriteString(c, "HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: 9000\r\n\r\n"+strings.Repeat("x", 9000))
	})).browser()
	data := make([]byte, 8<<20)
	for range 50 {
		request, _ := http.NewRequest(http.MethodPut, "https://localhost/", bytes.NewReader(data))
		r, err := b.RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		if got := all(t, r.Body); r.StatusCode != http.StatusRequestEntityTooLarge || len(got) != 9000 {
			t.Fatalf("%s with %d bytes, want 413 with 9000", r.Status, len(got))
		}
		r.Body.Close()
	}
}

// newLimitedWeb has a server with a max, of which clients of HTTP/1 have taken some places. Their
// login keeps them from giving way.
func newLimitedWeb(t *testing.T, limit, taken int) *safe {
	s := newSafeWeb(t, site(t, "own"))
	s.apply(state.SetServer{Fields: state.FieldSoft, Server: state.Server{Soft: limit}})
	for range taken {
		c := s.connect(s.client())
		t.Cleanup(func() { c.Close() })
		ask(t, c, bufio.NewReader(c), "GET / HTTP/1.1\r\nHost: localhost\r\nAuthorization: NTLM TlRMTVNTUAAB\r\n\r\n")
	}
	return s
}

func TestHTTP2ClientOfAFullServerUsesWhatItHas(t *testing.T) {
	newLimitedWeb(t, 4, 3).browser().getsAtOnce(100, "localhost/", "200 own")
}

func TestHTTP2RequestsDoNotQueueOneAfterTheOther(t *testing.T) {
	s := newLimitedWeb(t, 1, 1)
	s.set(state.OptQueue, state.Int(10))
	s.set(state.OptQueueTimeout, state.Int(100))
	s.browser().getsAtOnce(100, "localhost/", "503")
	if n := s.frontend("").backend.Stats().Refused[backend.RefusedQueueTimeout.String()]; n > 50 {
		t.Errorf("queue_timeout was waited for %d times in a row, want about 2", n)
	}
}

func TestHTTP2FirstHeadHasItsTime(t *testing.T) {
	p := newUnstartedProxy(t, Options{}, 0, site(t, "own"))
	p.engine.headTime = 50 * time.Millisecond
	s := p.startSafe()
	speakHTTP(p)
	c := s.connect(&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}})
	defer c.Close()
	const settings, partOfHeaders = "\x00\x00\x00\x04\x00\x00\x00\x00\x00", "\x00\x00\x40\x01\x05\x00\x00\x00\x01\x82"
	io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"+settings+partOfHeaders)
	s.holds("", 0)
}

// The race detector is the judge, unless the process ends.
func TestHTTP2ClientLeavesDuringEarlyHints(t *testing.T) {
	hints := "HTTP/1.1 103 Early Hints\r\n"
	for i := range 500 {
		hints += fmt.Sprintf("Link-%d: x\r\n", i)
	}
	s := newSafeWeb(t, startServer(t, loopback, func(c duplex) {
		http.ReadRequest(bufio.NewReader(c))
		io.WriteString(c, strings.Repeat(hints+"\r\n", 20))
		io.Copy(io.Discard, c)
	}))
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		Got1xxResponse: func(int, textproto.MIMEHeader) error { return io.EOF },
	})
	for range 15 {
		b := s.browser()
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "https://localhost/", nil)
		if r, err := b.RoundTrip(request); err == nil {
			r.Body.Close()
			t.Fatalf("%s, want hints", r.Status)
		}
		b.Close()
	}
	s.holds("", 0)
}
