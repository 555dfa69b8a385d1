package http1

import (
	"strings"
	"testing"
)

const anOptions = "OPTIONS / HTTP/1.1\r\n\r\n"

const (
	emptyOK      = "HTTP/1.1 200 OK|Content-Length: 0||"
	emptyRefusal = "HTTP/1.1 502 Bad Gateway|Content-Length: 0||"
)

var withheldResponses = map[string]struct{ sent, want, state string }{
	"no content":    {"HTTP/1.1 204 No Content|A: b||", "HTTP/1.1 204 No Content|A: b||", "Relay 1 reusable"},
	"an empty body": {emptyOK, emptyOK, "Relay 1 reusable"},
	"a length":      {"HTTP/1.1 200 OK|A: b|content-length : 6|C: d||SECRET", "HTTP/1.1 200 OK|Content-Length: 0|A: b|C: d||", "Release 1"},
	"a late body":   {"HTTP/1.1 200 OK|Content-Length: 9999999||", emptyOK, "Release 1"},
	"chunks":        {"HTTP/1.1 200 OK|Transfer-Encoding: chunked||6|SECRET|0|A: SECRET||", emptyOK, "Release 1"},
	"no framing":    {"HTTP/1.1 200 OK||SECRET", emptyOK, "Release 1"},
	"two lengths":   {"HTTP/1.1 200 OK|Content-Length: 6|Content-Length: 0||", emptyOK, "Release 1"},
	"a folded one":  {"HTTP/1.1 200 OK|Content-Length: 0| 6||SECRET", emptyOK, "Release 1"},
	"surplus":       {emptyOK + "SECRET", emptyOK, "Release 1"},
	"early hints":   {"HTTP/1.1 103 Early Hints||HTTP/1.1 200 OK||SECRET", "HTTP/1.1 103 Early Hints||" + emptyOK, "Release 1"},
	"a close":       {"HTTP/1.0 200 OK||SECRET", "HTTP/1.0 200 OK|Connection: close|Content-Length: 0||", "Release 1 last"},
	"no head":       {"SECRET||SECRET", emptyRefusal, "Release 1"},
	"a switch":      {"HTTP/1.1 101 Yes|Upgrade: websocket||SECRET", emptyRefusal, "Release 1"},
	"a huge head":   {"HTTP/1.1 200 OK|A: " + strings.Repeat("a", MaxHeadSize) + "||SECRET", emptyRefusal, "Release 1"},
}

func TestHeadOnlyWithholdsWhatFollowsTheHead(t *testing.T) {
	for name, c := range withheldResponses {
		for _, size := range []int{1, 7, 2 * MaxHeadSize} {
			d := editing(Edits{HeadOnly: true}, size)
			d.client(anOptions)
			if got := d.edited(crlfs(c.sent), ""); got != crlfs(c.want) || d.state() != c.state {
				t.Errorf("%s, in pieces of %d: got %.200q and %s, want %q and %s", name, size, got, d.state(), crlfs(c.want), c.state)
			}
		}
	}
}

// optionsGetHeads is a Router that sets HeadOnly for the method OPTIONS.
type optionsGetHeads struct{ sameEdits }

func (optionsGetHeads) Route(head []byte) (Edits, bool) {
	return Edits{HeadOnly: strings.HasPrefix(string(head), "OPTIONS")}, true
}

func TestHeadOnlyAmongOtherRequests(t *testing.T) {
	const page = "HTTP/1.1 200 OK|Content-Length: 4||page"
	for name, c := range map[string]struct {
		turns []string // the client's and the server's bytes, alternately
		want  string
		state string
	}{
		"the next response is whole":   {[]string{anOptions + aGet, emptyOK, "", page}, emptyOK + page, "Relay 2 reusable"},
		"after a response":             {[]string{aGet, page, anOptions, page}, page + emptyOK, "Release 2"},
		"it waits for a response":      {[]string{aGet + anOptions, page}, page, "Release 1 reusable"},
		"after an endless response":    {[]string{aGet, "HTTP/1.1 200 OK||", anOptions, ""}, "HTTP/1.1 200 OK||", "Wait 1"},
		"the client has asked a close": {[]string{"OPTIONS / HTTP/1.0\r\n\r\n", page}, "HTTP/1.1 200 OK|Connection: close|Content-Length: 0||", "Release 1 last"},
	} {
		d, got := editing(Edits{}, 1000), ""
		d.requests.Router = optionsGetHeads{}
		for i := 0; i < len(c.turns); i += 2 {
			d.client(c.turns[i])
			got += d.edited(crlfs(c.turns[i+1]), "")
		}
		if got != crlfs(c.want) || d.state() != c.state {
			t.Errorf("%s: got %q and %s, want %q and %s", name, got, d.state(), crlfs(c.want), c.state)
		}
	}
}

// FuzzHeadOnly checks that the client gets only heads, and is left waiting for nothing that was withheld.
func FuzzHeadOnly(f *testing.F) {
	for _, c := range withheldResponses {
		if len(c.sent) < MaxHeadSize {
			f.Add(crlfs(c.sent), uint8(0))
		}
	}
	f.Fuzz(func(t *testing.T, sent string, size uint8) {
		d, client := editing(Edits{HeadOnly: true}, int(size)+1), newDriver(1, false)
		d.client(anOptions)
		got := d.edited(sent, "")
		client.client(anOptions)
		client.server(got)
		if d.ResponseBodyLeft() > 0 || !client.Tracked() || !client.responses.BetweenResponses() ||
			client.ResponseBodyBytes() > 0 || client.AwaitsResponse() != d.AwaitsResponse() {
			t.Fatalf("%q has become %q", sent, got)
		}
	})
}
