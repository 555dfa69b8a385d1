package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"pen/internal/admin/control"
	"pen/state"
)

// session answers lines as the control port does, one after the other.
type session struct {
	t     *testing.T
	m     *state.Machine
	local Local
}

func (s *session) ask(line string) string {
	s.t.Helper()
	statement, reply := ParseControl(line)
	if reply != nil {
		return reply.Text
	}
	if statement.Keyword.NeedsHandler() {
		return "(handler)"
	}
	p := planner()
	p.View, p.Local, p.Running = s.m.View(), s.local, true
	plan, err := p.Plan(s.t.Context(), []Statement{*statement})
	if err != nil {
		if refused, ok := asRefused(err); ok {
			return refused.Reply
		}
		return "! " + err.Error()
	}
	if r := s.m.Apply(state.Command{Time: state.At(noon), Ops: plan.Ops}); r.Err != nil {
		s.t.Fatalf("%s: %v", line, r.Err)
	}
	s.local = plan.Local
	return statement.Reply(s.m.View(), &s.local)
}

func newSession(t *testing.T) *session {
	s := &session{t: t, m: state.New(), local: Local{Control: "/run/pen/ctl"}}
	s.ask("listen 127.0.0.1:9000")
	return s
}

func TestControlAnswersAsTheOriginal(t *testing.T) {
	s := newSession(t)
	for _, c := range []struct{ ask, want string }{
		{"", ""},
		{"   ", ""},
		{"# comment", ""},
		{"#blacklist", ""},
		{"abort_on_error", ""},
		{"no abort_on_error", ""},
		{"acl 1 permit 10.0.0.0 255.0.0.0", ""},
		{"acl 2 deny fd00::/8", ""},
		{"acl 3 permit country SE", ""},
		{"acl 1", "acl 1 permit 10.0.0.0 255.0.0.0\n"},
		{"acl nobody", "error: there is no access list nobody\n"},
		{"acl", "error: acl without a value, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"acl 1 allow 1.2.3.4", "error: acl: expected permit|deny\n"},
		{"acl 99 permit 1.2.3.4", "error: \"99\" for acl, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"no acl 1", ""},
		{"no acl", "error: no acl: expected the number of a list\n"},
		{"ascii", ""},
		{"no ascii", ""},
		{"blacklist", "30\n"},
		{"  blacklist   45  extra words", "error: unexpected argument \"extra\" for blacklist, expected the end of the line\n"},
		{"blacklist\t46", "do_cmd: ignoring command starting with 'blacklist\t46'\n"},
		{"blacklist 99999999999", "error: \"99999999999\" for blacklist, expected a number\n"},
		{"blacklist abc", "error: \"abc\" for blacklist, expected a number\n"},
		{"blacklist 12x\r\ntimeout 9", "error: \"12x\" for blacklist, expected a number\n"},
		{"block", "do_cmd: ignoring command starting with 'block'\n"},
		{"delayed_forward", "do_cmd: ignoring command starting with 'delayed_forward'\n"},
		{"no block", ""},
		{"no delayed_forward", ""},
		{"client_acl", "0\n"},
		{"client_acl 3", "3\n"},
		{"client_acl 10", "error: \"10\" for client_acl, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"client_acl -1", "error: \"-1\" for client_acl, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"clients_max", "2048\n"},
		{"clients_max 3000", "3000\n"},
		{"clients_max 100", "3000\n"},
		{"clients_max abc", "error: \"abc\" for clients_max, expected a number from 1 to 4000000\n"},
		{"clients_max 4000001", "error: clients_max: 4000001 is more than 4000000\n"},
		{"conn_max", "500\n"},
		{"conn_max 600", "600\n"},
		{"conn_max -1", "error: \"-1\" for conn_max, expected a number from 1 to 16000000, or auto\n"},
		{"control", "/run/pen/ctl\n"},
		{"control elsewhere", "error: control: port elsewhere out of range, expected [HOST:]PORT or a path\n"},
		{"no control", "error: control: has an effect only when pen starts\n"},
		{"control", "/run/pen/ctl\n"},
		{"control_acl 2", "2\n"},
		{"control_acl 42", "error: \"42\" for control_acl, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"debug", "0\n"},
		{"debug 2", "2\n"},
		{"debug -1", "-1\n"},
		{"dummy", ""},
		{"no dummy", ""},
		{"epoll", ""},
		{"poll", ""},
		{"select x", "error: unexpected argument \"x\" for select, expected the end of the line\n"},
		{"kqueue", ""},
		{"hash", ""},
		{"no http", ""},
		{"idle_timeout", "Idle timeout: 0 seconds\n"},
		{"idle_timeout 7x", "error: \"7x\" for idle_timeout, expected a number, 0 or more\n"},
		{"idle_timeout -3", "error: \"-3\" for idle_timeout, expected a number, 0 or more\n"},
		{"idlers", "Idlers: 0/0\n"},
		{"idlers 0", "Idlers: 0/0\n"},
		{"idlers 4", "Idlers: 0/4\n"},
		{"idlers -3", "Idlers: 0/-3\n"},
		{"idlers four", "error: \"four\" for idlers, expected a number\n"},
		{"no idlers", "error: there is no \"no idlers\"\n"},
		{"include", "error: include without a value, expected a file name\n"},
		{"keepalive", ""},
		{"listen", "127.0.0.1:9000\n"},
		{"listen 127.0.0.1:9001", "127.0.0.1:9001\n"},
		{"listen foo", "error: listen: port foo out of range, expected [HOST:]PORT or a path\n"},
		{"listen", "127.0.0.1:9001\n"},
		{"log", ""},
		{"no log", ""},
		{"log /var/log/pen.log", "/var/log/pen.log\n"},
		{"log", "/var/log/pen.log\n"},
		{"log 127.0.0.1:514", "127.0.0.1\n"},
		{"log", "127.0.0.1\n"},
		{"no log", ""},
		{"log", ""},
		{"access_log", ""},
		{"access_log /var/log/visits", "/var/log/visits\n"},
		{"access_log syslog udp://[::1]:514", "syslog udp://[::1]:514\n"},
		{"access_log", "syslog udp://[::1]:514\n"},
		{"access_log syslog", "syslog\n"},
		{"access_log_format", "logfmt\n"},
		{"access_log_format json", "json\n"},
		{"no access_log", ""},
		{"mode", "hash no roundrobin no stubborn no weight no prio\n"},
		{"roundrobin", ""},
		{"stubborn on", "error: unexpected argument \"on\" for stubborn, expected the end of the line\n"},
		{"weight", ""},
		{"prio", ""},
		{"no hash", ""},
		{"mode x", "error: unexpected argument \"x\" for mode, expected the end of the line\n"},
		{"peek", "error: peek: inspection of the first data is not supported\n"},
		{"pending_max 0", "error: \"0\" for pending_max, expected a number, 1 or more\n"},
		{"pending_max 1", ""},
		{"pending_max", "1\n"},
		{"pid", fmt.Sprintf("%d\n", os.Getpid())},
		{"server", "error: server without a value, expected a number from 0 to 4095, or the name of a server\n"},
		{"server x max 3", "error: there is no server x: its number is needed, or the name that `server N name x` has given\n"},
		{"server -1 max 9", "error: \"-1\" for server, expected a number from 0 to 4095, or the name of a server\n"},
		{"server 4096", "error: server: 4096 is outside 0..4095\n"},
		{"server 2 address nosuch max 3", "error: server 2 address nosuch: resolve nosuch: no such host\n"},
		{"source 127.0.0.9", ""},
		{"source nosuch..host", "unable to set source address to 'nosuch..host'"},
		{"source", "127.0.0.9\n"},
		{"no source", ""},
		{"tarpit_acl", "tarpit_acl = -1"},
		{"tarpit_acl 3", "tarpit_acl = 3"},
		{"tarpit_acl 10", "error: \"10\" for tarpit_acl, expected a number from -1 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"tarpit_acl abc", "tarpit_acl = abc"},
		{"tarpit_acl -5", "error: \"-5\" for tarpit_acl, expected a number from -1 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter\n"},
		{"tarpit_acl -1", "tarpit_acl = -1"},
		{"dsr_if", "error: dsr_if without a value, expected INTERFACE\n"},
		{"no dsr_if", ""},
		{"dsr_ip 10.0.0.1", ""},
		{"tcp_fastclose both", ""},
		{"tcp_fastclose", "do_cmd: ignoring tcp_fastclose without argument\n"},
		{"tcp_nodelay", ""},
		{"no tcp_nodelay", ""},
		{"timeout 4", "4\n"},
		{"timeout abc", "error: \"abc\" for timeout, expected a number\n"},
		{"tracking -5", "-5\n"},
		{"no transparent", ""},
		{"web_stats", ""},
		{"web_stats /run/pen.html", "/run/pen.html\n"},
		{"web_stats", "/run/pen.html\n"},
		{"no web_stats", ""},
		{"web_stats", ""},
		{"foo", "do_cmd: ignoring command starting with 'foo'\n"},
		{"Blacklist", "do_cmd: ignoring command starting with 'Blacklist'\n"},
		{"no", "error: no without a keyword, expected a keyword\n"},
		{"no foo", "error: unknown keyword \"foo\"\n"},
		{"no timeout", "error: there is no \"no timeout\"\n"},
		{"no servers", "error: there is no \"no servers\"\n"},
		{"servers", "(handler)"},
		{"recent 3", "(handler)"},
		{"write", "(handler)"},
		{"exit now", "error: unexpected argument \"now\" for exit, expected the end of the line\n"},
	} {
		if got := s.ask(c.ask); got != c.want {
			t.Errorf("%q: got %q, want %q", c.ask, got, c.want)
		}
	}
	d := s.m.View().Services[0]
	if d.PendingMax != 1 || d.Fastclose != state.FastcloseBoth || !d.Keepalive || d.NoDelay || d.Source.IsValid() {
		t.Errorf("got settings %+v", d.Settings)
	}
	if len(d.Servers) != 0 {
		t.Errorf("got servers %+v", d.Servers)
	}
}

func TestControlReadsNewWordsStrictly(t *testing.T) {
	s := newSession(t)
	for _, c := range []struct{ ask, want string }{
		{"accept_max", "100\n"},
		{"accept_max 7", "7\n"},
		{"accept_max x", "error: \"x\" for accept_max, expected a number, 1 or more\n"},
		{"backlog 10", "error: \"10\" for backlog, expected a number, 50 or more\n"},
		{"drain_timeout 5", "5\n"},
		{"drain_timeout 5 6", "error: unexpected argument \"6\" for drain_timeout, expected the end of the line\n"},
		{"protocol", "tcp\n"},
		{"protocol udp", "udp\n"},
		{"protocol tcp", "tcp\n"},
		{"protocol sctp", "error: \"sctp\" for protocol, expected tcp or udp, did you mean \"tcp\"\n"},
		{"emergency", ""},
		{"emergency 10.0.0.9", ""},
		{"emergency", "10.0.0.9:9000\n"},
		{"emergency www1:80:5", ""},
		{"emergency", "www1:80:5\n"},
		{"emergency ::1", "error: emergency: address \"::1\" of a server needs brackets: [::1], expected HOST[:PORT[:SOFT[:HARD[:WEIGHT[:PRIO]]]]]\n"},
		{"emergency nosuch:1", "error: emergency: resolve nosuch: no such host\n"},
		{"no emergency", ""},
		{"no emergency", ""},
		{"emergency", ""},
		{"data_dir", ""},
		{"data_dir /x", "error: data_dir: has an effect only when pen starts\n"},
		{"foreground", "error: foreground: has an effect only when pen starts\n"},
		{"no foreground", "error: foreground: has an effect only when pen starts\n"},
		{"hash machien", "error: \"machien\" for hash, expected compat or machine, did you mean \"machine\"\n"},
		{"hash machine", ""},
		{"service", "error: service without a value, expected a name of letters, digits, '-', '_' and '.'\n"},
		{"service web timeout 3", "error: unknown service \"web\"; services: default\n"},
		{"service web", ""},
		{"service web timeout 3", "3\n"},
		{"service web listen 8081", "8081\n"},
		{"service web no stubborn", ""},
		{"service web accept_max 3", "3\n"},
		{"accept_max", "7\n"},
		{"service web foo", "do_cmd: ignoring command starting with 'foo'\n"},
		{"service web mode", "no hash no roundrobin no stubborn no weight no prio\n"},
		{"service w@b mode", "error: service name \"w@b\", expected at most 64 letters, digits, '-', '_' and '.'\n"},
		{"services", "(handler)"},
		{"no service web", ""},
		{"service web mode", "error: unknown service \"web\"; services: default\n"},
		{"service web timeout", "error: unknown service \"web\"; services: default\n"},
		{"no service web", "error: unknown service \"web\"; services: default\n"},
		{"no server 0", "error: there is no server 0\n"},
		{"server 0 state drain", "error: there is no server 0\n"},
		{"server 0 disable", "error: there is no server 0\n"},
		{"server 0 address 10.0.0.1 port 80", ""},
		{"no server 0", ""},
		{"no server", "error: no server: expected the number of a server\n"},
		{"help nonsense", "error: help: unknown keyword \"nonsense\"\n"},
		{"help tiemout", "error: help: unknown keyword \"tiemout\", did you mean \"timeout\"\n"},
		{"reload", "(handler)"},
	} {
		if got := s.ask(c.ask); got != c.want {
			t.Errorf("%q: got %q, want %q", c.ask, got, c.want)
		}
	}
	if got := s.m.View().Services[0].Hash; got != state.HashMachine {
		t.Errorf("hash machine gave %v", got)
	}
}

// The control port's longest command is read to its last byte.
func TestLongestCommand(t *testing.T) {
	line := "timeout" + strings.Repeat(" ", control.MaxLine-len("timeout7")) + "7"
	s, reply := ParseControl(line)
	if reply != nil || len(s.Args) != 1 || s.Args[0].Int != 7 {
		t.Errorf("got %v, %v", s, reply)
	}
}

func TestServerPairs(t *testing.T) {
	for _, c := range []struct{ ask, want string }{
		{"server 2", ""}, // a question
		{"server 2 address 10.0.0.1 port 80 max 1 hard 2 weight 3 prio 4 acl 5", "server 2 address 10.0.0.1 port 80 max 1 hard 2 weight 3 prio 4 acl 5\n"},
		{"server 2 port 80 address 10.0.0.1", "server 2 address 10.0.0.1 port 80\n"},
		{"server 2 max -1", "server 2 max -1\n"},
		{"server 2 port http", "server 2 port 80\n"},
		{"server 2 address /run/x port 80", "server 2 address /run/x port 1\n"},
		{"server 2 address www6", "server 2 address www6\n"},
		{"server 2 blacklist 0", "server 2 mark 0 out_until 0\n"},
		{"server 2 blacklist 40", fmt.Sprintf("server 2 out_until %d\n", state.At(noon)+40_000)},
		{"server 2 blacklist 10", fmt.Sprintf("server 2 out_until %d\n", state.At(noon)+10_000)},
	} {
		s, reply := ParseControl(c.ask)
		if reply != nil {
			t.Errorf("%q: refused with %+v", c.ask, reply)
			continue
		}
		got, err := s.Ops(t.Context(), names, state.New().View(), noon) // at the first level
		if err != nil || ops(got) != c.want {
			t.Errorf("%q: got %q, %v, want %q", c.ask, ops(got), err, c.want)
		}
	}
}

func TestRefusalsSayWhyToTheLog(t *testing.T) {
	for _, c := range []struct{ ask, want string }{
		{"acl 1 allow 1.2.3.4", "acl: expected permit|deny"},
		{"acl 99 permit 1.2.3.4", `"99" for acl, expected a number from 0 to 9, or a name of letters, digits, '-', '_' and '.' that begins with a letter`},
		{"acl 1 permit 10.0.0.300", "acl: bogus address \"10.0.0.300\""},
		{"acl 1 permit 10.0.0.1 x", "acl: bogus mask \"x\""},
		{"acl 1 permit country", "acl: expected country"},
		{"acl 1 permit ::1/200", "acl: bogus length \"200\", expected 0 to 128"},
	} {
		_, reply := ParseControl(c.ask)
		if reply == nil || reply.Text != "error: "+reply.Log+"\n" || reply.Log != c.want {
			t.Errorf("%q: got %+v, want log %q", c.ask, reply, c.want)
		}
	}
}

func TestEntriesOfAccessLists(t *testing.T) {
	for ask, want := range map[string]string{
		"acl 1 permit 10.0.0.0 255.0.0.0":   "acl 1 permit 10.0.0.0 255.0.0.0",
		"acl 1 permit 10.1.2.3 255.255.0.0": "acl 1 permit 10.1.0.0 255.255.0.0",
		"acl 1 permit 10.0.0.0/8":           "acl 1 permit 10.0.0.0 255.0.0.0",
		"acl 1 deny 127.1":                  "acl 1 deny 127.0.0.1 255.255.255.255",
		"acl 1 deny 1.2.3.4 255.0.255.0":    "acl 1 deny 1.0.3.0 255.0.255.0",
		"acl x deny fe80::1/64":             "acl x deny fe80::/64",
		"acl 2 deny ::ffff:1.2.3.4":         "acl 2 deny 1.2.3.4 255.255.255.255",
		"acl 2 deny ::ffff:1.2.3.4/104":     "acl 2 deny 1.0.0.0 255.0.0.0",
		"acl 3 permit country se":           "acl 3 permit country SE",
	} {
		s, reply := ParseControl(ask)
		if reply != nil {
			t.Errorf("%q: refused with %+v", ask, reply)
			continue
		}
		text := write(t, plan(t, []Statement{*s}).View, Local{})
		if !strings.Contains(text, "\n"+want+"\n") {
			t.Errorf("%q: want %q in\n%s", ask, want, text)
		}
	}
}
