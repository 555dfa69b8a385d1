package http1

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"pen/proxy/internal/deflate"
	"pen/state"
	"pen/test/lib/tier"
)

const (
	wantsGzip = "GET / HTTP/1.1|Accept-Encoding: gzip|"
	htmlOK    = "HTTP/1.1 200 OK|Content-Type: text/html|"
	inChunks  = htmlOK + "Transfer-Encoding: chunked||"
)

var page = strings.Repeat("<p>a paragraph</p>", 100)

// withPage completes the lines of a head with page as the body.
func withPage(lines string) string {
	return fmt.Sprintf("%sContent-Length: %d||%s", lines, len(page), page)
}

// compressing returns an Exchange with compression that has forwarded a request with these lines.
func compressing(c *deflate.Compressor, e Edits, secure bool, lines string) *driver {
	e.Compress = true
	d := &driver{size: MaxHeadSize}
	d.Init(Rewriter{Mode: state.ForwardedOff, Secure: secure, Router: sameEdits(e)})
	d.UseCompressor(c)
	d.client(crlfs(lines + "|"))
	return d
}

// readGzip returns what a client that knows gzip reads of a response, up to an error.
func readGzip(wire string) (*http.Response, string, error) {
	r, err := http.ReadResponse(bufio.NewReader(strings.NewReader(wire)), nil)
	if err != nil {
		return nil, "", err
	}
	defer r.Body.Close()
	var body io.Reader = r.Body
	if r.Header.Get("Content-Encoding") == "gzip" {
		if body, err = gzip.NewReader(r.Body); err != nil {
			return r, "", err
		}
	}
	text, err := io.ReadAll(body)
	return r, string(text), err
}

// treatment says what compression has done to the response that was sent.
func treatment(sent, got string) string {
	if got == sent {
		return "untouched"
	}
	if strings.Replace(got, "Vary: Accept-Encoding\r\n", "", 1) == sent {
		return "varies"
	}
	r, body, err := readGzip(got) //nolint:bodyclose // readGzip closes it
	if err == nil && body == page && r.Header.Get("Content-Encoding") == "gzip" && !strings.Contains(got, contentLength) &&
		strings.Count(got, "Accept-Encoding") == 1 && len(got) < len(page)/2 {
		return "gzip"
	}
	return got
}

func TestWhichRequestsGetGzip(t *testing.T) {
	const get, crossSite = "GET / HTTP/1.1|", wantsGzip + "Sec-Fetch-Site: cross-site|"
	var c deflate.Compressor
	for lines, want := range map[string]string{
		wantsGzip: "gzip",
		get:       "varies",
		get + "Accept-Encoding: br, GZIP ; Q=0.5|":             "gzip",
		get + "Accept-Encoding: br|Accept-Encoding: *|":        "gzip",
		get + "Accept-Encoding: gzip;q=0.000, *|":              "varies",
		get + "Accept-Encoding: *;q=0|":                        "varies",
		get + "Accept-Encoding: gzip, *;q=0|":                  "gzip",
		get + "Accept-Encoding: notgzip, identity|":            "varies",
		"GET / HTTP/1.0|Accept-Encoding: gzip|":                "varies",
		"CONNECT a:1 HTTP/1.1|Accept-Encoding: gzip|":          "varies",
		wantsGzip + "Cache-Control: a, no-transform|":          "varies",
		wantsGzip + "Cookie: a=b|":                             "varies",
		wantsGzip + "Cookie: a=b|Sec-Fetch-Site: same-site|":   "varies",
		wantsGzip + "Cookie: a=b|Sec-Fetch-Site: same-origin|": "gzip",
		wantsGzip + "Cookie: a=b|Sec-Fetch-Site: none|":        "gzip",
		crossSite:                                          "gzip",
		crossSite + "Cookie: a=b|":                         "varies",
		crossSite + "Authorization: Basic eDp5|":           "varies",
		crossSite + "Authorization: Bearer x|":             "gzip",
		crossSite + "Cookie: a=b|Authorization: Bearer x|": "varies",
	} {
		sent := crlfs(withPage(htmlOK))
		if got := treatment(sent, compressing(&c, Edits{}, true, lines).edited(sent, "")); got != want {
			t.Errorf("%s: got %q, want %q", lines, got, want)
		}
	}
}

func TestWhichResponsesAreCompressed(t *testing.T) {
	const typed = "HTTP/1.1 200 OK|Content-Type: "
	chunks := fmt.Sprintf("%x|%s|0||", len(page), page)
	var c deflate.Compressor
	for sent, want := range map[string]string{
		withPage(typed + "TEXT/CSS ; charset=utf-8|"):                               "gzip",
		withPage(typed + "application/json|"):                                       "gzip",
		withPage(typed + "application/ld+json|"):                                    "gzip",
		withPage(typed + "image/svg+xml|"):                                          "gzip",
		withPage(typed + "image/png|"):                                              "untouched",
		withPage(typed + "text/event-stream|"):                                      "untouched",
		withPage(typed + "application/grpc-web+json|"):                              "untouched",
		withPage(typed + "application/connect+json|"):                               "untouched",
		withPage("HTTP/1.1 200 OK|"):                                                "untouched",
		withPage(htmlOK + "Content-Encoding: br|"):                                  "untouched",
		withPage(htmlOK + "Content-Encoding: br|Cache-Control: public|"):            "untouched",
		withPage(htmlOK + "ETag: x|"):                                               "untouched",
		withPage(htmlOK + `ETag: "|`):                                               "untouched",
		withPage(htmlOK + "Content-Digest: x|"):                                     "untouched",
		withPage(htmlOK + "Cache-Control: no-transform|"):                           "untouched",
		withPage(htmlOK + "A: b,| c|"):                                              "untouched",
		withPage(htmlOK + "Vary: a, Accept-Encoding|"):                              "gzip",
		withPage("HTTP/1.1 206 |Content-Type: text/html|"):                          "untouched",
		withPage("HTTP/1.1 404 |Content-Type: text/html|"):                          "untouched",
		withPage("HTTP/1.0 200 |Content-Type: text/html|"):                          "varies",
		htmlOK + "Content-Length: 1023||" + page[:1023]:                             "untouched",
		withPage(htmlOK + "Connection: Upgrade, close|"):                            "varies",
		withPage(htmlOK + "Connection: keep-alive|"):                                "gzip",
		htmlOK + "Connection: close|Transfer-Encoding: chunked||" + chunks:          "gzip",
		htmlOK + "|" + page:                                                         "varies",
		inChunks + chunks:                                                           "gzip",
		htmlOK + "Trailer: A|Transfer-Encoding: chunked||" + chunks:                 "untouched",
		htmlOK + "Content-Encoding: br|Transfer-Encoding: chunked||" + chunks:       "untouched",
		htmlOK + "Transfer-Encoding: chunked|Transfer-Encoding: chunked||" + chunks: "untouched",
		htmlOK + "Transfer-Encoding: gzip, chunked||" + chunks:                      "untouched",
		htmlOK + "Content-Length: 2000|Transfer-Encoding: chunked||" + chunks:       "untouched",
	} {
		sent = crlfs(sent)
		if got := treatment(sent, compressing(&c, Edits{}, false, wantsGzip).edited(sent, "")); got != want {
			t.Errorf("%.100q: got %.200q, want %q", sent, got, want)
		}
	}
}

func TestCompressionJudgesTheClientsRequestAndTheEditedResponse(t *testing.T) {
	const cookie, public = wantsGzip + "Cookie: a=b|", htmlOK + "Cache-Control: public|"
	var c deflate.Compressor
	for name, row := range map[string]struct {
		edits             Edits
		plain             bool
		request, response string
		want              bool
	}{
		"a cookie without TLS":        {plain: true, request: cookie, want: true},
		"TLS that has ended in front": {plain: true, request: cookie + "Sec-Fetch-Site: cross-site|"},
		"a sibling's prefetch":        {request: cookie + "Sec-Purpose: prefetch|Sec-Fetch-Site: none|"},
		"the site's own prefetch":     {request: cookie + "Sec-Purpose: prefetch|Sec-Fetch-Site: same-origin|", want: true},
		"a cookie and a public page":  {request: cookie, response: public, want: true},
		"which pen makes private":     {edits: Edits{Private: true}, request: cookie, response: public},
		"which a rule makes public":   {edits: Edits{Entry: rulesOf("response add Cache-Control public")}, request: cookie, want: true},
		"a client certificate":        {edits: Edits{Certificate: new(x509.Certificate)}, request: wantsGzip},
		"a rule removes the cookie":   {edits: Edits{Entry: rulesOf("request remove Cookie")}, request: cookie},
		"a rule vouches for the site": {edits: Edits{Entry: rulesOf("request set Sec-Fetch-Site none")}, request: cookie},
		"a rule adds a password":      {edits: Edits{Entry: rulesOf("request set Authorization Basic eDp5")}, request: wantsGzip, want: true},
		"a rule hides the offer":      {edits: Edits{Entry: rulesOf("request remove Accept-Encoding")}, request: wantsGzip, want: true},
		"a rule invents an offer":     {edits: Edits{Entry: rulesOf("request set Accept-Encoding gzip")}, request: "GET / HTTP/1.1|"},
		"a rule adds no-transform":    {edits: Edits{Routed: rulesOf("response add Cache-Control no-transform")}, request: wantsGzip},
	} {
		got := compressing(&c, row.edits, !row.plain, row.request).edited(crlfs(withPage(cmp.Or(row.response, htmlOK))), "")
		if _, body, err := readGzip(got); err != nil || body != page || strings.Contains(got, "gzip") != row.want { //nolint:bodyclose // readGzip closes it
			t.Errorf("%s: got %.200q, %v; want gzip: %t", name, got, err, row.want)
		}
	}
}

// trustingRouter takes every peer for a trusted proxy.
type trustingRouter struct{ sameEdits }

func (trustingRouter) Identify(netip.Addr, []byte) (netip.Addr, bool) { return netip.Addr{}, true }

func TestATrustedProxysSchemeDecidesAboutBREACH(t *testing.T) {
	sent := crlfs(withPage(htmlOK))
	for scheme, want := range map[string]string{"https": "varies", "http": "gzip"} {
		d := &driver{size: MaxHeadSize}
		d.Init(Rewriter{Secure: scheme == "http", Router: trustingRouter{sameEdits{Compress: true}}})
		d.UseCompressor(new(deflate.Compressor))
		d.client(crlfs(wantsGzip + "Cookie: a=b|X-Forwarded-Proto: " + scheme + "||"))
		if got := treatment(sent, d.edited(sent, "")); got != want {
			t.Errorf("%s: got %q, want %q", scheme, got, want)
		}
	}
}

func TestALoginOfTheConnectionCountsAsCredentials(t *testing.T) {
	d := compressing(new(deflate.Compressor), Edits{}, true, wantsGzip+"Authorization: NTLM abc|")
	d.edited(crlfs("HTTP/1.1 204 ||"), "")
	d.client(crlfs(wantsGzip + "|"))
	sent := crlfs(withPage(htmlOK))
	if got := treatment(sent, d.edited(sent, "")); got != "varies" {
		t.Errorf("got %q, want the plain page", got)
	}
}

func TestEntityTagsOfCompressedResponses(t *testing.T) {
	var c deflate.Compressor
	for tag, want := range map[string]string{`"x"`: `W/"x-gzip"`, `W/"x"`: `W/"x"`, `""`: `W/"-gzip"`} {
		got := compressing(&c, Edits{}, false, wantsGzip).edited(crlfs(withPage(htmlOK+"ETag: "+tag+"|Accept-Ranges: bytes|")), "")
		r, _, err := readGzip(got) //nolint:bodyclose // readGzip closes it
		if err != nil || r.Header.Get("ETag") != want || r.Header["Accept-Ranges"] != nil {
			t.Errorf("%s: got %.200q, %v; want the tag %s, and no ranges", tag, got, err, want)
		}
	}
	const put = "PUT / HTTP/1.1|"
	for sent, want := range map[string]string{
		wantsGzip + `If-None-Match: W/"a", W/"x-gzip", "b-gzip"|`: `If-None-Match: W/"a", "x", "b-gzip"|`,
		`GET / HTTP/1.1|If-None-Match: W/"x-gzip"|`:               `If-None-Match: W/"x-gzip"|`,
		wantsGzip + `Range: bytes=9-|If-Range: W/"x-gzip"|`:       `If-Range: W/"x-gzip"|`,
		wantsGzip + `Range: bytes=9-|If-Match: W/"x-gzip"|`:       `If-Match: W/"x-gzip"|`,
		put + `If-Match: W/"x-gzip"|`:                             `If-Match: "x"|`,
		put + `If-None-Match: W/"x-gzip"|`:                        `If-None-Match: "x"|`,
		put + `If: (<urn:a> [W/"x-gzip"])|`:                       `If: (<urn:a> ["x"])|`,
		put + `If-Match: W/"x-gzip", W/"y|`:                       `If-Match: "x", W/"y|`,
	} {
		if got := compressing(&c, Edits{}, false, sent).out; !bytes.Contains(got, []byte(crlfs(want))) {
			t.Errorf("%s: the server gets %q, want %s", sent, got, want)
		}
	}
}

func TestResponsesWithoutABodyUnderCompression(t *testing.T) {
	const notModified = `HTTP/1.1 304 |ETag: "x"|`
	for _, row := range []struct{ request, sent, want string }{
		{wantsGzip + `If-None-Match: W/"x-gzip"|`, notModified + "Accept-Ranges: bytes||", `HTTP/1.1 304 |ETag: W/"x-gzip"|Vary: Accept-Encoding||`},
		{wantsGzip + `If-None-Match: "x"|`, notModified + "|", notModified + "|"},
		{wantsGzip + `If-None-Match: "x"|`, notModified + "Vary: A||", notModified + "Vary: A|Vary: Accept-Encoding||"},
		{wantsGzip + `If-None-Match: "x"|`, notModified + "Vary: *||", notModified + "Vary: *||"},
		{"HEAD / HTTP/1.1|Accept-Encoding: gzip|", htmlOK + "Content-Length: 1024||", htmlOK + "Content-Length: 1024|Vary: Accept-Encoding||"},
	} {
		if got := compressing(nil, Edits{}, false, row.request).edited(crlfs(row.sent), ""); got != crlfs(row.want) {
			t.Errorf("%s: got %q, want %q", row.request, got, crlfs(row.want))
		}
	}
}

func TestTheEndOfACompressedBody(t *testing.T) {
	var c deflate.Compressor
	for _, row := range []struct{ sent, body, trailer, failure string }{
		{sent: "0||"},
		{sent: "2;a|ab|1\nc\n0|A: b||", body: "abc", trailer: "b"},
		{sent: "2|ab|", body: "ab", failure: "unexpected EOF"},
		{sent: "2|ab|zz|c|0||", body: "ab", failure: "invalid byte in chunk length"},
		{sent: "2|abc|0||", body: "ab", failure: "invalid byte in chunk length"},
	} {
		for _, size := range []int{1, 1000} {
			d := compressing(&c, Edits{}, false, wantsGzip)
			d.size = size
			r, body, err := readGzip(d.edited(crlfs(inChunks+row.sent), "")) //nolint:bodyclose // readGzip closes it
			if fmt.Sprint(err) != cmp.Or(row.failure, "<nil>") || body != row.body || r.Trailer.Get("A") != row.trailer || d.Compresses() != (row.failure == "unexpected EOF") {
				t.Errorf("in pieces of %d: got %q, %v, %v; want %+v", size, body, r.Trailer, err, row)
			}
		}
	}
}

// sizeObserver notes the size of a response's body when it ends.
type sizeObserver struct {
	unobserved
	x    *Exchange
	size int64
}

func (o *sizeObserver) ResponseEnded() { o.size = o.x.ResponseBodyBytes() }

func TestTheObserverSeesTheCompressedSize(t *testing.T) {
	var c deflate.Compressor
	for _, sent := range []string{withPage(htmlOK), inChunks + "2|ab|3|cde|0||"} {
		d := compressing(&c, Edits{}, false, wantsGzip)
		o := &sizeObserver{x: &d.Exchange}
		d.Observe(o)
		d.size = 40
		d.edited(crlfs(sent), "")
		if want := c.TakeCounts().Out; o.size != int64(want) {
			t.Errorf("got %d bytes, want %d", o.size, want)
		}
	}
}

func TestCompressionAllocatesNothing(t *testing.T) {
	d := compressing(new(deflate.Compressor), Edits{}, false, wantsGzip)
	request, response := []byte(crlfs(wantsGzip+`If-None-Match: W/"x-gzip"||`)), []byte(crlfs(withPage(htmlOK+`ETag: "y"|`)))
	var out, scratch []byte
	if n := tier.AllocsPerRun(t, 100, func() {
		d.EditResponses(&scratch, response, "")
		out, _, _ = d.FromClient(out[:0], request, func([]byte) bool { return true })
	}); n != 0 || treatment(string(response), string(scratch)) != "gzip" {
		t.Errorf("%v allocations for %q, want none", n, scratch)
	}
}

// transfer is one of several responses that share a compressor.
type transfer struct {
	*driver
	body    string
	unsent  []byte // what the server has yet to send
	offsets []int  // for each unsent byte, how much of the body precedes it
	got     []byte
}

// newTransfer frames body with a length or in chunks, as r chooses.
func newTransfer(c *deflate.Compressor, r *rand.Rand, body string) *transfer {
	v := &transfer{driver: compressing(c, Edits{}, false, wantsGzip), body: body}
	at := 0
	frame := func(text string) {
		v.unsent = append(v.unsent, crlfs(text)...)
		v.offsets = append(v.offsets, slices.Repeat([]int{at}, len(crlfs(text)))...)
	}
	data := func(size int) {
		for range size {
			v.unsent = append(v.unsent, body[at])
			v.offsets = append(v.offsets, at)
			at++
		}
	}
	if r.IntN(2) == 0 && len(body) >= minCompressed {
		frame(fmt.Sprintf("%sContent-Length: %d||", htmlOK, len(body)))
		data(len(body))
		return v
	}
	for frame(inChunks); at < len(body); frame("|") {
		size := min(randomSize(r), len(body)-at)
		frame(fmt.Sprintf("%x|", size))
		data(size)
	}
	frame("0||")
	return v
}

func randomSize(r *rand.Rand) int { return 1 + r.IntN(1<<r.IntN(18)) }

// interleave passes the bodies through one compressor, in reads whose order and sizes depend only on the
// seed and the bodies' lengths. It returns what the client of the first body gets.
func interleave(t *testing.T, seed uint64, bodies ...string) []byte {
	r := rand.New(rand.NewPCG(seed, 0))
	var c deflate.Compressor
	var open []*transfer
	for _, body := range bodies {
		open = append(open, newTransfer(&c, r, body))
	}
	first := open[0]
	var scratch []byte
	for len(open) > 0 {
		i := r.IntN(len(open))
		v := open[i]
		n := min(randomSize(r), len(v.unsent))
		v.got = append(v.got, v.EditResponses(&scratch, v.unsent[:n], "")...)
		clear(scratch)
		v.unsent, v.offsets = v.unsent[n:], v.offsets[n:]
		_, body, err := readGzip(string(v.got)) //nolint:bodyclose // readGzip closes it
		switch {
		case len(v.unsent) == 0:
			if err != nil || body != v.body || !v.ServerIdle() {
				t.Fatalf("got %d bytes, %v; want the %d that were sent", len(body), err, len(v.body))
			}
			open = slices.Delete(open, i, i+1)
		case body != v.body[:v.offsets[0]]:
			t.Fatalf("the client can read %d bytes, want the %d that the server has sent so far", len(body), v.offsets[0])
		case err == nil:
			t.Fatalf("a response that lacks %d bytes looks whole", len(v.unsent))
		}
	}
	return first.got
}

// FuzzCompressInterleaved checks responses that share a compressor against compress/gzip. After each read
// the client can decode all that the server has sent, and sees that the rest is missing. And a client gets
// the very same bytes whatever the other responses contain.
func FuzzCompressInterleaved(f *testing.F) {
	for seed := range uint64(12) {
		f.Add(seed, "<input name=token value=8f41c0de77a2b953>", "0123456789", uint16(1)<<seed)
	}
	f.Add(uint64(0), "", "", uint16(0))
	f.Fuzz(func(t *testing.T, seed uint64, text, other string, times uint16) {
		var lines strings.Builder
		for i := 0; i < int(times) && lines.Len() < 100_000; i++ {
			fmt.Fprint(&lines, text, i*i)
		}
		body := lines.String()
		unlike := strings.Repeat(other+"-", len(body)/(len(other)+1)+1)[:len(body)]
		synctest.Test(t, func(t *testing.T) { // where compressing takes no time, so nothing is stored
			besideCopies := interleave(t, seed, body, body, body)
			if besideOthers := interleave(t, seed, body, unlike, unlike); !bytes.Equal(besideCopies, besideOthers) {
				t.Fatalf("got %d bytes beside copies of the body, and %d different ones beside other bodies", len(besideCopies), len(besideOthers))
			}
		})
	})
}

// FuzzCompressAnyResponse checks that compression keeps the meaning of whatever a server sends: a client
// reads the same body, and a failure stays one.
func FuzzCompressAnyResponse(f *testing.F) {
	f.Add(crlfs(`If-None-Match: W/"x-gzip"|`), crlfs(`HTTP/1.1 304 |ETag: "x"||`), uint8(0))
	f.Add("", crlfs(inChunks+"2|ab|0|A: b||"), uint8(3))
	f.Add("", crlfs("HTTP/1.1 103 ||"+withPage(htmlOK+`ETag: "x"|`)), uint8(200))
	var c deflate.Compressor
	f.Fuzz(func(t *testing.T, fields, sent string, size uint8) {
		d, before, after := compressing(&c, Edits{}, false, wantsGzip+fields), newDriver(MaxHeadSize, false), newDriver(MaxHeadSize, false)
		if len(d.queue.pending) != 1 || len(sent) > MaxHeadSize/2 {
			return
		}
		d.size = int(size) + 1
		got := d.edited(sent, "")
		before.client(crlfs(wantsGzip + "|"))
		after.client(crlfs(wantsGzip + "|"))
		before.server(sent)
		after.server(got)
		if before.ServerIdle() != after.ServerIdle() && d.heldHead == nil {
			t.Fatalf("%q: %s; compressed to %q: %s", sent, before.state(), got, after.state())
		}
		if _, want, err := readGzip(sent); err == nil && before.ServerIdle() { //nolint:bodyclose // readGzip closes it
			if _, body, err := readGzip(got); err != nil || body != want { //nolint:bodyclose // readGzip closes it
				t.Fatalf("%q: the client reads %q, %v; want %q", sent, body, err, want)
			}
		}
	})
}
