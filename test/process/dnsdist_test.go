//go:build linux

package process

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// dnsdist runs one that takes queries only behind a PROXY header, and gives the client's address
// as the answer.
func (d *daemon) dnsdist(t *testing.T, at string) {
	t.Helper()
	file := rig.WriteFile(t, d.dir, "dnsdist.conf", fmt.Sprintf(`setLocal("%s", {doTCP=true})
setACL({"0.0.0.0/0"})
setProxyProtocolACL({"127.0.0.0/8"})
setSecurityPollSuffix("")
addAction(AllRule(), LuaAction(function(dq) return DNSAction.Spoof, dq.remoteaddr:toString() end))
`, at))
	d.up(rig.Start(t, d.dir, peer(t, "dnsdist"), "--supervised", "--disable-syslog", "-C", file), at)
}

// lookUp asks for a name from an address and returns the address that it is told.
func lookUp(t *testing.T, from, server string) string {
	t.Helper()
	query := dnsmessage.Message{
		ID: 7, RecursionDesired: true,
		Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName("who.example."), Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}},
	}
	b, err := query.Pack()
	if err != nil {
		t.Fatal(err)
	}
	dialer := net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.DialContext(t.Context(), "udp", server)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(rig.Patience))
	if _, err := conn.Write(b); err != nil {
		return err.Error()
	}
	buf := make([]byte, 1500)
	n, err := conn.Read(buf)
	if err != nil {
		return err.Error()
	}
	var answer dnsmessage.Message
	if err := answer.Unpack(buf[:n]); err != nil || len(answer.Answers) != 1 {
		return fmt.Sprintf("%v, %v", answer.GoString(), err)
	}
	a, _ := answer.Answers[0].Body.(*dnsmessage.AResource)
	return net.IP(a.A[:]).String()
}

// TestServersUnderstandOurHeadersOfDatagrams: dnsdist is told for whom a query comes, and the
// health checks, which come for nobody, are answered, too.
func TestServersUnderstandOurHeadersOfDatagrams(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.start("-U", "-F", rig.WriteFile(t, d.dir, "conf", "proxy_out v2\nhealth dns who.example\nhealth_interval 0.1\n"), "{listen}", "{a}")
	becomes := func(want string) {
		t.Helper()
		poll.Until(t, rig.Patience, func() bool { return strings.Contains(d.ask("server 0"), want) }, func() string {
			return fmt.Sprintf("got %s, want %s", d.ask("server 0"), want)
		})
	}
	becomes("state failed")
	d.dnsdist(t, d.backendAddr(0))
	becomes("state up")
	for _, host := range []int{77, 78} {
		client := d.block.Host(host)
		if got := lookUp(t, client, d.block.Listen()); got != client {
			t.Errorf("dnsdist is told of %s, want %s", got, client)
		}
	}
}
