package weblog

import (
	"bytes"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

var (
	one = netip.MustParseAddr("10.0.0.1")
	two = netip.MustParseAddr("10.0.0.2")
)

func TestRecentPutsInTheNewestClient(t *testing.T) {
	long := "GET /" + strings.Repeat("a", 200)
	r := NewRecent(4)
	for _, line := range []string{
		"+ 192.0.2.9 10.0.0.1 GET /forgotten HTTP/1.0",
		"+ 192.0.2.1 10.0.0.1 GET /x HTTP/1.0",
		"+ 2001:db8::7 10.0.0.1 GET /x HTTP/1.0\n",
		"+ 192.0.2.3 10.0.0.2 GET /x HTTP/1.0",
		"+ 192.0.2.4 10.0.0.1 " + long,
	} {
		if err := r.Add([]byte(line)); err != nil {
			t.Fatal(err)
		}
	}
	const rest = ` - - [01/Jan/2026:00:00:10 +0000] "%s" 200 5 "-" "a \"b\""` + "\n"
	for _, c := range []struct {
		from            netip.Addr
		request, client string
	}{
		{one, "GET /x HTTP/1.0", "2001:db8::7"},
		{netip.AddrFrom16(one.As16()), "GET /x HTTP/1.0", "2001:db8::7"},
		{two, "GET /x HTTP/1.0", "192.0.2.3"},
		{one, "GET /forgotten HTTP/1.0", "10.0.0.99"},
		{one, long + " HTTP/1.0", "192.0.2.4"},
		{one, "GET /", "10.0.0.99"},
	} {
		line, want := fmt.Sprintf("10.0.0.99"+rest, c.request), fmt.Sprintf(c.client+rest, c.request)
		if got := r.Resolve(c.from, []byte(line)); string(got) != want {
			t.Errorf("from %v: %q, want %q", c.from, got, want)
		}
	}
	for _, bad := range []string{"", "+", "+ a b", "+ a b c d", "- 192.0.2.1 10.0.0.1 GET"} {
		if r.Add([]byte(bad)) == nil {
			t.Errorf("%q is taken for a line of pen", bad)
		}
		if got := r.Resolve(one, []byte(bad)); string(got) != bad {
			t.Errorf("%q became %q", bad, got)
		}
	}
}

func TestMerge(t *testing.T) {
	const pen = `192.0.2.1 1767225600 10.0.0.1 GET /x HTTP/1.0
nonsense
192.0.2.2 1767225660 10.0.0.1 GET /x HTTP/1.0
192.0.2.3 1767225660 10.0.0.2 GET /x HTTP/1.0
192.0.2.4 1767232800 10.0.0.1 GET /late HTTP/1.0
`
	line := func(client, at, request string) string {
		return fmt.Sprintf(`%s - u [01/Jan/2026:%s] "%s" 200 5 "-" "curl"`+"\n", client, at, request)
	}
	first := line("pen", "00:00:10 +0000", "GET /x HTTP/1.0") + "no line\n" + line("pen", "01:01:10 +0100", "GET /x HTTP/1.0") + line("pen", "00:30:00 +0000", "GET /late HTTP/1.0")
	second := line("pen", "00:01:00 +0000", "GET /x HTTP/1.0") + line("pen", "00:02:00 +0000", "GET /y HTTP/1.0")
	sorted := line("192.0.2.1", "00:00:10 +0000", "GET /x HTTP/1.0") + line("192.0.2.3", "00:01:00 +0000", "GET /x HTTP/1.0") +
		line("192.0.2.2", "00:01:10 +0000", "GET /x HTTP/1.0") + line("10.0.0.2", "00:02:00 +0000", "GET /y HTTP/1.0")
	for _, c := range []struct {
		name string
		Merge
		want string
	}{
		{"clocks nearly agree", Merge{Jitter: 10 * time.Minute}, sorted + line("10.0.0.1", "00:30:00 +0000", "GET /late HTTP/1.0")},
		{"whatever the time", Merge{Whole: true}, sorted + line("192.0.2.4", "00:30:00 +0000", "GET /late HTTP/1.0")},
		{"a clock is wrong by 90 minutes", Merge{Jitter: 10 * time.Minute, Shift: 90 * time.Minute}, strings.NewReplacer("192.0.2.1 ", "10.0.0.1 ", "192.0.2.2 ", "10.0.0.1 ", "192.0.2.3 ", "10.0.0.2 ").Replace(sorted) + line("192.0.2.4", "00:30:00 +0000", "GET /late HTTP/1.0")},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out bytes.Buffer
			rejected := ""
			c.Rejected = func(name string, number int, line []byte) { rejected += fmt.Sprintf("%s:%d:%s", name, number, line) }
			err := c.Run(&out, strings.NewReader(pen), []Log{{"10.0.0.1", "first", strings.NewReader(first)}, {"10.0.0.2", "second", strings.NewReader(second)}})
			if err != nil || out.String() != c.want || rejected != "first:2:no line" {
				t.Errorf("%v, rejected %q, got\n%s\nwant\n%s", err, rejected, &out, c.want)
			}
		})
	}
}

func TestMergeReportsWhereAFileIsNoLog(t *testing.T) {
	disk := strings.NewReader("x\n" + strings.Repeat("a", 2*maxLine))
	err := (&Merge{}).Run(&bytes.Buffer{}, strings.NewReader(""), []Log{{"10.0.0.1", "disk.img", disk}})
	if err == nil || !strings.Contains(err.Error(), "disk.img, line 2") {
		t.Error(err)
	}
}

func FuzzLines(f *testing.F) {
	f.Add([]byte(`10.0.0.9 - - [01/Jan/2026:00:00:10 +0000] "GET /x HTTP/1.0" 200 5`))
	f.Add([]byte(`+ 192.0.2.1 10.0.0.1 GET /x HTTP/1.0`))
	f.Fuzz(func(t *testing.T, line []byte) {
		r := NewRecent(1)
		_ = r.Add(line)
		r.Resolve(one, line)
		if l, ok := parseWebLine(line); ok && !bytes.Contains(line, l.request) {
			t.Errorf("%q has the request %q", line, l.request)
		}
	})
}
