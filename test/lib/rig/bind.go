//go:build linux

package rig

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/miekg/dns"

	"pen/test/lib/poll"
)

// BINDConfig says where a BIND runs and what it serves.
type BINDConfig struct {
	Addr   netip.AddrPort    // an IPv4 address of an interface
	Zones  map[string]string // by name: the records, except for the SOA
	Key    string            // the output of tsig-keygen
	Policy string            // the update-policy statement of each zone
	// In runs a function in the network namespace of the server; nil: that of the test.
	In func(func() error) error
}

// BIND is an authoritative name server that contacts no other.
type BIND struct{ config BINDConfig }

// NewTSIGKey returns a new key with the name pen.
func NewTSIGKey(t testing.TB) string {
	t.Helper()
	key, err := exec.Command("tsig-keygen", "pen").Output()
	Need(t, err == nil, "tsig-keygen (apt-get install bind9)")
	return string(key)
}

// NewBIND starts a server that runs until the test ends.
func NewBIND(t testing.TB, c BINDConfig) *BIND {
	t.Helper()
	bin, err := exec.LookPath("named")
	Need(t, err == nil, "named (apt-get install bind9)")
	if c.In == nil {
		c.In = func(f func() error) error { return f() }
	}
	dir := t.TempDir()
	conf := c.Key + fmt.Sprintf(`controls { };
options {
	directory %q; pid-file none; session-keyfile none;
	listen-on port %d { %s; }; listen-on-v6 { none; };
	recursion no; notify no; dnssec-validation no;
};
`, dir, c.Addr.Port(), c.Addr.Addr())
	for zone, records := range c.Zones {
		file := WriteFile(t, dir, zone, "$TTL 60\n@ SOA ns.test. admin.test. 1 60 60 60 60\n"+records+"\n")
		conf += fmt.Sprintf("zone %q { type primary; file %q; %s };\n", zone, file, c.Policy)
	}
	cmd := exec.Command(bin, "-g", "-n", "1", "-c", WriteFile(t, dir, "named.conf", conf))
	var process *Process
	_ = c.In(func() error { process = StartCmd(t, dir, cmd); return nil })
	poll.Until(t, 3*Patience, func() bool { return strings.Contains(process.Stderr(), " running\n") }, func() string {
		return fmt.Sprintf("named does not start: %s", process.Stderr())
	})
	return &BIND{c}
}

// TXT returns the sorted values that the server has for a fully qualified name.
func (b *BIND) TXT(t testing.TB, name string) (values []string) {
	t.Helper()
	var conn net.Conn
	if err := b.config.In(func() (err error) { conn, err = net.Dial("tcp", b.config.Addr.String()); return err }); err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	response, _, err := (&dns.Client{Timeout: Patience}).ExchangeWithConn(new(dns.Msg).SetQuestion(name, dns.TypeTXT), &dns.Conn{Conn: conn})
	if err != nil {
		t.Fatal(err)
	}
	for _, rr := range response.Answer {
		if txt, ok := rr.(*dns.TXT); ok {
			values = append(values, txt.Txt...)
		}
	}
	slices.Sort(values)
	return values
}
