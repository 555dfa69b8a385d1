package http1

import "testing"

func TestAskToClose(t *testing.T) {
	const (
		get, empty = "GET / HTTP/1.1||", "HTTP/1.1 204 No Content||"
		closing    = "HTTP/1.1 204 No Content|Connection: close||"
		challenge  = "HTTP/1.1 401 Who|WWW-Authenticate: NTLM abc|Content-Length: 0||"
	)
	for name, c := range map[string]struct {
		requests, responses string
		want                string // empty: unchanged, and the connection goes on
	}{
		"a response": {get, "HTTP/1.1 200 OK|Content-Length: 2||ok", "HTTP/1.1 200 OK|Connection: close|Content-Length: 2||ok"},
		"keep-alive is withdrawn": {
			get, "HTTP/1.1 204 No Content|connection: Keep-Alive|Keep-Alive: timeout=5,| max=9|A: b||", "HTTP/1.1 204 No Content|Connection: close|A: b||",
		},
		"close is not repeated":        {get, closing, closing},
		"other options stay":           {get, "HTTP/1.1 204 No Content|Connection: Upgrade||", "HTTP/1.1 204 No Content|Connection: close|Connection: Upgrade||"},
		"only the final response":      {get, "HTTP/1.1 103 Early Hints||" + empty, "HTTP/1.1 103 Early Hints||" + closing},
		"only the last of a pipeline":  {get + get, empty + empty, empty + closing},
		"not while a request is sent":  {"POST / HTTP/1.1|Content-Length: 9||half", empty, ""},
		"not in the middle of a login": {get, challenge, ""},
		"not an upgrade":               {"GET / HTTP/1.1|Connection: Upgrade|Upgrade: websocket||", "HTTP/1.1 101 Yes|Upgrade: websocket||frames", ""},
		"not a tunnel":                 {"CONNECT a:1 HTTP/1.1||", "HTTP/1.1 200 OK||bytes", ""},
		"not another protocol":         {get, "SSH-2.0-OpenSSH||", ""},
	} {
		for _, size := range []int{1, 7, 1000} {
			d := newDriver(size, false)
			d.client(crlfs(c.requests))
			if d.AskToClose(true); !d.EditsResponse() {
				t.Errorf("%s: the response is not edited", name)
			}
			got, want := d.edited(crlfs(c.responses), ""), crlfs(c.want)
			if want == "" {
				want = crlfs(c.responses)
			}
			if last := d.IsLast() && d.Step() == Release; got != want || last != (c.want != "") {
				t.Errorf("%s, in pieces of %d: got %q, last %t; want %q", name, size, got, last, want)
			}
		}
	}
}
