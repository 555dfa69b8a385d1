package config

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

// What is hardly meant is an error for who can be told, and for a start a warning: what
// has started before starts again, with the same meaning.
func TestDoubts(t *testing.T) {
	for _, c := range []struct{ line, want, hint string }{
		{"acl 1 permit 192.168.0.0 16", "0.0.0.0 mask 0.0.0.16", "192.168.0.0/16"},
		{"acl 1 permit 10.0.0.0 8", "0.0.0.0 mask 0.0.0.8", "10.0.0.0/8"},
		{"acl 1 permit 127.0.0.1 127.0.0.2", "127.0.0.0 mask 127.0.0.2", ""},
		{"acl 1 permit 192.168.1.1 192.168.1.2", "192.168.1.0 mask 192.168.1.2", ""},
		{"acl 1 deny 192.168.7.0 0.0.0.255", "0.0.0.0 mask 0.0.0.255", "192.168.7.0/24"},
		{"acl 1 permit 192.168/16", "192.0.0.0 mask 255.255.0.0", "192.168.0.0/16"},
		{"acl 1 permit 10/8", "0.0.0.0 mask 255.0.0.0", "10.0.0.0/8"},
		{"acl 1 permit 192.168.001.010", "192.168.1.8", "192.168.1.10"},
		{"acl 1 permit 010.0.0.0/8", "8.0.0.0", "10.0.0.0/8"},
		{"server 0 address 010.0.1.2 port 80", "8.0.1.2", "10.0.1.2"},
		{"emergency 010.0.1.2:80", "8.0.1.2", "10.0.1.2:80"},
		{"source 010.0.1.2", "8.0.1.2", "10.0.1.2"},
		{`access_log "acc.log"`, "quotes", "acc.log"},
		{`user 'nobody'`, "quotes", "nobody"},
	} {
		file := filepath.Join(t.TempDir(), "conf")
		if err := os.WriteFile(file, []byte(c.line+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ParseFile(file)
		errs, _ := errors.AsType[Errors](err)
		if len(errs) != 1 || errs[0].Line != 1 || errs[0].Column < 6 || errs[0].Hint != c.hint || !strings.Contains(errs[0].What, c.want) {
			t.Errorf("%s: got %v, want %q and the hint %q", c.line, err, c.want, c.hint)
		}
		start, err := ParseStart(file)
		if err != nil || len(start.Statements) != 1 || len(start.Warnings) != 1 {
			t.Errorf("%s: a start: got %d statements, %d doubts, %v", c.line, len(start.Statements), len(start.Warnings), err)
		}
	}
}

// The forms of the classic documents, and all that `write` makes, are meant.
func TestNoDoubts(t *testing.T) {
	for _, line := range []string{
		"acl 1 permit 1.2.3.4 255.0.255.0", "acl 1 permit 10.0.0.0 255.0.0.0", "acl 1 permit 0.0.0.0 0.0.0.16", "acl 1 permit 0.0.0.0 0.0.0.0",
		"acl 1 deny 0/0", "acl 1 permit 127.1", "acl 1 permit 10.1.2.3/8", "acl 1 permit 2001:db8::/32", "acl 1 permit country se",
		"server 0 address 127.1 port 0", "server 0 address 0.0.0.0", "log /var/log/pen's.log",
	} {
		statements, err := ParseReader("conf", strings.NewReader(line+"\n"))
		if err != nil || len(statements) != 1 {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestDoubtsOfOptions(t *testing.T) {
	for _, c := range []struct{ args, want, hint string }{
		{"-x 1k 80", `-x: "1k" counts as 1`, "1000"},
		{"-T 1h 80", `-T: "1h" counts as 1`, "3600"},
		{"-c 1.000 80", `-c: "1.000" counts as 1`, "1000"},
		{"-b 30m 80", `-b: "30m" counts as 30`, "1800"},
		{"-t 3s 80", `-t: "3s" counts as 3`, "3"},
		{"-q 5O0 80", `-q: "5O0" counts as 5`, ""},
		{"-x 4294967297 80", `-x: "4294967297" counts as`, ""},
		{"-e 10.0.0.1:http 80", "", ""},
		{"-e 10.0.0.1:99999 80", "counts as 10.0.0.1:34463", ""},
		{"80 10.0.1.1:80:1k", "counts as 10.0.1.1:80:1", ""},
		{"80 010.0.1.1:80", "8.0.1.1", "10.0.1.1"},
		{"--acl=1\x00permit\x0010.0.0.0\x008 80", "0.0.0.8", "10.0.0.0/8"},
		{`-p "/run/pen.pid" 80`, `the quotes are part of the name "\"/run/pen.pid\""`, "/run/pen.pid"},
		{"-O=acl\x001\x00permit\x0010.0.0.0\x008 80", "-O: acl: 10.0.0.0 8 is 0.0.0.0 mask 0.0.0.8", ""},
		{"-O=blacklist\x005m 80", `-O: "5m" counts as 5`, "300"},
		{"-O=server\x000\x00wieght\x005 80", `-O: unknown key "wieght"`, ""},
		{"-O=blacklist -O=hash -O=mode -O=server\x000\x00max\x005 -O=control\x009000 -O=acl\x001 80", "", ""},
		{"-u -r 80 10.0.1.1:80", `-u: takes the next argument, "-r", as its USER`, ""},
		{"-p -x 80 10.0.1.1:80", `-p: takes the next argument, "-x"`, ""},
		{"-x 600 -T 0 -b -1 80 10.0.1.1:80:1:2:3:4", "", ""},
	} {
		var args []string
		for a := range strings.FieldsSeq(c.args) {
			if command, ok := strings.CutPrefix(a, "-O="); ok {
				args, a = append(args, "-O"), command
			}
			args = append(args, strings.ReplaceAll(a, "\x00", " "))
		}
		line, err := ParseArgs(args)
		if err != nil {
			t.Errorf("%s: does not start any more: %v", c.args, err)
			continue
		}
		if c.want == "" {
			if len(line.Warnings) > 0 {
				t.Errorf("%s: %v", c.args, line.Warnings)
			}
			continue
		}
		if len(line.Warnings) != 1 || !strings.Contains(line.Warnings[0].Error(), c.want) || line.Warnings[0].Hint != c.hint {
			t.Errorf("%s: got %v, want %q and the hint %q", c.args, line.Warnings, c.want, c.hint)
		}
	}
}

// What people write for an address that stands alone leads on to what they mean.
func TestAddressesLeadOn(t *testing.T) {
	for _, c := range []struct{ line, want string }{
		{"server 0 address 10.0.1.2:80", `address "10.0.1.2:80" includes a port, which must be set separately, expected a name, an address or a path, did you mean "10.0.1.2 port 80"`},
		{"server 0 address web1:http", `did you mean "web1 port http"`},
		{"server 0 address [2001:db8::5]", `address "[2001:db8::5]" has brackets, which belong only where a port follows, expected a name, an address or a path, did you mean "2001:db8::5"`},
		{"server 0 address [2001:db8::5]:80", `did you mean "2001:db8::5 port 80"`},
		{"server 0 address http://web1/", `address "http://web1/" is a URL, expected a name, an address or a path, did you mean "web1"`},
		{"server 0 address https://web1:8443", `did you mean "web1 port 8443"`},
		{"server 0 address 10.0.1.2/24", `address "10.0.1.2/24" is a subnet, expected a name, an address or a path, did you mean "10.0.1.2"`},
		{"server 0 address run/web.sock", `path "run/web.sock" of a Unix socket is not absolute`},
		{"server 0 address a:b:c", `unknown or invalid address "a:b:c"`},
		{"source [2001:db8::5]", `did you mean "2001:db8::5"`},
		{"source 10.0.1.2:80", `did you mean "10.0.1.2"`},
		{"emergency 2001:db8::5", `address "2001:db8::5" of a server needs brackets: [2001:db8::5]`},
	} {
		_, err := ParseReader("conf", strings.NewReader(c.line+"\n"))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %s", c.line, err, c.want)
		}
		if _, reply := ParseControl(c.line); reply == nil || !strings.Contains(reply.Text, c.want[strings.LastIndex(c.want, ", ")+1:]) {
			t.Errorf("%s: the control port answers %+v, want %s", c.line, reply, c.want)
		}
	}
}

// A terminal obeys no message, whatever was typed and wherever it is named.
func TestMessagesShowWhatATerminalWouldObey(t *testing.T) {
	const red = "A\x1b[31mB\u202e\xff"
	for _, line := range []string{
		"acl 1 permit " + red, "acl 1 permit 10.0.0.0/" + red, "acl 1 permit 10.0.0.0 " + red, "acl 1 permit country " + red,
		red, "no " + red, "server 0 address " + red, "server 0 " + red + " 1", "server 0 port " + red, "listen " + red, "listen [" + red + "]:80",
		"listen h:" + red, "include " + red, "service " + red, "hash " + red, "peers " + red, "vip " + red, "emergency " + red, "log " + red,
	} {
		_, err := ParseReader("conf"+red, strings.NewReader(line+"\n"))
		if text := fmt.Sprint(err); err == nil || !strings.HasPrefix(text, `confA\x1b[31mB\u202e\xff:1:`) || strings.ContainsAny(text, "\x1b\u202e") || !utf8.ValidString(text) {
			t.Errorf("%q: got %q", line, text)
		}
		if _, reply := ParseControl(line); line != red && (reply == nil || strings.ContainsAny(reply.Text+reply.Log, "\x1b\u202e")) {
			t.Errorf("%q: the control port answers %+v", line, reply)
		}
	}
	line, _ := ParseArgs([]string{"-O", "acl 1 permit " + red, "-O", "no " + red, "80"})
	if text := strings.Join(line.Notices, " "); strings.ContainsAny(text, "\x1b\u202e") {
		t.Errorf("got the notices %q", text)
	}
	if _, err := ParseArgs([]string{"--" + red, "-" + red}); strings.ContainsAny(fmt.Sprint(err), "\x1b\u202e") {
		t.Errorf("got %q", err)
	}
}
