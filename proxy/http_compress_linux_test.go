package proxy

import (
	"bufio"
	"compress/gzip"
	"fmt"
	"io"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"pen/proxy/internal/deflate"
	"pen/state"
	"pen/test/lib/tier"
)

// numberedPage returns about a megabyte of text that no other number has.
func numberedPage(number int) string {
	var page strings.Builder
	for i := range 30_000 {
		fmt.Fprintf(&page, "<p>Line %d of page %d.</p>\n", i*i, number)
	}
	return page.String()
}

// gunzip asks for gzip, and returns the decoded body, which the test's end closes.
func (s *httpRig) gunzip(method, target string, body io.Reader) io.Reader {
	s.t.Helper()
	r, err := s.send(method, target, body, "Accept-Encoding", "gzip")
	if err != nil {
		s.t.Errorf("%s %s: %v", method, target, err)
		return http.NoBody
	}
	s.t.Cleanup(func() { r.Body.Close() })
	decoded, err := gzip.NewReader(r.Body)
	if err != nil || r.Header.Get("Content-Encoding") != "gzip" {
		s.t.Errorf("%s %s: got %v, %v; want gzip", method, target, r.Header, err)
		return http.NoBody
	}
	return decoded
}

// compressScenarios are the rows of httpScenarios for compress.
var compressScenarios = []httpScenario{
	{name: "compress keeps simultaneous responses apart", heavy: true, run: func(s *httpRig) {
		s.set(state.OptCompress, state.Bool(true))
		pages, size := make(chan string, 3), 0
		for i := range cap(pages) {
			page := numberedPage(i)
			pages <- page
			size += len(page)
		}
		atOnce(cap(pages), func() {
			page := <-pages
			if got := all(s.t, s.gunzip("POST", "/echo", strings.NewReader(page))); got != page {
				s.t.Errorf("got %d bytes, want the %d that were sent", len(got), len(page))
			}
		})
		eventually(s.t, "the counts", func() bool { return s.Stats("").HTTP.Compression.In == uint64(size) })
	}},
	{name: "compress holds nothing back, and outlasts its setting", run: func(s *httpRig) {
		s.set(state.OptCompress, state.Bool(true))
		s.rule("", "response set Content-Type text/plain")
		body := bufio.NewReader(s.gunzip("GET", "/stream", nil))
		first, _ := body.ReadString(':')
		s.want(first, "data:")
		s.set(state.OptCompress, state.Bool(false))
		s.finish()
		s.want(strings.TrimRight(all(s.t, body), "ab"), " 1\n\n")
		s.want(s.header("/stream", "Accept-Encoding", "gzip").Get("Content-Encoding"), "")
	}},
	{name: "a compressed response that is cut off is an error", run: func(s *httpRig) {
		s.set(state.OptCompress, state.Bool(true))
		s.rule("", "response set Content-Type text/plain")
		r, err := s.send("GET", "/cut", nil, "Accept-Encoding", "gzip")
		if err != nil {
			return // a stream's reset may overtake its head
		}
		defer r.Body.Close()
		if _, err := io.ReadAll(r.Body); err == nil || r.Header.Get("Content-Encoding") != "gzip" {
			s.t.Errorf("got %v, %v; want gzip and an error", r.Header, err)
		}
	}},
	{name: "a response that ends an HTTP/1 connection keeps its length", run: func(s *httpRig) {
		if s.protocol.grpc { // its server speaks HTTP/2
			return
		}
		s.set(state.OptCompress, state.Bool(true))
		s.rule("", "response set Content-Type text/plain")
		want := ""
		if s.protocol.http2 {
			want = "gzip"
		}
		s.want(s.header("/raw/closing-page", "Accept-Encoding", "gzip").Get("Content-Encoding"), want)
	}},
	{name: "compress spares event streams", run: func(s *httpRig) {
		s.set(state.OptCompress, state.Bool(true))
		s.finish()
		s.want(strings.TrimRight(s.do("GET", "/stream", nil, "Accept-Encoding", "gzip"), "ab"), "200 "+firstEvent)
	}},
}

// A server sends the beginning of a page to each client, and pauses.
func TestAPausedCompressedResponseHoldsNoMemory(t *testing.T) {
	needNativeSockets(t)
	tier.NotQuick(t, tier.Heavy)
	const clients = 1000
	part := numberedPage(0)[:4000]
	response := []byte("HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: " + strconv.Itoa(2*len(part)) + "\r\n\r\n" + part)
	s := newWeb(t, Options{Loops: 1}, startServer(t, loopback, func(c duplex) {
		for buf := make([]byte, 512); ; {
			if _, err := c.Read(buf); err != nil {
				return
			}
			c.Write(response)
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptConnMax, state.Int(4*clients))
	buf := make([]byte, 2*len(response))
	pause := func(n int) (heap int64) {
		for range n {
			c := s.dial()
			io.WriteString(c, "GET / HTTP/1.1\r\nHost: a\r\nAccept-Encoding: gzip\r\n\r\n")
			if _, err := c.Read(buf); err != nil {
				t.Fatal(err)
			}
		}
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	// The same number of connections has the same share of the loop's tables.
	const each = clients / chunkSize * chunkSize
	before := pause(1)
	plain := pause(each) - before
	s.set(state.OptCompress, state.Bool(true))
	before = pause(1)
	compressed := pause(each) - before
	if got := s.Stats("").HTTP.Compression.In; got < each*uint64(len(part)) {
		t.Fatalf("%d bytes were compressed, want those of %d clients", got, each)
	}
	if more := (compressed - plain) / each; more > 100 {
		t.Errorf("a response takes %d bytes more than without compress, want at most 100", more)
	}
}

// A client that stalls leaves pen with the result of one read, which must fit the buffer for a plain read.
func TestCompressingNeedsNoLargerBuffer(t *testing.T) {
	var l loop
	for _, size := range []int{tightBuffer, bufferSize} {
		l.compressor.Begin(new(deflate.Stream))
		l.compressor.Write(random(size - maxGrowth))
		const framing = len("ffff\r\n\r\n0\r\n\r\n")
		if got := len(l.compressor.End(true)) + framing; got > size {
			t.Errorf("a read for a buffer of %d bytes grows to %d", size, got)
		}
	}
}
