package config

import (
	"strings"
	"testing"

	"pen/state"
)

// planned is what a file gives that a node reads which has nothing yet.
func planned(t *testing.T, text string) *Plan {
	t.Helper()
	statements, err := ParseReader("pen.conf", strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	p, err := Planner{Resolve: names, Now: noon}.Plan(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestAServerIsFoundByItsName: in the lines of a file that come after, and at the control
// port, wherever a number may stand.
func TestAServerIsFoundByItsName(t *testing.T) {
	v := planned(t, "server 2 address 10.0.0.2 port 80 name web2\nserver web2 max 7\nservice mail\nserver 0 address 10.0.0.3 port 25 name web2\n").View
	if s := v.Service("").Servers[2]; s.Name != "web2" || s.Soft != 7 {
		t.Errorf("got %+v", s)
	}
	for _, c := range []struct{ ask, want string }{
		{"server web2 max 9", "server 2 max 9\n"},
		{"no server web2", "no server 2\n"},
		{"server web2 name www", "server 2 name www\n"},
		{"server web2 name -", "server 2 name \"\"\n"},
		{"server web2", ""},
		{"server web2 close", ""},
		{"service mail server web2 max 9", "service mail server 0 max 9\n"},
		{"server web2 disable", "server 2 out_until 4294967295000\n"},
		{"server web2 disable close", "server 2 out_until 4294967295000\n"},
		{"server web2 enable", "server 2 mark 0 out_until 0 state ready\n"},
	} {
		s, reply := ParseControl(c.ask)
		if reply != nil {
			t.Errorf("%q: refused with %+v", c.ask, reply)
			continue
		}
		if got, err := s.Ops(t.Context(), names, v, noon); err != nil || ops(got) != c.want {
			t.Errorf("%q: got %q, %v, want %q", c.ask, ops(got), err, c.want)
		}
	}
	for ask, want := range map[string]string{
		"server web3 max 9":              "there is no server web3: its number is needed",
		"no server web3":                 "there is no server web3: its number is needed",
		"service mail server web3 max 9": "there is no server web3 in service mail",
	} {
		s, reply := ParseControl(ask)
		if reply != nil {
			t.Errorf("%q: refused with %+v", ask, reply)
			continue
		}
		if _, err := s.Ops(t.Context(), names, v, noon); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", ask, err, want)
		}
	}
	for ask, want := range map[string]string{
		"server 1 name 7up":           `does not begin with a letter`,
		"server 1 name a/b":           `has characters other than`,
		"server 1 name max":           `"max" is a reserved keyword`,
		"server 1 name close":         `"close" is a reserved keyword`,
		"server 1 drain":              `did you mean "state drain"`,
		"server 1 off":                `did you mean "disable"`,
		"server 1 state gone":         `expected ready, drain, leave or maint`,
		"server 1 up":                 `did you mean "enable"`,
		"server 1 blacklist forever":  `use disable for an unlimited time`,
		"server 1 admit admit":        `admit contradicts what is before it`,
		"server 1 disable enable":     `enable contradicts what is before it`,
		"server 1 blacklist 9 enable": `enable contradicts what is before it`,
	} {
		if _, reply := ParseControl(ask); reply == nil || !strings.HasPrefix(reply.Text, errorMark) || !strings.Contains(reply.Text, want) {
			t.Errorf("%q: got %+v, want %q", ask, reply, want)
		}
	}
}

// TestNamesAreSaved: and what a file can not say is refused in one.
func TestNamesAreSaved(t *testing.T) {
	p := planned(t, "listen 80\nserver 0 address 10.0.0.1 port 80 name www1 state maint\n")
	var b strings.Builder
	if err := Write(&b, p.View, Local{}, noon); err != nil {
		t.Fatal(err)
	}
	again := planned(t, b.String())
	if d := state.Diff(p.View, again.View); len(d) > 0 {
		t.Errorf("read again it differs by %v:\n%s", d, b.String())
	}
	for text, want := range map[string]string{
		"server 0 disable": "server N disable is only for the control port",
		"server 0 name www1 address 10.0.0.1 port 80\nserver 1 name www1 address 10.0.0.2 port 80": "pen.conf:2:1: server 1 address 10.0.0.2 port 80 name www1: servers 0 and 1 would both have that name",
		"server www1 max 3": "pen.conf:1:1: there is no server www1",
	} {
		statements, err := ParseReader("pen.conf", strings.NewReader(text))
		if err == nil {
			_, err = Planner{Resolve: names, Now: noon}.Plan(t.Context(), statements)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestAddressesOfClients(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1", "10.0.0.1:4711": "10.0.0.1", "::ffff:10.0.0.1": "10.0.0.1", "[::ffff:10.0.0.1]:80": "10.0.0.1",
		"2001:db8::1": "2001:db8::1", "[2001:db8::1]": "2001:db8::1", "[2001:db8::1]:80": "2001:db8::1", "fe80::1%eth0": "fe80::1",
		"[fe80::1%eth0]:80": "fe80::1", "127.1": "127.0.0.1",
	} {
		if got, ok := ClientAddress(text); !ok || got.String() != want {
			t.Errorf("%s: got %v, %v, want %s", text, got, ok, want)
		}
	}
	for _, text := range []string{"", "web1", "80", "10.0.0.1:", "[::1", "10.0.0.0/8", "1.2.3.4.5"} {
		if got, ok := ClientAddress(text); ok {
			t.Errorf("%q: got %v", text, got)
		}
	}
}

func TestABadServerNameGetsTheRule(t *testing.T) {
	for _, name := range []string{"1web", "_web", "web!"} {
		_, err := ParseReader("conf", strings.NewReader("server "+name+" 10.0.0.1:80\n"))
		if err == nil || !strings.Contains(err.Error(), "begins with a letter") {
			t.Errorf("%s: got %v, want the rule for names", name, err)
		}
	}
}
