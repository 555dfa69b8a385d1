package http1

import (
	"bufio"
	"bytes"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

// rulesOf reads lines such as "request set NAME VALUE".
func rulesOf(lines ...string) *Rules {
	var all state.HeaderRules
	for _, line := range lines {
		words := append(strings.SplitN(line, " ", 4), "")
		action := state.HeaderSet + state.HeaderAction(slices.Index(state.HeaderActions, words[1]))
		all = append(all, state.HeaderRule{Response: words[0] == "response", Action: action, Name: words[2], Value: words[3]})
	}
	return NewRules(all)
}

// sameEdits is a Router that edits all requests alike.
type sameEdits Edits

func (sameEdits) Identify(netip.Addr, []byte) (netip.Addr, bool) { return netip.Addr{}, false }

func (sameEdits) ClientHeader() string { return "" }

func (r sameEdits) Route([]byte) (Edits, bool) { return Edits(r), true }

func (sameEdits) AdmitsBody(int64) bool { return true }

func editing(e Edits, size int) *driver {
	d := &driver{size: size}
	d.Init(Rewriter{Mode: state.ForwardedRemove, Client: netip.MustParseAddr("192.0.2.7"), Router: sameEdits(e)})
	return d
}

// edited passes the server's text through EditResponses, and returns what the client gets.
func (d *driver) edited(text, cookie string) (got string) {
	var scratch []byte
	for piece := range slices.Chunk([]byte(text), d.size) {
		got += string(d.EditResponses(&scratch, piece, cookie))
		clear(piece) // an engine reads into the same buffer again
	}
	return got
}

func crlfs(text string) string { return strings.ReplaceAll(text, "|", "\r\n") }

func TestRequestsAreEdited(t *testing.T) {
	realIP, get := rulesOf("request set X-Real-IP $client"), "GET / HTTP/1.1|"
	oursXFFLines := strings.ReplaceAll(oursXFF, "\r\n", "|")
	for name, c := range map[string]struct {
		edits      Edits
		sent, want string // + stands for X-Forwarded-*
	}{
		"set replaces every spelling": {Edits{Entry: rulesOf("request set X-A $client")}, get + "x-a: 1|A: b|X.A: 2||", get + "A: b|+X-A: 192.0.2.7||"},
		"a rule repeats pen's field":  {Edits{Entry: realIP}, get + "X-Real-IP: 1||", get + "+|"},
		"a rule outranks pen's field": {Edits{Entry: rulesOf("request set X-Real-IP own")}, get + "|", get + oursXFFLines + "X-Real-IP: own||"},
		"pen's field is not reserved": {Edits{Entry: NewRules(nil, "X-Real-IP", "A")}, get + "X-Real-IP: 1|A: b||", get + "+|"},
		"add keeps":                   {Edits{Entry: rulesOf("request add Via pen")}, get + "Via: a||", get + "Via: a|+Via: pen||"},
		"the routed service is last": {
			Edits{Entry: rulesOf("request set A 1", "request set B 1", "request set C 1"), Routed: rulesOf("request set a 2", "request add B 2", "request remove C")},
			get + "|", get + "+B: 1|a: 2|B: 2||",
		},
		"X-Forwarded-* too": {Edits{Entry: rulesOf("request remove X-Forwarded-For", "request set X-Forwarded-Proto https")}, get + "|", get + "X-Real-IP: 192.0.2.7|X-Forwarded-Proto: https||"},
		"variables": {
			Edits{Entry: rulesOf("request set A $scheme://$host:$port/$$1 $client_cert_subject"), Port: 8080, Subject: "CN=é\r\nB: 1"},
			get + "Host: [::1]:9||", get + "Host: [::1]:9|+A: http://[::1]:8080/$1 CN=\\C3\\A9\\0D\\0AB: 1||",
		},
		"a host that would add a parameter": {Edits{Entry: rulesOf("request set Forwarded host=$host")}, get + "Host: a;for=b||", get + "Host: a;for=b|+Forwarded: host=||"},
		"an empty value sends no field":     {Edits{Entry: rulesOf("request set A $client_cert_subject")}, get + "A: CN=root||", get + "+|"},
		"Host outranks an absolute target":  {Edits{Entry: rulesOf("request set Host b")}, "GET http://a?q HTTP/1.1|Host: a||", "GET /?q HTTP/1.1|+Host: b||"},
		"the body stays":                    {Edits{Entry: rulesOf("request remove A")}, get + "A: 1|Content-Length: 6||A: 1|", get + "Content-Length: 6|+|A: 1|"},
		"each request":                      {Edits{Strip: 2}, "GET /a/1 HTTP/1.1||GET /a/2 HTTP/1.1||", "GET /1 HTTP/1.1|+|GET /2 HTTP/1.1|+|"},
		"another path, and strip":           {Edits{Path: "/app/x", Strip: 4}, "GET //%61pp/x?%61 HTTP/1.1||", "GET /x?%61 HTTP/1.1|+|"},
		"strip keeps escapes and query":     {Edits{Strip: 4}, "GET /app//a%2Fb?/app HTTP/1.1||", "GET //a%2Fb?/app HTTP/1.1|+|"},
		"strip leaves a slash":              {Edits{Strip: 4}, "GET /app?x HTTP/1.1||GET /app HTTP/1.1||", "GET /?x HTTP/1.1|+|GET / HTTP/1.1|+|"},
		"strip in an absolute target":       {Edits{Strip: 4}, "GET http://app/app/x HTTP/1.1||", "GET http://app/x HTTP/1.1|+|"},
		"no path":                           {Edits{Entry: rulesOf("request remove A")}, "OPTIONS * HTTP/1.1||", "OPTIONS * HTTP/1.1|+|"},
		"Connection names the field":        {Edits{Entry: rulesOf("request set A-B 1")}, get + "Connection: close, a-b||", "http_connection"},
		"the field is in the trailer":       {Edits{Entry: rulesOf("request set A-B 1")}, get + "Transfer-Encoding: chunked||0|A_B: 1||", "http_trailer"},
	} {
		for _, size := range []int{1, 7, 1000} {
			d := editing(c.edits, size)
			d.client(crlfs(c.sent))
			got := string(d.out)
			if d.Fault() != FaultNone {
				got = d.Fault().String()
			}
			if want := strings.ReplaceAll(crlfs(c.want), "+", ours); got != want {
				t.Errorf("%s, in pieces of %d: got\n%q, want\n%q", name, size, got, want)
			}
		}
	}
}

var responseEdits = Edits{Entry: rulesOf("response remove Server", "response set Site $host"), SetsCookie: true}

func TestARuleCannotMakeAPrivateResponseCacheable(t *testing.T) {
	d := editing(Edits{Entry: rulesOf("response set CDN-Cache-Control max-age=9", "response set Site $host"), SetsCookie: true}, 100)
	d.client(upgradeAtA)
	if got, want := d.edited(crlfs("HTTP/1.1 204 ||"), "c=1"), crlfs("HTTP/1.1 204 |Site: a|Set-Cookie: c=1|Cache-Control: private||"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

var editedResponses = map[string]struct{ cookie, sent, want string }{
	"length":      {"", "HTTP/1.1 200 OK|server: x|Content-Length: 11||Server: x|", "HTTP/1.1 200 OK|Content-Length: 11|Site: a||Server: x|"},
	"chunks":      {"", "HTTP/1.1 200 |Transfer-Encoding: chunked||9|Server: x|0||", "HTTP/1.1 200 |Transfer-Encoding: chunked|Site: a||9|Server: x|0||"},
	"until close": {"", "HTTP/1.0 200 |Site: b||HTTP/1.1 200 ||", "HTTP/1.0 200 |Site: a||HTTP/1.1 200 ||"},
	"lenient":     {"", "|HTTP/1.1 204 \nServer : x\n y\nA: b\n c\n\n", "|HTTP/1.1 204 \nA: b\n c\nSite: a|\n"},
	"not HTTP":    {"c=1", "hello\nServer: x\n\n", "hello\nServer: x\n\n"},
	"no line":     {"", "hello", "hello"},
	"half a head": {"", "HTTP/1.1 200 OK|A: b|", ""},
	"interim":     {"c=1", "HTTP/1.1 100 ||HTTP/1.1 204 ||", "HTTP/1.1 100 ||HTTP/1.1 204 |Site: a|Set-Cookie: c=1|Cache-Control: private||"},
	"upgrade":     {"c=1", "HTTP/1.1 101 ||Server: x||", "HTTP/1.1 101 |Site: a|Set-Cookie: c=1|Cache-Control: private||Server: x||"},
	"cacheable": {
		"c=1", "HTTP/1.1 304 |Set-Cookie: d=2|Cache-Control: no-store|CDN-Cache-Control: max-age=9||",
		"HTTP/1.1 304 |Set-Cookie: d=2|Cache-Control: no-store|Site: a|Set-Cookie: c=1|Cache-Control: private||",
	},
}

const upgradeAtA = getLine + "Host: a\r\nUpgrade: websocket\r\n\r\n"

func TestAnIncompleteHeadIsHeld(t *testing.T) {
	const whole = "HTTP/1.1 100 ||HTTP/1.1 200 |Content-Length: 3||a|HTTP/1.1 204 \nA: b\n\n"
	const begun, rest = "HTTP/1.1 200 OK|A: b|", "Content-Length: 0||"
	for size := range len(crlfs(whole + begun)) {
		d := newDriver(1000, false)
		d.client(strings.Repeat(getLine+"\r\n", 3))
		pass := func(text string) (got string) {
			for piece := range slices.Chunk([]byte(crlfs(text)), size+1) {
				if d.EditsResponse() {
					got += string(d.EditResponses(new([]byte), piece, ""))
				} else {
					got += string(d.PassResponses(piece))
				}
				clear(piece)
			}
			return got
		}
		if got, want := pass(whole+begun), crlfs(whole); got != want || !d.HoldsLastHead() {
			t.Fatalf("in pieces of %d: got %q, want %q and a held head", size+1, got, want)
		}
		if got, want := pass(rest), crlfs(begun+rest); got != want || d.HoldsLastHead() || !d.ServerIdle() {
			t.Fatalf("in pieces of %d: got %q, want %q and an idle server", size+1, got, want)
		}
	}
}

func TestResponsesAreEdited(t *testing.T) {
	for name, c := range editedResponses {
		for size := range len(crlfs(c.sent)) {
			d := editing(responseEdits, size+1)
			d.client(upgradeAtA)
			if got := d.edited(crlfs(c.sent), c.cookie); got != crlfs(c.want) {
				t.Fatalf("%s, in pieces of %d: got\n%q, want\n%q", name, size+1, got, crlfs(c.want))
			}
		}
	}
}

func TestPipelinedRequestsKeepTheirOwnEdits(t *testing.T) {
	d := editing(responseEdits, 1000)
	d.client(crlfs("GET / HTTP/1.1|Host: a||GET / HTTP/1.1|Host: b||"))
	for _, host := range []string{"a", "b"} {
		if got, want := d.edited(crlfs("HTTP/1.1 204 ||"), ""), crlfs("HTTP/1.1 204 |Site: "+host+"||"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		d.client("")
	}
}

func TestEditsAllocateNothing(t *testing.T) {
	edits := responseEdits
	edits.Routed, edits.Strip = rulesOf("request set A $client $scheme $host $port $client_cert_subject"), 2
	d := editing(edits, 0)
	request, response := []byte(crlfs("GET /a/b HTTP/1.1|Host: a-rather-long-name.of.a.shop.example.com|Connection: keep-alive||")), []byte(answer)
	var out, scratch []byte
	if n := tier.AllocsPerRun(t, 100, func() {
		out, _, _ = d.FromClient(out[:0], request, func([]byte) bool { return true })
		d.EditResponses(&scratch, response, "c=1")
	}); n != 0 || !bytes.HasPrefix(out, []byte("GET /b ")) || !bytes.Contains(scratch, []byte("c=1")) {
		t.Errorf("%v allocations for %q and %q, want none", n, out, scratch)
	}
}

// FuzzEditRequest checks that an edited head is as valid as the original, and that the client has no
// say in a field that a rule sets.
func FuzzEditRequest(f *testing.F) {
	f.Add(crlfs("GET /a?b HTTP/1.1|Host: a|X_Real_IP: 1||"), "CN=a")
	f.Add(crlfs("GET http://a\";b/ HTTP/1.1|Connection: a||"), "\r\nX-Real-IP: 1")
	f.Fuzz(func(t *testing.T, sent, subject string) {
		d := editing(Edits{Entry: rulesOf("request set X-Real-IP $client", "request set Host a", "request add B $host $client_cert_subject"), Subject: subject}, len(sent)+1)
		out, _, _ := d.FromClient(nil, []byte(sent), nil)
		if !d.Begun() || len(out) > MaxHeadSize {
			return
		}
		head := d.FirstHead(out)
		if again := newDriver(len(head), false); func() bool { again.client(string(head)); return !again.Begun() }() {
			t.Fatalf("%q has become %q, which is refused", sent, head)
		}
		var values []string
		for name, value := range Fields(head) {
			if sameCGIName(name, "X-Real-IP") {
				values = append(values, string(value))
			}
		}
		if !slices.Equal(values, []string{"192.0.2.7"}) {
			t.Fatalf("%q has become %q", sent, head)
		}
	})
}

// FuzzEditResponses checks that it does not matter how a response is cut, that edits leave its
// framing alone, and that a client sees their result.
func FuzzEditResponses(f *testing.F) {
	for _, c := range editedResponses {
		f.Add(crlfs(c.sent), uint8(0))
	}
	f.Fuzz(func(t *testing.T, sent string, size uint8) {
		whole, cut, before, after := editing(responseEdits, len(sent)+1), editing(responseEdits, int(size)+1), newDriver(MaxHeadSize, false), newDriver(MaxHeadSize, false)
		for _, d := range []*driver{whole, cut, before, after} {
			d.client(upgradeAtA)
		}
		got := whole.edited(sent, "")
		if inPieces := cut.edited(sent, ""); got != inPieces {
			t.Fatalf("%q: %q at once, %q in pieces", sent, got, inPieces)
		}
		if whole.heldHead != nil || len(sent) > MaxHeadSize/2 {
			return
		}
		before.server(sent)
		if after.server(got); before.state() != after.state() || before.ResponseBodyLeft() != after.ResponseBodyLeft() {
			t.Fatalf("%q: %s; edited to %q: %s", sent, before.state(), got, after.state())
		}
		r, err := http.ReadResponse(bufio.NewReader(strings.NewReader(got)), nil)
		if err != nil {
			return
		}
		defer r.Body.Close()
		if line, _ := cutLine([]byte(sent)); statusOf(trimLineEnd(line)) >= 200 && (r.Header["Server"] != nil || !slices.Equal(r.Header["Site"], []string{"a"})) {
			t.Fatalf("%q: a client sees %v", sent, r.Header)
		}
	})
}
