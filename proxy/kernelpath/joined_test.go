package kernelpath

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"testing"

	"pen/internal/base/inet"
)

// randomJoined returns a connection between peers of any kind.
func randomJoined(r *rand.Rand, ipv6 bool) *Joined {
	addrPort := func(addr netip.Addr) netip.AddrPort { return netip.AddrPortFrom(addr, uint16(1+r.IntN(65535))) }
	j := new(Joined)
	for _, s := range sides {
		remote := virtual(ipv6, s).AsSlice()
		for i := 1; i < len(remote); i++ {
			remote[i] = byte(r.Uint32())
		}
		addr, _ := netip.AddrFromSlice(remote)
		j.peers[s] = peer{
			flow: inet.Flow{Local: addrPort(virtual(ipv6, s)), Remote: addrPort(addr)},
			seq:  r.Uint32(), ack: r.Uint32(), window: r.Uint32N(1 << 20), clock: r.Uint32(), ownClock: r.Uint32(),
			scale: uint8(r.IntN(15)), ownScale: uint8(r.IntN(15)), timestamps: r.IntN(4) > 0, sack: r.IntN(4) > 0,
		}
	}
	return j
}

// virtual returns the virtual address towards a side.
func virtual(ipv6 bool, s Side) netip.Addr {
	if ipv6 {
		return netip.MustParseAddr([]string{"fd00:9::100", "fd00:7::100"}[s])
	}
	return netip.MustParseAddr([]string{"10.9.0.100", "10.7.0.100"}[s])
}

func TestJoinedSurvivesItsEncoding(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for i := range 200 {
		want := randomJoined(r, i%2 == 0)
		b := want.Append(nil)
		got, rest, err := ParseJoined(append(b, "more"...))
		if err != nil || got != *want || string(rest) != "more" {
			t.Fatalf("got %+v, %q, %v; want %+v", got, rest, err, *want)
		}
		if _, _, err := ParseJoined(b[:i%len(b)]); err == nil {
			t.Fatalf("%d of %d bytes were accepted", i%len(b), len(b))
		}
	}
}

func FuzzParseJoined(f *testing.F) {
	r := rand.New(rand.NewPCG(1, 1))
	f.Add(randomJoined(r, false).Append(nil))
	f.Add(randomJoined(r, true).Append(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		j, rest, err := ParseJoined(b)
		if err != nil {
			return
		}
		if again := append(j.Append(nil), rest...); !bytes.Equal(again, b) {
			t.Fatalf("encoded again as %x", again)
		}
		for _, s := range sides {
			if f := j.Flow(s); f.UDP || !f.Remote.IsValid() || f.Remote.Addr().Is6() != j.Flow(Client).Local.Addr().Is6() {
				t.Fatalf("accepted the flow %v", f)
			}
		}
	})
}
