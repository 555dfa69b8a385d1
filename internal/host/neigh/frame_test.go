package neigh

import (
	"encoding/hex"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var ourMAC = net.HardwareAddr{0x02, 0x11, 0x22, 0x33, 0x44, 0x55}

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(strings.Join(strings.Fields(s), ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func probe(mac net.HardwareAddr, addr netip.Addr) ([]byte, error) {
	return Request(mac, netip.Addr{}, addr, nil)
}

func TestFrames(t *testing.T) {
	for _, c := range []struct {
		name  string
		build func(net.HardwareAddr, netip.Addr) ([]byte, error)
		addr  string
		want  string
	}{
		{"gratuitous ARP in the form of a request", Gratuitous, "10.0.0.10", `
			ffffffffffff 021122334455 0806
			0001 0800 06 04 0001
			021122334455 0a00000a
			000000000000 0a00000a`},
		{"ARP probe", probe, "10.0.0.10", `
			ffffffffffff 021122334455 0806
			0001 0800 06 04 0001
			021122334455 00000000
			000000000000 0a00000a`},
		{"unsolicited neighbour advertisement with override", Gratuitous, "2001:db8::10", `
			333300000001 021122334455 86dd
			60000000 0020 3a ff
			20010db8000000000000000000000010
			ff020000000000000000000000000001
			88 00 9274 20000000
			20010db8000000000000000000000010
			02 01 021122334455`},
		{"neighbour solicitation without a sender", probe, "2001:db8::10", `
			3333ff000010 021122334455 86dd
			60000000 0018 3a ff
			00000000000000000000000000000000
			ff0200000000000000000001ff000010
			87 00 4ccf 00000000
			20010db8000000000000000000000010`},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := c.build(ourMAC, netip.MustParseAddr(c.addr))
			if err != nil {
				t.Fatal(err)
			}
			want := unhex(t, c.want)
			if diff := cmp.Diff(hex.Dump(want), hex.Dump(got)); diff != "" {
				t.Errorf("want -, got +\n%s", diff)
			}
			if sum := checksum(got); len(got) > ethernetLen+ipv6Len && sum != 0 {
				t.Errorf("the checksum is wrong by %#x", sum)
			}
		})
	}
}

// checksum adds up an ICMPv6 packet with its pseudo header; 0 is right.
func checksum(frame []byte) uint16 {
	if len(frame) < ethernetLen+ipv6Len {
		return 0
	}
	ip := frame[ethernetLen:]
	b := append([]byte{}, ip[8:40]...)
	b = append(b, 0, 0, ip[4], ip[5], 0, 0, 0, ip[6])
	b = append(b, ip[40:]...)
	sum := uint32(0)
	for i := 0; i+1 < len(b); i += 2 {
		sum += uint32(b[i])<<8 | uint32(b[i+1])
	}
	for sum>>16 != 0 {
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}

// TestReply: for IPv4 the frame is what the classic pen was seen to answer.
func TestReply(t *testing.T) {
	const owner = "021122334455"
	for _, c := range []struct{ name, question, want string }{
		{
			"ARP", "ffffffffffff 020000000002 0806 0001 0800 06 04 0001 020000000002 0a090001 000000000000 0a09000a",
			"020000000002" + owner + "0806 0001 0800 06 04 0002" + owner + "0a09000a 020000000002 0a090001",
		},
		{
			"neighbour discovery", "3333ff000010 020000000002 86dd 60000000 0020 3a ff fd090000000000000000000000000001 ff0200000000000000000001ff000010 8700 7d68 00000000 fd090000000000000000000000000010 0101 020000000002",
			"020000000002" + owner + "86dd 60000000 0020 3a ff fd090000000000000000000000000010 fd090000000000000000000000000001 8800 SUM 60000000 fd090000000000000000000000000010 0201" + owner,
		},
		{
			"duplicate address detection", "3333ff000010 020000000002 86dd 60000000 0018 3a ff 00000000000000000000000000000000 ff0200000000000000000001ff000010 8700 0000 00000000 fd090000000000000000000000000010",
			"333300000001" + owner + "86dd 60000000 0020 3a ff fd090000000000000000000000000010 ff020000000000000000000000000001 8800 SUM 20000000 fd090000000000000000000000000010 0201" + owner,
		},
	} {
		question, ok := Parse(unhex(t, c.question))
		got, err := Reply(ourMAC, question)
		if !ok || err != nil {
			t.Fatalf("%s: %t, %v", c.name, ok, err)
		}
		if sum := checksum(got); len(got) > ethernetLen+ipv6Len && sum != 0 {
			t.Errorf("%s: the checksum is wrong by %#x", c.name, sum)
		}
		want := strings.ReplaceAll(c.want, "SUM", "0000")
		if len(got) > ethernetLen+ipv6Len {
			got[56], got[57] = 0, 0
		}
		if diff := cmp.Diff(hex.Dump(unhex(t, want)), hex.Dump(got)); diff != "" {
			t.Errorf("%s: want -, got +\n%s", c.name, diff)
		}
	}
}

func TestClaims(t *testing.T) {
	const sender = "ffffffffffff 020000000066 "
	for _, c := range []struct {
		name, frame, addr, mac string
	}{
		{"ARP request by the owner", sender + "0806 0001 0800 06 04 0001 020000000077 0a00000a 000000000000 0a000001", "10.0.0.10", "02:00:00:00:00:77"},
		{"ARP reply, padded", sender + "0806 0001 0800 06 04 0002 020000000066 0a00000a 021122334455 0a000001 000000000000000000000000000000000000", "10.0.0.10", "02:00:00:00:00:66"},
		{"ARP probe", sender + "0806 0001 0800 06 04 0001 020000000066 00000000 000000000000 0a00000a", "", ""},
		{"ARP of other lengths", sender + "0806 0001 0800 08 04 0001 020000000066 0a00000a 000000000000 0a00000a 00000000", "", ""},
		{"ARP cut off", sender + "0806 0001 0800 06 04 0001 020000000066 0a00000a 0000", "", ""},
		{"advertisement with its option", sender + "86dd 60000000 0020 3a ff 20010db8000000000000000000000001 ff020000000000000000000000000001 88 00 0000 20000000 20010db8000000000000000000000010 02 01 020000000077", "2001:db8::10", "02:00:00:00:00:77"},
		{"advertisement without", sender + "86dd 60000000 0018 3a ff 20010db8000000000000000000000001 ff020000000000000000000000000001 88 00 0000 20000000 20010db8000000000000000000000010", "2001:db8::10", "02:00:00:00:00:66"},
		{"advertisement from afar", sender + "86dd 60000000 0018 3a fe 20010db8000000000000000000000001 ff020000000000000000000000000001 88 00 0000 20000000 20010db8000000000000000000000010", "", ""},
		{"advertisement cut off", sender + "86dd 60000000 0018 3a ff 20010db8000000000000000000000001 ff020000000000000000000000000001 88 00 0000 20000000 20010db8", "", ""},
		{"solicitation of a sender", sender + "86dd 60000000 0020 3a ff 20010db8000000000000000000000010 ff0200000000000000000001ff000001 87 00 0000 00000000 20010db8000000000000000000000001 01 01 020000000077", "2001:db8::10", "02:00:00:00:00:77"},
		{"solicitation of nobody", sender + "86dd 60000000 0018 3a ff 00000000000000000000000000000000 ff0200000000000000000001ff000010 87 00 0000 00000000 20010db8000000000000000000000010", "", ""},
		{"an echo request", sender + "86dd 60000000 0008 3a ff 20010db8000000000000000000000010 ff020000000000000000000000000001 80 00 0000 00000000", "", ""},
		{"other protocol", sender + "0800 4500", "", ""},
		{"short", "ffff", "", ""},
	} {
		m, _ := Parse(unhex(t, c.frame))
		addr, mac, ok := m.Sender, m.MAC, m.Claims()
		if ok != (c.addr != "") {
			t.Errorf("%s: claims %v: %v", c.name, addr, ok)
			continue
		}
		if ok && (addr.String() != c.addr || mac.String() != c.mac) {
			t.Errorf("%s: %v is at %v, want %s at %s", c.name, addr, mac, c.addr, c.mac)
		}
	}
}

// Two kinds of frames count beside claims: probes of who wants an address, and answers
// to this machine.
func TestSeeksAndReplies(t *testing.T) {
	const all, us = "ffffffffffff 020000000066 ", "020000000011 020000000066 "
	for _, c := range []struct {
		name, frame, seeks string
		replies            bool
	}{
		{"ARP probe", all + "0806 0001 0800 06 04 0001 020000000066 00000000 000000000000 0a00000a", "10.0.0.10", false},
		{"ARP request of an owner", us + "0806 0001 0800 06 04 0001 020000000066 0a000001 000000000000 0a00000a", "", false},
		{"ARP reply to us", us + "0806 0001 0800 06 04 0002 020000000066 0a000001 020000000011 0a00000b", "", true},
		{"ARP reply to all", all + "0806 0001 0800 06 04 0002 020000000066 0a000001 020000000011 0a00000b", "", false},
		{"duplicate address detection", all + "86dd 60000000 0018 3a ff 00000000000000000000000000000000 ff0200000000000000000001ff000010 87 00 0000 00000000 20010db8000000000000000000000010", "2001:db8::10", false},
		{"solicitation of a sender", us + "86dd 60000000 0020 3a ff 20010db8000000000000000000000010 ff0200000000000000000001ff000001 87 00 0000 00000000 20010db8000000000000000000000001 01 01 020000000077", "", false},
		{"advertisement to us", us + "86dd 60000000 0018 3a ff 20010db8000000000000000000000001 ff020000000000000000000000000001 88 00 0000 20000000 20010db8000000000000000000000010", "", true},
		{"other protocol", us + "0800 4500", "", false},
	} {
		frame := unhex(t, c.frame)
		m, _ := Parse(frame)
		addr, mac, ok := m.Target, m.MAC, m.Probes()
		if ok != (c.seeks != "") || ok && (addr.String() != c.seeks || mac.String() != "02:00:00:00:00:66") {
			t.Errorf("%s: %v asks for %v: %t, want %q", c.name, mac, addr, ok, c.seeks)
		}
		if replies := m.Reply && m.To.String() == "02:00:00:00:00:11"; replies != c.replies {
			t.Errorf("%s: an answer to us: %t, want %t", c.name, replies, c.replies)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, a := range []string{"10.0.0.10", "2001:db8::10"} {
		for _, build := range []func(net.HardwareAddr, netip.Addr) ([]byte, error){Gratuitous, probe} {
			frame, err := build(ourMAC, netip.MustParseAddr(a))
			if err != nil {
				f.Fatal(err)
			}
			f.Add(frame)
		}
	}
	f.Fuzz(func(t *testing.T, frame []byte) {
		m, ok := Parse(frame)
		switch {
		case !ok && (m.Claims() || m.Probes()):
			t.Errorf("%x: no message, and says %+v", frame, m)
		case ok && (len(m.MAC) != 6 || len(m.To) != 6 || !m.Sender.IsValid() || m.Claims() && m.Probes()):
			t.Errorf("%x: %+v", frame, m)
		}
		if ok && !m.Reply {
			if _, err := Reply(ourMAC, m); err != nil {
				t.Errorf("%x: no answer to it: %v", frame, err)
			}
		}
	})
}
