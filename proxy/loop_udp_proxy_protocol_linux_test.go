package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/proxyproto"
	"pen/state"
)

// echoProxyHeader answers with a name and what it was told by the header of a datagram.
func echoProxyHeader(name string) func(string) []string {
	return func(s string) []string {
		a, size, err := proxyproto.ParseDatagram([]byte(s))
		if err != nil {
			return []string{fmt.Sprintf("%s: %v", name, err)}
		}
		return []string{fmt.Sprintf("%s %s %v to %v", name, s[size:], a.Client, a.Local)}
	}
}

func TestEachDatagramCarriesItsClientsAddress(t *testing.T) {
	r := newRelay(t, state.UDP, datagrams(t, loopback, echoProxyHeader("a")))
	r.apply(state.Set{Option: state.OptProxyOut, Value: state.Int(int(state.ProxyV2))})
	c := newCaller(t, r.at)
	for _, text := range []string{"one", "", "two"} {
		c.ask(text, fmt.Sprintf("a %s %v to %s", text, c.LocalAddr(), r.at))
	}
	large := strings.Repeat("x", 60_000)
	c.ask(large, fmt.Sprintf("a %s %v to %s", large, c.LocalAddr(), r.at))
	c.say(strings.Repeat("x", 65_500)) // with the header it is more than a datagram can be
	c.ask("three", fmt.Sprintf("a three %v to %s", c.LocalAddr(), r.at))
}

// A balancer sends what many clients say from one port of its own. Each of them is a client.
func TestDatagramsOfABalancerAreThoseOfItsClients(t *testing.T) {
	r := newRelay(t, state.UDP, datagrams(t, loopback, echoProxyHeader("a")), datagrams(t, loopback, echoProxyHeader("b")))
	r.apply(
		state.Set{Option: state.OptProxyOut, Value: state.Int(int(state.ProxyV2))},
		state.Set{Option: state.OptProxyIn, Value: state.Int(4)},
		state.AppendACL{List: 4, Entry: state.ACLEntry{Addr: netip.MustParseAddr("127.0.0.1"), Permit: true}},
	)
	c := newCaller(t, r.at)
	local := netip.MustParseAddrPort("192.0.2.99:53")
	for i, from := range []string{"10.0.0.1:1000", "10.0.0.2:1000", "10.0.0.1:1000", "10.0.0.1:1001", "[2001:db8::1]:1000"} {
		a := proxyproto.Addrs{Client: netip.MustParseAddrPort(from), Local: local}
		want := fmt.Sprintf("%d %s to %v", i, from, local)
		if a.Client.Addr().Is6() {
			want = fmt.Sprintf("%d %s to [::ffff:192.0.2.99]:53", i, from)
		}
		c.say(string(proxyproto.AppendDatagram(nil, a)) + fmt.Sprint(i))
		if got := c.hear(5 * time.Second); got != "a "+want && got != "b "+want && !strings.Contains(got, from) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	c.say("no header")
	if got := c.hear(50 * time.Millisecond); got != "-" {
		t.Errorf("without a header: got %q", got)
	}
	c.say(string(proxyproto.AppendDatagram(nil, proxyproto.Addrs{})) + "x")
	if got, want := c.hear(5*time.Second), fmt.Sprintf(" x %v to %s", c.LocalAddr(), r.at); !strings.HasSuffix(got, want) {
		t.Errorf("for itself: got %q, want %q", got, want)
	}
	stranger, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort("127.0.0.2:0")), net.UDPAddrFromAddrPort(netip.MustParseAddrPort(r.at)))
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	other := caller{t, stranger}
	forged := string(proxyproto.AppendDatagram(nil, proxyproto.Addrs{Client: local, Local: local}))
	other.say(forged) // who is not on the list is no balancer: that is data
	if got, want := other.hear(5*time.Second), fmt.Sprintf(" %s %v to %s", forged, stranger.LocalAddr(), r.at); !strings.HasSuffix(got, want) {
		t.Errorf("a stranger: got %q, want %q", got, want)
	}
}
