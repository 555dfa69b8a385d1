package web

import (
	"bufio"
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/admin/control"
	"pen/internal/admin/facts"
	"pen/internal/admin/history"
	"pen/internal/base/notice"
)

// fake is a node with one server that somebody has named badly.
type fake struct{ acted chan string }

const hostile = `<img src=x onerror=alert(1)>`

func (fake) Facts(context.Context) *facts.Node {
	return &facts.Node{Name: "pen1", Problems: []facts.Problem{}, Services: []facts.Service{{Name: "web", Servers: []facts.Server{{Name: hostile, Text: "up"}}}}}
}

func (f fake) PageFacts(ctx context.Context) *facts.Node { return f.Facts(ctx) }

func (fake) History(context.Context) history.History { return history.History{} }

func (fake) Events(context.Context) ([]facts.Event, []string) {
	return []facts.Event{{Kind: facts.EventMove, Text: hostile}}, []string{"pen2"}
}

func (fake) Client(_ context.Context, address string) (any, error) {
	return nil, errors.New("expected an address instead of " + address)
}

func (fake) Preview(_ context.Context, a facts.Action) (facts.Preview, error) {
	return facts.Preview{Text: "will " + a.Do}, nil
}

func (f fake) Act(_ context.Context, by string, a facts.Action) (string, error) {
	f.acted <- by + " " + a.Do
	return "", nil
}
func (fake) ReadyText() (string, error)  { return "ready", nil }
func (fake) HolderText() (string, error) { return "", errors.New("pen2 holds the address") }

const (
	operators = "0123456789abcdef0123456789"
	viewers   = "bbbbbbbbbbbbbbbbbbbbbbbbbb"
)

// tokenFile has one who may operate and one who may read.
func tokenFile(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte("# who may act\noncall operate "+operators+"\n\nscreen read "+viewers+"\n"), 0o640); err != nil {
		t.Fatal(err)
	}
	return file
}

// certificateFile is a certificate for pen.example with its key.
func certificateFile(t *testing.T) string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "pen"}, DNSNames: []string{"pen.example"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "web.pem")
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})...)
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// start runs a server until the test ends.
func start(t *testing.T, want Settings, allow func(netip.Addr) bool) (*Server, fake) {
	t.Helper()
	return startWith(t, want, allow, someTokens(t))
}

func someTokens(t *testing.T) func() control.Tokens {
	t.Helper()
	all, err := control.ReadTokens(tokenFile(t))
	if err != nil {
		t.Fatal(err)
	}
	return func() control.Tokens { return all }
}

func startWith(t *testing.T, want Settings, allow func(netip.Addr) bool, tokens func() control.Tokens) (*Server, fake) {
	t.Helper()
	node := fake{make(chan string, 1)}
	s := New(Options{Node: node, Tokens: tokens, Allow: allow, Metrics: func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "pen_x 1\n") }})
	if want.Listen == "" {
		want.Listen = "127.0.0.1:0"
	}
	if err := s.Configure(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(context.Background()) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return s, node
}

// ask makes a request with these headers, in pairs. Host is one of them.
func ask(t *testing.T, s *Server, method, path, body string, headers ...string) (status int, text string, h http.Header) {
	t.Helper()
	scheme := "http://"
	if s.settings.Load().tls != nil {
		scheme = "https://"
	}
	r, err := http.NewRequestWithContext(t.Context(), method, scheme+s.Addr()+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
		r.Header.Set(headers[i], headers[i+1])
	}
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	a, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	b, err := io.ReadAll(a.Body)
	if err != nil {
		t.Fatal(err)
	}
	return a.StatusCode, string(b), a.Header
}

func TestPages(t *testing.T) {
	s, _ := start(t, Settings{}, nil)
	for _, tt := range []struct {
		path   string
		status int
		want   string
	}{
		{"/", 200, "<!doctype html>"},
		{"/page.js", 200, "use strict"},
		{"/page.css", 200, "prefers-color-scheme: dark"},
		{"/icon.svg", 200, "<svg"},
		{"/api/v1", 200, `"node":"pen1"`},
		{"/api/v1/events", 200, `"silent":["pen2"]`},
		{"/healthz", 200, "ok\n"},
		{"/readyz", 200, "ready\n"},
		{"/holder", 503, "pen2 holds the address\n"},
		{"/metrics", 200, "pen_x 1\n"},
		{"/api/v1/client/%3Cb%3E", 400, `\u003cb\u003e`},
		{"/nothing", 404, ""},
	} {
		status, text, h := ask(t, s, "GET", tt.path, "")
		if status != tt.status || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %d %q, want %d %q", tt.path, status, text, tt.status, tt.want)
		}
		if h.Get("Content-Security-Policy") != policy || h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Set-Cookie") != "" {
			t.Errorf("%s: headers %v", tt.path, h)
		}
	}
	if status, _, _ := ask(t, s, "POST", "/api/v1", ""); status != http.StatusMethodNotAllowed {
		t.Errorf("POST of facts: %d", status)
	}
}

// TestPageIsWhole: nothing of it comes from elsewhere, and nothing makes markup or code of text.
func TestPageIsWhole(t *testing.T) {
	for _, name := range []string{"index.html", "page.js", "page.css"} {
		text, err := page.ReadFile("page/" + name)
		if err != nil {
			t.Fatal(err)
		}
		plain := strings.ReplaceAll(string(text), "http://www.w3.org/2000/svg", "") // a name, not a place
		for _, bad := range []string{"://", "url(", "@import", "innerHTML", "outerHTML", "insertAdjacentHTML", "document.write", "eval(", "Function(", " style=", " onclick=", "cookie", "localStorage", "sessionStorage"} {
			if strings.Contains(plain, bad) {
				t.Errorf("%s has %q", name, bad)
			}
		}
	}
}

// TestOtherSites: what a page of another site can have a browser do is not answered.
func TestOtherSites(t *testing.T) {
	s, node := start(t, Settings{Names: []string{"pen1"}}, nil)
	_, port, _ := net.SplitHostPort(s.Addr())
	for _, tt := range []struct {
		name    string
		headers []string
		status  int
	}{
		{"an address", nil, 200},
		{"another address, as behind a translation", []string{"Host", "192.0.2.1:81"}, 200},
		{"an IPv6 address", []string{"Host", "[::1]:" + port}, 200},
		{"localhost", []string{"Host", "LOCALHOST:" + port}, 200},
		{"its name", []string{"Host", "pen1:" + port}, 200},
		{"another name, which leads here", []string{"Host", "evil.example:" + port}, 421},
		{"a name that begins so", []string{"Host", "pen1.evil.example"}, 421},
		{"itself", []string{"Origin", "http://" + s.Addr()}, 200},
		{"itself by its name", []string{"Host", "pen1:" + port, "Origin", "http://pen1:" + port}, 200},
		{"another site", []string{"Origin", "http://evil.example"}, 403},
		{"another port", []string{"Origin", "http://127.0.0.1:1"}, 403},
		{"no site", []string{"Origin", "null"}, 403},
		{"another site, without a word of it", []string{"Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "no-cors"}, 403},
	} {
		if status, text, _ := ask(t, s, "GET", "/api/v1", "", tt.headers...); status != tt.status {
			t.Errorf("%s: %d %s, want %d", tt.name, status, text, tt.status)
		}
		headers := append([]string{"Authorization", "Bearer " + operators, "Content-Type", "application/json"}, tt.headers...)
		status, text, _ := ask(t, s, "POST", "/api/v1/act", `{"do":"drain"}`, headers...)
		if status != tt.status {
			t.Errorf("%s acts: %d %s, want %d", tt.name, status, text, tt.status)
		}
		if status == 200 {
			<-node.acted
		}
	}
	if status, _, _ := ask(t, s, "GET", "/", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Mode", "navigate"); status != 200 {
		t.Errorf("a link to the page: %d", status)
	}
}

func TestTokens(t *testing.T) {
	s, node := start(t, Settings{}, nil)
	const json = "application/json"
	for _, tt := range []struct {
		name, path, body string
		headers          []string
		status           int
		want             string
	}{
		{"operate", "/api/v1/act", `{"do":"drain"}`, []string{"Authorization", "Bearer " + operators, "Content-Type", json}, 200, ""},
		{"preview", "/api/v1/preview", `{"do":"drain"}`, []string{"Authorization", "bearer " + operators, "Content-Type", json}, 200, "will drain"},
		{"who", "/api/v1/token", ``, []string{"Authorization", "Bearer " + operators}, 200, "oncall"},
		{"read", "/api/v1/act", `{"do":"drain"}`, []string{"Authorization", "Bearer " + viewers, "Content-Type", json}, 403, "may only read"},
		{"none", "/api/v1/act", `{"do":"drain"}`, []string{"Content-Type", json}, 401, "a token is needed"},
		{"wrong", "/api/v1/act", `{"do":"drain"}`, []string{"Authorization", "Bearer " + operators + "0", "Content-Type", json}, 401, "unknown token"},
		{"in a cookie", "/api/v1/act", `{"do":"drain"}`, []string{"Cookie", "token=" + operators, "Content-Type", json}, 401, "a token is needed"},
		{"in the URL", "/api/v1/act?token=" + operators, `{"do":"drain"}`, []string{"Content-Type", json}, 401, "a token is needed"},
		{"a form", "/api/v1/act", `{"do":"drain"}`, []string{"Authorization", "Bearer " + operators, "Content-Type", "text/plain"}, 415, "expected application/json"},
		{"an unknown word", "/api/v1/act", `{"do":"drain","all":true}`, []string{"Authorization", "Bearer " + operators, "Content-Type", json}, 400, "unknown field"},
		{"two", "/api/v1/act", `{"do":"drain"} {"do":"drain"}`, []string{"Authorization", "Bearer " + operators, "Content-Type", json}, 400, "nothing after it"},
		{"too long", "/api/v1/act", `{"do":"` + strings.Repeat("x", bodySize) + `"}`, []string{"Authorization", "Bearer " + operators, "Content-Type", json}, 400, "too large"},
	} {
		status, text, _ := ask(t, s, "POST", tt.path, tt.body, tt.headers...)
		if status != tt.status || !strings.Contains(text, tt.want) {
			t.Errorf("%s: %d %s, want %d %s", tt.name, status, text, tt.status, tt.want)
		}
	}
	if got := <-node.acted; got != "oncall drain" || len(node.acted) > 0 {
		t.Errorf("did %q", got)
	}
	if status, _, _ := ask(t, s, "GET", "/api/v1/act", "", "Authorization", "Bearer "+operators); status != http.StatusMethodNotAllowed {
		t.Errorf("GET acts: %d", status)
	}
	without, _ := startWith(t, Settings{}, nil, nil)
	if status, text, _ := ask(t, without, "POST", "/api/v1/act", `{}`, "Authorization", "Bearer "+operators); status != 403 || !strings.Contains(text, "read-only") {
		t.Errorf("without tokens: %d %s", status, text)
	}
}

// TestTokenIsTakenOverTLSOnly: but for this machine itself.
func TestTokenIsTakenOverTLSOnly(t *testing.T) {
	local := func(text string) context.Context {
		return context.WithValue(t.Context(), http.LocalAddrContextKey, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(text)))
	}
	for _, tt := range []struct {
		at, from string
		tls      *tls.ConnectionState
		want     bool
	}{
		{"127.0.0.1:80", "127.0.0.1:5", nil, true},
		{"[::1]:80", "[::1]:5", nil, true},
		{"10.0.0.1:80", "10.0.0.2:5", nil, false},
		{"10.0.0.1:80", "10.0.0.1:5", nil, false},
		{"10.0.0.1:80", "10.0.0.2:5", &tls.ConnectionState{}, true},
	} {
		r := (&http.Request{RemoteAddr: tt.from, TLS: tt.tls}).WithContext(local(tt.at))
		if got := isConfidential(r); got != tt.want {
			t.Errorf("%+v: got %v", tt, got)
		}
	}
}

func TestTLS(t *testing.T) {
	s, node := start(t, Settings{Certificate: certificateFile(t)}, nil)
	headers := []string{"Authorization", "Bearer " + operators, "Content-Type", "application/json", "Host", "pen.example", "Origin", "https://pen.example"}
	if status, text, _ := ask(t, s, "POST", "/api/v1/act", `{"do":"drain"}`, headers...); status != 200 {
		t.Errorf("by a name of the certificate: %d %s", status, text)
	}
	<-node.acted
	if status, _, _ := ask(t, s, "GET", "/", "", "Host", "other.example"); status != 421 {
		t.Errorf("by another name: %d", status)
	}
	if status, _, _ := ask(t, s, "GET", "/", "", "Origin", "http://"+s.Addr()); status != 403 {
		t.Errorf("from a page that came without TLS: %d", status)
	}
	a, err := http.Get("http://" + s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	if a.StatusCode != http.StatusBadRequest {
		t.Errorf("without TLS: %s", a.Status)
	}
}

func TestWhoIsNotLetIn(t *testing.T) {
	s, _ := start(t, Settings{}, func(netip.Addr) bool { return false })
	if a, err := http.Get("http://" + s.Addr()); err == nil {
		a.Body.Close()
		t.Error("answered:", a.Status)
	}
	if s.Counters().Denied == 0 {
		t.Error("it is not counted")
	}
}

func TestFiles(t *testing.T) {
	file := tokenFile(t)
	if err := CheckFiles(Settings{Listen: "1", Certificate: file}); err == nil {
		t.Error("no certificate is in it")
	}
}

// TestConfigureAgain: the port stays where it is, and a mistake changes nothing.
func TestConfigureAgain(t *testing.T) {
	s, _ := start(t, Settings{Listen: "127.0.0.1:0"}, nil)
	at := s.Addr()
	if err := s.Configure(t.Context(), Settings{Listen: "127.0.0.1:0"}); err != nil || s.Addr() != at {
		t.Fatalf("%v, moved from %s to %s", err, at, s.Addr())
	}
	if err := s.Configure(t.Context(), Settings{Listen: "127.0.0.1:0", Certificate: "/nowhere"}); err == nil {
		t.Error("no error without the file")
	}
	if status, _, _ := ask(t, s, "POST", "/api/v1/token", "", "Authorization", "Bearer "+operators); status != 200 {
		t.Errorf("after a mistake: %d", status)
	}
	if err := s.Configure(t.Context(), Settings{}); err != nil || s.Addr() != "" {
		t.Errorf("%v, still at %s", err, s.Addr())
	}
}

// TestLivePage: what is new comes by itself, in JSON that has no line in it.
func TestLivePage(t *testing.T) {
	s, _ := start(t, Settings{}, nil)
	a, err := http.Get("http://" + s.Addr() + "/live")
	if err != nil {
		t.Fatal(err)
	}
	defer a.Body.Close()
	lines := bufio.NewScanner(a.Body)
	for lines.Scan() {
		text, ok := strings.CutPrefix(lines.Text(), "data: ")
		if !ok {
			continue
		}
		var n facts.Node
		if err := json.Unmarshal([]byte(text), &n); err != nil || n.Services[0].Servers[0].Name != hostile {
			t.Errorf("%v, got %s", err, text)
		}
		if strings.Contains(text, "<") {
			t.Errorf("markup: %s", text)
		}
		break
	}
	if got := s.Counters().Watched; got != 1 {
		t.Errorf("%d browsers", got)
	}
}

// TestManyBrowsers: who asks whether the node is well gets an answer, however many pages are open.
func TestManyBrowsers(t *testing.T) {
	s, _ := start(t, Settings{}, nil)
	for range maxBrowsers {
		a, err := http.Get("http://" + s.Addr() + "/live")
		if err != nil {
			t.Fatal(err)
		}
		defer a.Body.Close()
	}
	if status, text, _ := ask(t, s, "GET", "/live", ""); status != 503 || !strings.Contains(text, "48 browsers") || s.Counters().Crowded != 1 {
		t.Errorf("one more: %d %s", status, text)
	}
	if status, text, _ := ask(t, s, "GET", "/healthz", ""); status != 200 {
		t.Errorf("healthz: %d %s", status, text)
	}
}

// TestProgramsThatSayNoName: HTTP/1.0 has no Host.
func TestProgramsThatSayNoName(t *testing.T) {
	s, _ := start(t, Settings{}, nil)
	c, err := net.Dial("tcp", s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	io.WriteString(c, "GET /healthz HTTP/1.0\r\n\r\n")
	if b, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(b), "HTTP/1.0 200 ") {
		t.Errorf("%v, got %q", err, b)
	}
}

// TestOneLookForAll: ten browsers cost as much as one, none cost nothing, and a big answer comes
// less often.
func TestOneLookForAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var looks, size atomic.Int64
		size.Store(10)
		l := newLive(feed{every: 1, collect: func(context.Context) any { looks.Add(1); return strings.Repeat("x", int(size.Load())) }})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.run(ctx)
		time.Sleep(time.Minute)
		if n := looks.Swap(0); n != 0 {
			t.Errorf("%d looks for nobody", n)
		}
		var all []chan struct{}
		for range 10 {
			all = append(all, l.add())
		}
		time.Sleep(time.Minute)
		if n := looks.Swap(0); n < 59 || n > 61 {
			t.Errorf("%d looks in a minute", n)
		}
		size.Store(9 * bytesPerExtraSecond)
		time.Sleep(time.Minute)
		if n := looks.Load(); n < 6 || n > 8 {
			t.Errorf("%d looks at much", n)
		}
		for _, c := range all {
			l.remove(c)
		}
		time.Sleep(time.Minute)
		looks.Store(0)
		time.Sleep(time.Minute)
		if n := looks.Load(); n != 0 {
			t.Errorf("%d looks after all have gone", n)
		}
	})
}

// TestWhoComesLaterWaitsForNothing: he gets what the others have at once, but nothing from before
// all had gone.
func TestWhoComesLaterWaitsForNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLive(feed{every: 1, collect: func(context.Context) any { return strings.Repeat("x", 9*bytesPerExtraSecond) }})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go l.run(ctx)
		has := func() bool {
			var b bytes.Buffer
			l.writeUpdates(&b, []int{0, 0})
			return b.Len() > 0
		}
		first := l.add()
		<-first
		if !has() {
			t.Error("the second has to wait")
		}
		l.remove(first)
		time.Sleep(time.Minute)
		if has() {
			t.Error("somebody gets what is old")
		}
	})
}

func TestOnlyALongPauseIsAnnounced(t *testing.T) {
	for size, want := range map[int]string{0: "", 9 * bytesPerExtraSecond: "data: 10\n\n"} {
		synctest.Test(t, func(t *testing.T) {
			l := newLive(feed{every: 1, collect: func(context.Context) any { return strings.Repeat("x", size) }})
			go l.run(t.Context())
			l.add()
			synctest.Wait()
			var b bytes.Buffer
			seen := []int{0, 0}
			l.writeUpdates(&b, seen)
			l.writeUpdates(&b, seen)
			if _, got, _ := strings.Cut(b.String(), "event: pause\n"); got != want {
				t.Errorf("after %d bytes: got %q, want %q", size, got, want)
			}
		})
	}
}

// slowNode takes its time for what it does.
type slowNode struct{ fake }

func (slowNode) Act(ctx context.Context, _ string, _ facts.Action) (string, error) {
	notice.Hint(ctx, "slow")
	time.Sleep(actionTime)
	return "done", nil
}

// deadlined is an answer that has to be written in time.
type deadlined struct {
	*httptest.ResponseRecorder
	by time.Time
}

func (d *deadlined) SetWriteDeadline(by time.Time) error { d.by = by; return nil }

func (d *deadlined) Write(b []byte) (int, error) {
	if !time.Now().Before(d.by) {
		return 0, os.ErrDeadlineExceeded
	}
	return d.ResponseRecorder.Write(b)
}

// TestSlowActionIsAnswered: who has asked for it hears what became of it.
func TestSlowActionIsAnswered(t *testing.T) {
	tokens := someTokens(t)
	synctest.Test(t, func(t *testing.T) {
		s := New(Options{Node: slowNode{}, Tokens: tokens, Metrics: http.NotFound})
		r := httptest.NewRequest(http.MethodPost, "https://127.0.0.1/api/v1/act", strings.NewReader(`{"do":"transfer"}`))
		r.Header.Set("Authorization", "Bearer "+operators)
		r.Header.Set("Content-Type", "application/json")
		w := &deadlined{ResponseRecorder: httptest.NewRecorder()}
		s.rejectCrossSite(s.routes()).ServeHTTP(w, r)
		if w.Code != 200 || w.Body.String() != `{"notices":[{"kind":"hint","text":"slow"}],"text":"done"}`+"\n" {
			t.Errorf("%d %q", w.Code, w.Body)
		}
	})
}
