package logs

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf8"

	"pen/internal/base/spool"
	"pen/proxy"
	"pen/state"
)

func httpRecord() *proxy.HTTPRecord {
	return &proxy.HTTPRecord{
		Service: "web", Client: netip.MustParseAddrPort("[fd00::7]:51234"), Server: proxy.ServerID{Index: 1, Name: "b", Address: netip.MustParseAddrPort("10.0.1.1:80")},
		Version: "2", Method: []byte("GET"), Host: []byte("shop.example"), Path: []byte("/cart"), Status: 200, Cause: proxy.Answered,
		Began: time.Date(2026, 3, 1, 10, 15, 4, 123456789, time.UTC), First: 4210 * time.Microsecond, Total: time.Second, Received: 3, Sent: 5120,
	}
}

func TestHTTPLine(t *testing.T) {
	forged := httpRecord()
	forged.Host, forged.Path = []byte("a status=500"), []byte("/\"\t\xff")
	malformed := &proxy.HTTPRecord{Service: "web", Server: proxy.ServerID{Index: state.None}, Status: 400, Cause: proxy.BadRequest, Began: forged.Began}
	const begin = "time=2026-03-01T10:15:04.123456Z service=web protocol=http "
	const who, end = "client=[fd00::7]:51234 server=1 server_name=b backend=10.0.1.1:80 version=2 method=GET ", " status=200 end=answered first=0.004210 total=1.000000 received=3 sent=5120\n"
	further := httpRecord()
	further.WrongPassword, further.ID[15], further.UserAgent, further.Referrer = proxy.ClientGuessed, 0xab, []byte("a b"), []byte("/c")
	for want, r := range map[string]*proxy.HTTPRecord{
		strings.Replace(who, " ", " wrong_password=client ", 1) + "host=shop.example path=/cart" + strings.TrimSuffix(end, "\n") +
			` request_id=000000000000000000000000000000ab user_agent="a b" referrer=/c` + "\n": further,
		who + "host=shop.example path=/cart" + end:                                  httpRecord(),
		who + `host="a status=500" path="/\"\t\xff"` + end:                          forged,
		"client=unix status=400 end=bad_request total=0.000000 received=0 sent=0\n": malformed,
	} {
		if got := string(new(accessFormat).appendHTTP(nil, r)); got != begin+want {
			t.Errorf("got  %swant %s", got, begin+want)
		}
	}
}

// No text of a client can add a line, or make one too long to be written.
func FuzzHTTPLine(f *testing.F) {
	f.Add([]byte("shop.example"), []byte("/a\nb \"c\" \\ \x00\u2028\u009b\u202e\U000e0001"))
	f.Add(bytes.Repeat([]byte{0xff}, 255), bytes.Repeat([]byte{0xff}, 300))
	f.Fuzz(func(t *testing.T, host, path []byte) {
		r := httpRecord()
		r.Service, r.Method, r.Host, r.Path = strings.Repeat("s", 64), bytes.Repeat([]byte("M"), 32), host[:min(len(host), 255)], path[:min(len(path), 300)]
		r.ID[0], r.WrongPassword, r.UserAgent, r.Referrer = 1, proxy.ClientGuessed, r.Path, r.Host
		for _, asJSON := range []bool{false, true} {
			form := accessFormat{node: strings.Repeat("n", 64)}
			form.json.Store(asJSON)
			line := form.appendHTTP(nil, r)
			if len(line) > spool.MaxLine || bytes.IndexByte(line, '\n') != len(line)-1 || !utf8.Valid(line) {
				t.Fatalf("%d bytes: %q", len(line), line)
			}
			if bytes.ContainsFunc(line[:len(line)-1], func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Fatalf("an unprintable character in %q", line)
			}
			var read struct{ Path string }
			if asJSON && (json.Unmarshal(line, &read) != nil || utf8.Valid(r.Path) && read.Path != string(r.Path)) {
				t.Fatalf("%q does not read back: %q", r.Path, line)
			}
		}
	})
}

func TestHTTPLineAllocatesNothing(t *testing.T) {
	var form accessFormat
	r, room := httpRecord(), make([]byte, 0, accessLineSize)
	r.Path = bytes.Repeat([]byte("/long"), 50)
	r.ID[0], r.UserAgent = 1, []byte("a b")
	if n := testing.AllocsPerRun(100, func() { form.appendHTTP(room, r) }); n != 0 {
		t.Errorf("%v allocations a line", n)
	}
}

func BenchmarkHTTPLine(b *testing.B) {
	var form accessFormat
	r, room := httpRecord(), make([]byte, 0, accessLineSize)
	for b.Loop() {
		form.appendHTTP(room, r)
	}
}
