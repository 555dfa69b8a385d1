package http1

import (
	"fmt"
	"testing"
)

// If pen and the server disagree on where a response ends, its rest could reach the next client. Such a
// response may also still be in progress, so its connection must not be closed as an idle one.
func TestAConnectionIsNeitherSharedNorIdleAfterUnclearFraming(t *testing.T) {
	const chunked = "HTTP/1.1 200 OK|Transfer-Encoding: chunked||"
	for name, c := range map[string]struct {
		response string
		want     bool
	}{
		"a length":                      {"HTTP/1.1 200 OK|Content-Length: 2||hi", true},
		"chunks":                        {chunked + "2|hi|0||", true},
		"a chunk longer than announced": {chunked + "1|hi|0||", false},
		"a length that is no number":    {"HTTP/1.1 200 OK|Content-Length: x||", false},
		"a status that is no number":    {"HTTP/1.1 20x OK|Content-Length: 0||", false},
		"no length":                     {"HTTP/1.1 200 OK||so far", false},
	} {
		for _, size := range []int{1, 1000} {
			d := newDriver(size, true)
			d.client(aGet)
			d.server(crlfs(c.response))
			if got := d.Reusable(); got != c.want {
				t.Errorf("%s, in pieces of %d: reusable: got %t, want %t", name, size, got, c.want)
			}
			if got := d.Quiet(); got != c.want {
				t.Errorf("%s, in pieces of %d: quiet: got %t, want %t", name, size, got, c.want)
			}
		}
	}
}

func TestAConnectionThatIsEndingTakesNoFurtherRequest(t *testing.T) {
	d := newDriver(1000, false)
	d.client(closing)
	d.server(answer)
	if d.Reusable() {
		t.Error("the connection is reusable, although the server was asked to close it")
	}

	d = newDriver(1000, true)
	d.client(aGet)
	d.ServerEnded()
	if got := d.Step(); got != Relay {
		t.Errorf("after the server has closed: got step %d, want Relay, which passes the close on", got)
	}
}

// After an early answer, pen discards the rest of the upload and closes normally. That must not hide a
// response that is missing or cut off.
func TestOnlyAWholeResponseIsAnEarlyAnswer(t *testing.T) {
	for _, c := range []struct {
		request, response string
		want              bool
	}{
		{upload, answer, true},
		{upload, "", false},
		{upload, okLine + "Content-Length: 9\r\n\r\nhalf", false},
		{upload, okLine + "\r\nso far", false},
		{aGet, answer, false},
	} {
		d := newDriver(1000, false)
		d.client(c.request)
		d.server(c.response)
		d.ServerEnded()
		if got := d.AnsweredEarly(); got != c.want {
			t.Errorf("%q after %q: got %t, want %t", c.response, c.request, got, c.want)
		}
	}
}

// logLines is an Observer that notes the status of each response that has ended.
type logLines struct {
	status int
	ended  []int
}

func (*logLines) RequestBegun([]byte)        {}
func (l *logLines) ResponseBegun(status int) { l.status = status }
func (l *logLines) ResponseEnded()           { l.ended = append(l.ended, l.status) }

func TestEachFinalResponseIsLoggedWhenItEnds(t *testing.T) {
	var log logLines
	d := newDriver(7, false)
	d.Observe(&log)
	d.client(aGet + aGet + aGet)
	d.server(crlfs("HTTP/1.1 100 ||" + answer + "HTTP/1.1 304 ||HTTP/1.1 404 |Content-Length: 9||half"))
	if got, want := fmt.Sprint(log.ended), "[200 304]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
