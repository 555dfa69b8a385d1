package http2

import (
	"errors"
	"io"
	"strings"
	"testing"

	h2 "golang.org/x/net/http2"

	"pen/test/lib/tier"
)

const (
	getLines  = "GET / HTTP/1.1\r\nHost: a\r\n"
	postLines = "POST / HTTP/1.1\r\nHost: a\r\n"
	chunked   = "Transfer-Encoding: chunked\r\n\r\n"
	ok        = "HTTP/1.1 200 OK\r\n"
)

// large needs CONTINUATION frames, even with Huffman codes.
var large = strings.Repeat("~", 40000)

func parts(all ...string) []string { return all }

func TestRequestsAreReadAsHTTP1(t *testing.T) {
	for name, c := range map[string]struct {
		sent []string
		want string
	}{
		"fields":              {parts(get + "?q|user-agent=x y|x-a=|te=trailers"), "GET /?q HTTP/1.1\r\nHost: a\r\nUser-Agent: x y\r\nX-A: \r\nTe: trailers\r\n\r\n"},
		"cookies":             {parts(get + "|cookie=a=1|x=y|cookie=b=2"), getLines + "X: y\r\nCookie: a=1; b=2\r\n\r\n"},
		"host alone":          {parts(":method=GET|:scheme=http|:path=/|host=a"), getLines + "\r\n"},
		"host as authority":   {parts(get + "|host=a"), getLines + "\r\n"},
		"asterisk":            {parts(":method=OPTIONS|:scheme=http|:path=*"), "OPTIONS * HTTP/1.1\r\nHost: \r\n\r\n"},
		"POST without body":   {parts(post), postLines + "Content-Length: 0\r\n\r\n"},
		"length":              {parts(post+"|content-length=5|content-length=05", "D he", "D ", "D llo"), postLines + "Content-Length: 5\r\n\r\nhello"},
		"no length":           {parts(post, "D hello, ", "D world", "D "), postLines + chunked + "c\r\nhello, world\r\n0\r\n\r\n"},
		"no length, no data":  {parts(get, "D "), getLines + chunked + "0\r\n\r\n"},
		"trailer":             {parts(post, "D hi", "x-sum=1"), postLines + chunked + "2\r\nhi\r\n0\r\nX-Sum: 1\r\n\r\n"},
		"trailer with length": {parts(post+"|content-length=2", "D hi", "x-sum=1"), postLines + "Content-Length: 2\r\n\r\nhi"},
		"large head":          {parts(get + "|x=" + large), getLines + "X: " + large + "\r\n\r\n"},
		"large body":          {parts(post, "D "+large), postLines + chunked + "9c40\r\n" + large + "\r\n0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, piece := range pieceSizes(c.sent...) {
				p := dial(t)
				p.piece = piece
				p.message(c.sent...)
				s := p.conn.NextReady()
				equal(t, read(s, piece), c.want)
				_, err := s.Read(make([]byte, 1))
				equal(t, err, ErrWouldBlock)
				p.respond(s, noContent)
				_, err = s.Read(make([]byte, 1))
				equal(t, err, io.EOF)
				p.expect("HEADERS 1 :status=204; END 1")
			}
		})
	}
}

func TestPaddingAndPriorityAreDropped(t *testing.T) {
	p := dial(t)
	p.must(p.WriteHeaders(h2.HeadersFrameParam{
		StreamID: 1, BlockFragment: []byte("\x83\x87\x84\x01\x01a"), EndHeaders: true, PadLength: 7, Priority: h2.PriorityParam{Weight: 9},
	}))
	for range 200 {
		p.must(p.WriteDataPadded(1, false, []byte("x"), make([]byte, 255)))
	}
	p.expect("")
	equal(t, read(p.conn.NextReady(), whole), postLines+chunked+"c8\r\n"+strings.Repeat("x", 200)+"\r\n")
	equal(t, p.granted[1], 128*256) // the padding needs no reader
}

func TestResponsesAreWrittenAsHTTP1(t *testing.T) {
	const head, hi = "HEADERS 1 :status=200", "; DATA 1 hi; END 1"
	for name, c := range map[string]struct{ request, written, want string }{
		"length":        {get, ok + "Set-Cookie: a\r\nSet-Cookie:  b \r\nContent-Length: 2\r\n\r\nhi, and more", head + "|set-cookie=a|set-cookie=b|content-length=2" + hi},
		"empty":         {get, "HTTP/1.1 404\r\nContent-Length: 0\r\n\r\n", "HEADERS 1 :status=404|content-length=0; END 1"},
		"chunks":        {get, ok + "Content-Length: 9\r\n" + chunked + "1;x\r\nh\r\n1\r\ni\r\n0\r\n\r\n", head + hi},
		"trailer":       {get, ok + chunked + "2\r\nhi\r\n0\r\nX-Sum: 1\r\n\r\n", head + "; DATA 1 hi; HEADERS 1 x-sum=1; END 1"},
		"empty trailer": {get, ok + chunked + "2\r\nhi\r\n0\r\nConnection: close\r\n\r\n", head + hi},
		"until close":   {get, "HTTP/1.0 200 OK\r\n\r\nhi", head + hi},
		"hop by hop":    {get, ok + "Connection: close, X-A\r\nx-a: 1\r\nKeep-Alive: 1\r\nUpgrade: h2\r\nProxy-Connection: x\r\nTE: gzip\r\nX-B: 2\r\n\r\nhi", head + "|x-b=2" + hi},
		"sloppy":        {get, "\r\nHTTP/1.1 200 OK\nA : 1\n\t2\nb c: 3\n:status: 500\n\nhi", head + "|a=1 \t2" + hi},
		"interim":       {get, "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 \r\nLink: x\r\n\r\n" + endless + "hi", "HEADERS 1 :status=100; HEADERS 1 :status=103|link=x; " + head + hi},
		"HEAD":          {":method=HEAD|:scheme=http|:path=/", ok + "Content-Length: 7\r\n\r\n", head + "|content-length=7; END 1"},
		"204":           {get, "HTTP/1.1 204 \r\nContent-Length: 0\r\n\r\n", "HEADERS 1 :status=204; END 1"},
		"304":           {get, "HTTP/1.1 304 \r\n" + chunked, "HEADERS 1 :status=304; END 1"},
		"trailers-only": {grpc, ok + "Grpc-Status: 5\r\nContent-Length: 0\r\n\r\n", head + "|grpc-status=5; END 1"},
		"large":         {get, ok + "X: " + large + "\r\n\r\nhi", head + "|x=" + large + hi},
		"cut in head":   {get, ok, "RST 1 INTERNAL_ERROR"},
		"cut in body":   {get, ok + "Content-Length: 3\r\n\r\nhi", head + "|content-length=3; DATA 1 hi; RST 1 INTERNAL_ERROR"},
		"cut in chunks": {get, ok + chunked + "2\r\nhi\r\n", head + "; DATA 1 hi; RST 1 INTERNAL_ERROR"},
	} {
		t.Run(name, func(t *testing.T) {
			for _, piece := range pieceSizes(c.written) {
				p := dial(t, h2.Setting{ID: h2.SettingHeaderTableSize})
				s := p.open(1, true, c.request)
				_, err := write(s, c.written, piece)
				p.must(err)
				s.CloseWrite()
				p.expect(c.want)
				equal(t, p.conn.Idle(), true)
			}
		})
	}
}

func TestBadResponseIsReplacedOrReset(t *testing.T) {
	p := dial(t)
	s := p.open(1, true, get)
	if _, err := write(s, ok+"Content-Length: x\r\n\r\n", 3); err == nil || !s.CanRespond() {
		t.Fatalf("got %v, CanRespond %v", err, s.CanRespond())
	}
	if _, err := write(s, "HTTP/1.1 502 \r\n"+chunked+"x\r\n", 3); err == nil || s.CanRespond() {
		t.Fatalf("got %v, CanRespond %v", err, s.CanRespond())
	}
	p.expect("HEADERS 1 :status=502; RST 1 INTERNAL_ERROR")
}

func TestMalformedRequestsAreReset(t *testing.T) {
	const bare = ":method=GET|:scheme=https"
	all := [][]string{
		{post + "|content-length=1"},
		{post + "|content-length=1", "D ab"},
		{post + "|content-length=3", "D ab"},
		{post + "|content-length=3", "D ab", "x=y"},
		{post + "|content-length=0", "D GET / HTTP/1.1\r\n\r\n"},
		{post + "|content-length=1|content-length=2", "D ab"},
		{post, "x=y", "D ab"},
		{bare},
		{bare + "|:path="},
		{bare + "|:path=*"},
		{bare + "|:path=http://b/"},
		{bare + "|:path=/ HTTP/1.1"},
		{bare + "|:path=/\r\nX:y"},
		{bare + "|:path=/|:authority=a\r\nX:y"},
		{bare + "|x=y|:path=/"},
		{":method=GET /x|:scheme=https|:path=/"},
		{":method=GET|:path=/"},
		{":scheme=https|:path=/"},
	}
	for _, field := range []string{
		"content-length=+0", "content-length=0, 0", "content-length=", "content-length=18446744073709551616",
		"transfer-encoding=chunked", "connection=close", "upgrade=websocket", "keep-alive=1", "proxy-connection=x", "te=gzip",
		"x=a\r\nb: c", "x=a\nb", "x=a\rb", "x=\x00", "cookie=a\r\nb: c", "host=a\r\nb: c",
		"X=y", "x y=z", "x:y=z", "x\r\ny=z", "=y", "transfer-encoding =chunked", ":path=/b", ":status=200", ":protocol=websocket",
	} {
		all = append(all, parts(get+"|"+field), parts(post, "D a", field))
	}
	for _, sent := range append(all, parts(post, "D a", "content-length=1")) {
		p := dial(t)
		p.message(sent...)
		got := p.frames()
		if s := p.conn.NextReady(); s != nil || strings.Join(got, "; ") != "RST 1 PROTOCOL_ERROR" || p.faults[0] != FaultMalformed {
			t.Fatalf("%q: got %q, and a stream: %v", sent, got, s != nil)
		}
		equal(t, read(p.open(3, true, get), whole), getLines+"\r\n")
	}
}

func TestConnectIsRefused(t *testing.T) {
	p := dial(t)
	p.headers(1, false, ":method=CONNECT|:authority=a:443")
	p.expect("HEADERS 1 :status=501; END 1; RST 1 NO_ERROR")
	equal(t, p.faults[0], FaultTunnel)
}

func TestClientSendsRequests(t *testing.T) {
	const head = "HEADERS 1 :scheme=https|:method=POST|:path=/|:authority=a"
	for _, c := range []struct{ written, want string }{
		{postLines + "Te: trailers\r\nContent-Length: 0\r\n\r\n", head + "|te=trailers; END 1"},
		{postLines + "Content-Length: 2\r\n\r\nhi", head + "|content-length=2; DATA 1 hi; END 1"},
		{postLines + chunked + "2\r\nhi\r\n0\r\n\r\n", head + "; DATA 1 hi; END 1"},
		{postLines + chunked + "0\r\nX: y\r\n\r\n", head + "; HEADERS 1 x=y; END 1"},
		{postLines + "X: " + large + "\r\n\r\n", head + "|x=" + large + "; END 1"},
	} {
		for _, piece := range pieceSizes(c.written) {
			p, client := serve(t)
			_, err := write(client, c.written, piece)
			p.must(err)
			p.expect(c.want)
		}
	}
}

func TestClientReadsResponses(t *testing.T) {
	const head = "HTTP/1.1 200 \r\n"
	for name, c := range map[string]struct {
		method string
		sent   []string
		want   string // empty: it is malformed
	}{
		"call":           {"POST", parts(":status=200", "D hi", "grpc-status=0"), head + chunked + "2\r\nhi\r\n0\r\nGrpc-Status: 0\r\n\r\n"},
		"trailers-only":  {"POST", parts(":status=200|grpc-status=5"), head + "Grpc-Status: 5\r\nContent-Length: 0\r\n\r\n"},
		"interim":        {"POST", parts(":status=100", ":status=200|content-length=2", "D hi"), "HTTP/1.1 100 \r\n\r\n" + head + chunked + "2\r\nhi\r\n0\r\n\r\n"},
		"HEAD":           {"HEAD", parts(":status=200|content-length=7"), head + "Content-Length: 7\r\n\r\n"},
		"204":            {"POST", parts(":status=204", "D "), "HTTP/1.1 204 \r\n\r\n"},
		"large":          {"POST", parts(":status=304|x=" + large), "HTTP/1.1 304 \r\nX: " + large + "\r\n\r\n"},
		"body after 204": {"POST", parts(":status=204", "D x"), ""},
		"no body":        {"POST", parts(":status=200|content-length=7"), ""},
		"short body":     {"POST", parts(":status=200|content-length=7", "D x"), ""},
		"no head":        {"POST", parts("D x"), ""},
		"only interim":   {"POST", parts(":status=100"), ""},
		"101":            {"POST", parts(":status=101", "D x"), ""},
		"bad status":     {"POST", parts(":status=0200"), ""},
		"request field":  {"POST", parts(":status=200|:path=/"), ""},
		"line break":     {"POST", parts(":status=200|x=a\r\n\r\n"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			for _, piece := range pieceSizes(c.sent...) {
				p, client := serve(t)
				_, err := write(client, c.method+" / HTTP/1.1\r\nHost: a\r\n\r\n", whole)
				p.must(err)
				p.piece = piece
				p.message(c.sent...)
				equal(t, client.Reusable(), false)
				equal(t, read(client, piece), c.want)
				_, reset := client.ResetCode()
				equal(t, reset, c.want == "")
				equal(t, client.Reusable(), c.want != "")
			}
		})
	}
}

func TestClientAtTheEndOfACall(t *testing.T) {
	const answer = "HTTP/1.1 204 \r\n\r\n"
	for name, c := range map[string]struct {
		then     func(*peer)
		want     string
		code     Code
		reusable bool
	}{
		"early response": {func(p *peer) { p.message(":status=204"); p.must(p.WriteRSTStream(1, h2.ErrCodeNo)) }, answer, 0, true},
		"and a close":    {func(p *peer) { p.message(":status=204"); p.conn.Abort() }, answer, 0, false},
		"reset":          {func(p *peer) { p.must(p.WriteRSTStream(1, h2.ErrCodeCancel)) }, "", codeCancel, false},
		"GOAWAY before":  {func(p *peer) { p.must(p.WriteGoAway(0, h2.ErrCodeNo, nil)) }, "", codeRefused, false},
		"GOAWAY after":   {func(p *peer) { p.must(p.WriteGoAway(1, h2.ErrCodeNo, nil)); p.message(":status=204") }, answer, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			p, client := serve(t)
			_, err := write(client, postLines+chunked, whole)
			p.must(err)
			c.then(p)
			p.frames()
			equal(t, read(client, whole), c.want)
			code, _ := client.ResetCode()
			equal(t, code, c.code)
			equal(t, client.Reusable(), c.reusable)
			client.Next()
			if _, err = write(client, getLines+"\r\n", whole); c.reusable {
				p.expect("HEADERS 3 :scheme=https|:method=GET|:path=/|:authority=a; END 3")
			} else if !errors.Is(err, ErrReset) {
				t.Errorf("the next request got %v", err)
			}
		})
	}
}

func TestClientDoesNotResetAnUnusedStream(t *testing.T) {
	p, client := serve(t)
	client.Next()
	p.expect("")
}

// BenchmarkRequest is one small request and its response. As from a browser, the fields come from
// the dynamic table.
func BenchmarkRequest(b *testing.B) {
	exchange := repeatedRequest(b)
	b.ReportAllocs()
	for b.Loop() {
		exchange()
	}
}

func TestRequestAllocatesNothing(t *testing.T) {
	if n := tier.AllocsPerRun(t, 100, repeatedRequest(t)); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func repeatedRequest(t testing.TB) func() {
	const fields = get + "index.html|user-agent=Mozilla/5.0 (X11; Linux x86_64)|accept=*/*|accept-encoding=gzip, br|cookie=a=1|cookie=b=2"
	response := []byte(ok + "Server: nginx\r\nDate: Sat, 26 Dec 2026 12:00:00 GMT\r\nContent-Type: text/html\r\nContent-Length: 512\r\nConnection: keep-alive\r\n\r\n" + large[:512])
	p := dial(t)
	p.open(1, true, fields).Close()
	p.headers(3, true, fields)
	c, request, id, buf := p.conn, p.to.Bytes(), uint32(1), make([]byte, 1<<10)
	return func() {
		id += 2
		appendFrameHeader(request[:0], payloadSize(request), frameHeaders, flagEndHeaders|flagEndStream, id)
		c.Receive(request, p.now)
		s := c.NextReady()
		_, err := s.Read(buf)
		p.must(err)
		_, err = s.Write(response)
		p.must(err)
		s.Close()
		c.NextReady()
		c.window = defaultWindow
		c.Sent(len(c.Output()) - 1) // keeps the buffer: under the race detector a sync.Pool drops some
	}
}
