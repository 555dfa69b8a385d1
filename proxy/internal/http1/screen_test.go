package http1

import (
	"slices"
	"strings"
	"testing"
)

// passed returns what the client gets of a server's bytes.
func (d *driver) passed(text string) (got string) {
	var scratch []byte
	for piece := range slices.Chunk([]byte(text), d.size) {
		if b := d.Screen(piece); d.EditsResponse() {
			got += string(d.EditResponses(&scratch, b, ""))
		} else {
			got += string(d.FromServer(b))
		}
		clear(piece) // an engine reads into the same buffer again
	}
	return got
}

func TestOnlyTheResponseIsPassedOnFromASharedConnection(t *testing.T) {
	const (
		get, head, last = "GET / HTTP/1.1||", "HEAD / HTTP/1.1||", "GET / HTTP/1.1|Connection: close||"
		ok, chunked     = "HTTP/1.1 200 OK|Content-Length: 2||", "HTTP/1.1 200 OK|Transfer-Encoding: chunked||2|hi|0||"
		okAndClose      = "HTTP/1.1 200 OK|Connection: close|Content-Length: 2||"
	)
	for name, c := range map[string]struct {
		request, sent, want string
		reusable            bool
	}{
		"a response":              {get, ok + "hi", ok + "hi", true},
		"no reason phrase":        {get, "HTTP/1.1 204||", "HTTP/1.1 204||", true},
		"an earlier body":         {get, "private page\n" + ok + "hi", "", false},
		"a short earlier body":    {get, "x" + ok + "hi", "", false},
		"an empty line":           {get, "|" + ok + "hi", "", false},
		"almost a status line":    {get, "HTTP/1.1 200\rx|" + ok + "hi", "", false},
		"a body for HEAD":         {head, ok + "hi", ok, false},
		"more than the length":    {get, ok + "hi there", ok + "hi", false},
		"more than the chunks":    {get, chunked + "|", chunked, false},
		"a second response":       {get, ok + "hi" + ok + "ho", ok + "hi", false},
		"the last response":       {last, "HTTP/1.1 200 OK|Connection: keep-alive|Keep-Alive: timeout=5|Content-Length: 2||hi", okAndClose + "hi", true},
		"the last one, and more":  {last, ok + "hi" + ok, okAndClose + "hi", false},
		"the last one, after 100": {last, "HTTP/1.1 100 Go||" + ok + "hi", "HTTP/1.1 100 Go||" + okAndClose + "hi", true},
		"the last one, a login":   {last, "HTTP/1.1 401 Who|WWW-Authenticate: NTLM|Content-Length: 0||", "HTTP/1.1 401 Who|Connection: close|WWW-Authenticate: NTLM|Content-Length: 0||", true},
	} {
		for size := 1; size < 100; size++ {
			d := newDriver(size, true)
			d.client(crlfs(c.request))
			d.Inherit()
			if got := d.passed(crlfs(c.sent)); got != crlfs(c.want) || d.Reusable() != c.reusable || d.SentLeftovers() != (c.want == "") || d.Answered() != (c.want != "") {
				t.Fatalf("%s, in pieces of %d: got %q, reusable %t, leftovers %t; want %q, reusable %t", name, size, got, d.Reusable(), d.SentLeftovers(), crlfs(c.want), c.reusable)
			}
		}
	}
}

func TestMayHaveLeftBody(t *testing.T) {
	const post = "POST / HTTP/1.1|Content-Length: 2||"
	for _, c := range []struct {
		request, status string
		want            bool
	}{
		{post + "hi", "200", false},
		{post + "hi", "302", true},
		{post + "hi", "403", true},
		{post + "h", "200", true},
		{post, "100", false},
		{"POST / HTTP/1.1|Transfer-Encoding: chunked||0||", "500", true},
		{"POST / HTTP/1.1|Content-Length: 0||", "403", false},
		{"GET / HTTP/1.1||", "404", false},
	} {
		d := newDriver(100, true)
		d.client(crlfs(c.request))
		if d.passed(crlfs("HTTP/1.1 " + c.status + " X|Content-Length: 0||")); d.MayHaveLeftBody() != c.want {
			t.Errorf("status %s for %q: got %t, want %t", c.status, c.request, !c.want, c.want)
		}
	}
}

// FuzzScreen checks that a client gets a part of what an inherited connection has sent, from a status
// line on, however the bytes are cut.
func FuzzScreen(f *testing.F) {
	f.Add(answer+"more", uint8(0))
	f.Add("left\n"+answer, uint8(3))
	f.Fuzz(func(t *testing.T, sent string, size uint8) {
		var got [2]string
		for i, d := range []*driver{newDriver(len(sent)+1, true), newDriver(int(size)+1, true)} {
			d.client(aGet)
			d.Inherit()
			got[i] = d.passed(sent)
		}
		if got[0] != got[1] || !strings.HasPrefix(sent, got[0]) || got[0] != "" && !strings.HasPrefix(got[0], "HTTP/1.") {
			t.Fatalf("got %q at once, and %q in pieces", got[0], got[1])
		}
	})
}
