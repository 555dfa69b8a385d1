package importer

import (
	"fmt"
	"strings"
	"testing"
)

func TestTheLinesOfAnAddressListAreOneTest(t *testing.T) {
	var text strings.Builder
	text.WriteString("listen web\nbind :80\nserver a 10.0.0.1:80\n")
	for i := range 3000 {
		fmt.Fprintf(&text, "acl bad src 192.0.%d.%d\n", i/100, i%100*2)
	}
	text.WriteString("tcp-request connection reject if bad\n")
	file, notes, _ := translated(t, parseSource(t, "haproxy.cfg", text.String()))
	if got := strings.Count(file, " deny 192.0."); got != 3000 || strings.Contains(notes, "danger") {
		t.Errorf("got %d entries, want 3000; the notes are\n%s", got, notes)
	}
}

func TestTooManyRedirectsLeaveTheServersIn(t *testing.T) {
	var text strings.Builder
	text.WriteString("defaults\nmode http\nfrontend web\nbind :80\n")
	for i := range 300 {
		fmt.Fprintf(&text, "http-request redirect location /new%d if { path /old%[1]d }\n", i)
	}
	text.WriteString("use_backend b if { path_beg /shop/ }\nbackend b\nserver a 10.0.0.1:80\n")
	file, notes, _ := translated(t, parseSource(t, "haproxy.cfg", text.String()))
	if checked(t, file).Service("b") == nil || !strings.Contains(notes, "the limit is 256 services") {
		t.Errorf("want service b and a note of the limit, got\n%s", notes)
	}
}

func TestAFileOfNginxIsNamed(t *testing.T) {
	source := parseSource(t, "nginx.conf", "server {\n  listen 80;\n  location / { proxy_pass http://a; }\n}\n")
	if _, _, err := (Options{}).translate(source); err == nil || !strings.Contains(err.Error(), "configuration of nginx") {
		t.Errorf("got %v, want an error that names nginx", err)
	}
}
