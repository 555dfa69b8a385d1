package kernelpath

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/cilium/ebpf"

	"pen/internal/base/checksum"
)

// What a program decides.
const (
	verdictNext     = ^uint32(0)
	verdictDrop     = 2
	verdictRedirect = 7
)

var be = binary.BigEndian

// A frame is an IP packet on Ethernet. Its checksums are computed from scratch when it is encoded.
type frame struct {
	from, to           netip.Addr
	class, hops        uint8
	ipOptions, padding []byte
	protocol           uint8
	l4                 []byte
}

func (f frame) ip() []byte {
	l4 := slices.Clone(f.l4)
	addresses := append(f.from.AsSlice(), f.to.AsSlice()...)
	pseudo := be.AppendUint16(append(slices.Clone(addresses), 0, f.protocol), uint16(len(l4)))
	at := map[uint8]int{1: 2, 6: 16, 58: 2}[f.protocol]
	if f.protocol == 1 {
		pseudo = nil
	}
	clear(l4[at : at+2])
	be.PutUint16(l4[at:], checksum.Internet(pseudo, append(l4[:len(l4):len(l4)], make([]byte, len(l4)%2)...)))
	if f.from.Is6() {
		header := be.AppendUint16(be.AppendUint32(nil, 6<<28|uint32(f.class)<<20|0x12345), uint16(len(l4)))
		return slices.Concat(header, []byte{f.protocol, f.hops}, addresses, l4)
	}
	size := 20 + len(f.ipOptions)
	header := be.AppendUint16([]byte{0x40 | byte(size/4), f.class}, uint16(size+len(l4)))
	header = slices.Concat(header, []byte{0x12, 0x34, 0x40, 0, f.hops, f.protocol, 0, 0}, addresses, f.ipOptions)
	be.PutUint16(header[10:], checksum.Internet(header))
	return append(header, l4...)
}

func (f frame) bytes() []byte {
	etherType := []byte{0x08, 0x00}
	if f.from.Is6() {
		etherType = []byte{0x86, 0xdd}
	}
	return slices.Concat(make([]byte, 12), etherType, f.ip(), f.padding)
}

// A header is what matters of a TCP segment.
type header struct {
	seq, ack         uint32
	flags            uint8
	window           uint16
	options, payload []byte
}

func tcpFrame(from, to netip.AddrPort, h header) frame {
	b := be.AppendUint32(be.AppendUint32(be.AppendUint16(be.AppendUint16(nil, from.Port()), to.Port()), h.seq), h.ack)
	b = be.AppendUint16(append(b, byte(5+len(h.options)/4)<<4, h.flags), h.window)
	return frame{from: from.Addr(), to: to.Addr(), hops: 64, protocol: 6, l4: slices.Concat(b, make([]byte, 4), h.options, h.payload)}
}

// from returns the frame that arrives from a side, and to the one that is sent to it.
func (j *Joined) from(s Side, h header) frame { return tcpFrame(j.Flow(s).Remote, j.Flow(s).Local, h) }

func (j *Joined) to(s Side, h header) frame { return tcpFrame(j.Flow(s).Local, j.Flow(s).Remote, h) }

// translate is the model of the ingress program: a number means to the receiver what it meant to
// the sender, counted from the promotion.
func translate(from, to peer, h header) header {
	acknowledged := func(n uint32) uint32 { return to.seq + (n - from.ack) }
	out := header{seq: to.ack + (h.seq - from.seq), flags: h.flags & 0x3f, options: slices.Clone(h.options), payload: h.payload}
	if h.flags&flagACK != 0 {
		out.ack = acknowledged(h.ack)
	}
	if h.window > 0 {
		out.window = uint16(min(max(int(h.window)<<from.scale>>to.ownScale, 1), 65535))
	}
	seen := map[byte]bool{}
	for rest := out.options; len(rest) > 1 && rest[0] != 0; {
		if rest[0] == 1 {
			rest = rest[1:]
			continue
		}
		if rest[1] < 2 || int(rest[1]) > len(rest) {
			break
		}
		kind, option := rest[0], rest[:rest[1]]
		timestamps, sack := kind == 8 && len(option) == 10 && !seen[kind], kind == 5 && len(option)%8 == 2 && !seen[kind]
		rest, seen[kind] = rest[len(option):], true
		switch {
		case timestamps && !to.timestamps, sack && !to.sack:
			copy(option, bytes.Repeat([]byte{1}, len(option)))
		case timestamps:
			be.PutUint32(option[2:], to.ownClock+(be.Uint32(option[2:])-from.clock))
			be.PutUint32(option[6:], to.clock+(be.Uint32(option[6:])-from.ownClock))
		case sack:
			for edges := option[2:]; len(edges) > 0; edges = edges[4:] {
				be.PutUint32(edges, acknowledged(be.Uint32(edges)))
			}
		}
	}
	return out
}

func randomBytes(r *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(r.Uint32())
	}
	return b
}

// randomOptions returns options at any alignment, some of them repeated, malformed or cut off.
func randomOptions(r *rand.Rand) (b []byte) {
	option := func(kind byte, n int) []byte { return append([]byte{kind, byte(2 + n)}, randomBytes(r, n)...) }
	if r.IntN(4) == 0 {
		return append([]byte{1, 1}, option(8, 8)...)
	}
	for range r.IntN(6) {
		b = append(b, [][]byte{
			{1},
			{1, 1},
			bytes.Repeat([]byte{1}, r.IntN(30)),
			option(8, 8), option(8, 8), option(5, 8*r.IntN(5)), option(5, 8+8*r.IntN(2)),
			option([]byte{5, 8, 30}[r.IntN(3)], r.IntN(12)), randomBytes(r, 2),
		}[r.IntN(9)]...)
	}
	b = append(b, 0, 0, 0)
	return b[:min(len(b)&^3, 40)]
}

// A bench is a Path that is not attached, and gets its frames from the test.
type bench struct {
	t *testing.T
	*Path
}

func newBench(t *testing.T, capacity int) bench {
	t.Parallel()
	return bench{t, load(newMachine(t), capacity, 1, 1)}
}

// arrives runs the ingress program.
func (b bench) arrives(in []byte) (verdict uint32, out []byte) {
	b.t.Helper()
	options := ebpf.RunOptions{Data: in, DataOut: make([]byte, len(in)+256)}
	verdict, err := b.objects.Ingress.Run(&options)
	must(b.t, err)
	return verdict, options.DataOut
}

func (b bench) expect(in frame, verdict uint32, want frame) {
	b.t.Helper()
	gotVerdict, got := b.arrives(in.bytes())
	if gotVerdict != verdict || verdict != verdictDrop && !sameFrame(got, want.bytes()) {
		b.t.Fatalf("verdict %d, want %d\n  in %x\n got %x\nwant %x", int32(gotVerdict), int32(verdict), in.bytes(), got, want.bytes())
	}
}

// sameFrame allows for the two forms of a checksum of zero.
func sameFrame(a, b []byte) bool {
	for ; len(a) > 1 && len(b) > 1; a, b = a[2:], b[2:] {
		if be.Uint16(a)%0xffff != be.Uint16(b)%0xffff {
			return false
		}
	}
	return bytes.Equal(a, b)
}

func TestRandomFramesMatchTheModel(t *testing.T) {
	b := newBench(t, 1)
	seed := rand.Uint64()
	t.Log("seed", seed)
	r := rand.New(rand.NewPCG(seed, 0))
	for i := range 200 {
		j := randomJoined(r, i%2 == 0)
		must(t, b.Install(j))
		for range 25 {
			s := Side(r.IntN(2))
			h := header{
				seq: r.Uint32(), ack: r.Uint32(), flags: uint8(r.Uint32())&^(flagSYN|flagRST) | flagACK,
				window: uint16(r.Uint32() >> (16 + r.IntN(17))), options: randomOptions(r), payload: randomBytes(r, r.IntN(2)*r.IntN(200)),
			}
			if r.IntN(10) == 0 {
				h.flags = h.flags&^flagACK | flagRST | uint8(r.IntN(2))*flagACK
			}
			in, want := j.from(s, h), j.to(s.other(), translate(j.peers[s], j.peers[s.other()], h))
			in.class, in.hops, in.ipOptions, in.padding = uint8(r.Uint32()), uint8(r.Uint32()), bytes.Repeat([]byte{1}, 4*r.IntN(2)*r.IntN(11)), make([]byte, r.IntN(7))
			want.ipOptions, want.padding = in.ipOptions, in.padding
			switch {
			case r.IntN(10) == 0:
				in.l4[r.IntN(4)]++ // another port
				b.expect(in, verdictNext, in)
			case in.class&3 == 3:
				b.expect(in, verdictDrop, frame{})
			default:
				b.expect(in, verdictRedirect, want)
			}
		}
		b.Remove(j)
	}
}

func TestWrongChecksumStaysWrong(t *testing.T) {
	b, j := newBench(t, 1), randomJoined(rand.New(rand.NewPCG(1, 1)), false)
	must(t, b.Install(j))
	h := header{flags: flagACK, payload: []byte("intact")}
	in, want := j.from(Client, h).bytes(), j.to(Server, translate(j.peers[Client], j.peers[Server], h)).bytes()
	in[len(in)-1]++
	want[len(want)-1]++
	if _, got := b.arrives(in); !bytes.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestPacketTooBig(t *testing.T) {
	b, r := newBench(t, 2), rand.New(rand.NewPCG(1, 1))
	for ipv6, floor := range map[bool]uint32{false: 576, true: 1280} {
		j := randomJoined(r, ipv6)
		must(t, b.Install(j))
		tooBig := func(from, to netip.Addr, mtu uint32, about frame) frame {
			quote := about.ip()[:len(about.ip())-12] // up to the sequence number
			if ipv6 {
				return frame{from: from, to: to, hops: 64, protocol: 58, l4: append(be.AppendUint32([]byte{2, 0, 0, 0}, mtu), quote...)}
			}
			return frame{from: from, to: to, hops: 64, protocol: 1, l4: append(be.AppendUint32([]byte{3, 4, 0, 0}, mtu), quote...)}
		}
		router := virtual(ipv6, Client).Next()
		for _, s := range sides {
			about := func(offset, mtu uint32) frame {
				return tooBig(router, virtual(ipv6, s), mtu, j.to(s, header{seq: j.peers[s].ack + offset}))
			}
			for _, step := range []struct{ offset, mtu, want uint32 }{
				{100, floor - 1, 0}, {1 << 22, floor, 0}, {100, 1400, 1400}, {100, 1450, 1400}, {100, floor, floor},
			} {
				b.expect(about(step.offset, step.mtu), verdictDrop, frame{})
				if entries, err := b.read(j); err != nil || entries[s.other()].MTU != uint64(step.want) {
					t.Errorf("%+v: got the MTU %d, %v", step, entries[s.other()].MTU, err)
				}
			}
		}
	}
}

// Each piece is the segment that its sender would have made. Damage anywhere spoils every piece.
func TestPiecesMatchTheModel(t *testing.T) {
	const flagPSH, flagURG = 8, 32
	b, r := newBench(t, 1), rand.New(rand.NewPCG(1, 1))
	for i := range 200 {
		j, size, urgent := randomJoined(r, i%2 == 0), 128*(3+r.IntN(8)), r.IntN(2)*r.IntN(3000)
		whole := header{seq: r.Uint32(), flags: flagACK | flagPSH | flagFIN, options: randomOptions(r), payload: randomBytes(r, size+1+r.IntN(2000))}
		part := func(from, to int) []byte {
			h := whole
			h.seq, h.payload, h.flags = h.seq+uint32(from), h.payload[from:to], h.flags|bit(urgent > from, flagURG)
			h.flags &^= bit(to < len(whole.payload), flagPSH|flagFIN)
			f := j.to(Client, h)
			be.PutUint16(f.l4[18:], uint16(max(urgent-from, 0)))
			return f.bytes()
		}
		in, damaged := part(0, len(whole.payload)), i%5 == 0
		if damaged {
			in[len(in)-1]++
			whole.payload[len(whole.payload)-1]++
		}
		for from := 0; from < len(whole.payload); from += size {
			if got, want := b.cut(in, from, size), part(from, min(from+size, len(whole.payload))); sameFrame(got, want) == damaged {
				t.Fatalf("%d bytes from %d on, damaged: %v\n got %x\nwant %x", size, from, damaged, got, want)
			}
		}
	}
}

// cut runs the egress program on a copy that the ingress program has made for a piece.
func (b bench) cut(in []byte, from, size int) []byte {
	b.t.Helper()
	skb := [17]uint32{8: b.control.priority | piecePriority, 12: uint32(from), 13: uint32(size)} // struct __sk_buff, up to cb
	options := ebpf.RunOptions{Data: in, DataOut: make([]byte, len(in)+256), Context: skb}
	if verdict, err := b.objects.Egress.Run(&options); err != nil || verdict != verdictRedirect {
		b.t.Fatalf("verdict %d, %v", int32(verdict), err)
	}
	return options.DataOut
}

// Numbers in the scripts count from the promotion. Both peers have windows of 1000 bytes.
func TestWhatIsBelieved(t *testing.T) {
	type packet struct {
		from     Side
		flags    uint8
		seq, ack uint32
		payload  int
	}
	const far = 3 << 30 // carried by an earlier node
	data := packet{Client, flagACK, 0, 0, 100}
	for name, test := range map[string]struct {
		packets []packet
		want    Status
	}{
		"exact reset":             {[]packet{{Server, flagRST, 0, 0, 0}}, Status{End: ResetByServer}},
		"reset after data":        {[]packet{data, {Client, flagRST, 100, 0, 0}}, Status{End: ResetByClient}},
		"reset guessed in window": {[]packet{{Client, flagRST, 100, 0, 0}}, Status{}},
		"reset before the window": {[]packet{{Client, flagACK, 1<<32 - 1, 0, 0}, {Client, flagRST, 1<<32 - 1, 0, 0}}, Status{}},
		"reset beyond the window": {[]packet{{Client, flagACK, 1001, 0, 0}, {Client, flagRST, 1001, 0, 0}}, Status{}},
		"reset after a forgery": {
			[]packet{{Client, flagACK, 100, 1<<32 - 1<<20, 0}, {Client, flagRST, 100, 0, 0}}, Status{},
		},
		"reset that was exact once": {
			[]packet{data, {Server, flagACK, 0, 100, 0}, {Client, flagRST, 0, 0, 0}},
			Status{Bytes: [2]uint64{100, 0}, Total: [2]uint64{100, 0}},
		},
		"inherited reset, unverified": {[]packet{{Client, flagRST, far, 0, 0}}, Status{}},
		"inherited reset, verified": {
			[]packet{{Server, flagACK, 0, far, 0}, {Client, flagRST, far, 0, 0}}, Status{Total: [2]uint64{far, 0}, End: ResetByClient},
		},
		"FINs that nobody takes": {[]packet{{Client, flagACK | flagFIN, 5000, 0, 0}, {Server, flagACK | flagFIN, 5000, 0, 0}}, Status{}},
		"forged FIN after the real one": {
			[]packet{{Client, flagACK | flagFIN, 0, 0, 0}, {Server, flagACK, 0, 1, 0}, {Client, flagACK | flagFIN, 5000, 0, 0}},
			Status{Fin: [2]bool{Client: true}},
		},
		"close": {
			[]packet{{Server, flagACK | flagFIN, 0, 0, 10}, {Client, flagACK | flagFIN, 0, 11, 0}, {Server, flagACK, 11, 1, 0}},
			Status{Bytes: [2]uint64{0, 10}, Total: [2]uint64{0, 10}, Fin: [2]bool{true, true}, FirstFin: Server, End: Closed},
		},
		"retransmission": {
			[]packet{data, data, {Server, flagACK, 0, 100, 0}}, Status{Bytes: [2]uint64{100, 0}, Total: [2]uint64{100, 0}},
		},
		"reordered acknowledgements": {
			[]packet{data, {Server, flagACK, 0, 100, 0}, {Server, flagACK, 0, 50, 0}}, Status{Bytes: [2]uint64{100, 0}, Total: [2]uint64{100, 0}},
		},
		"forged acknowledgement": {
			[]packet{data, {Server, flagACK, 0, 1 << 20, 0}, {Server, flagACK, 0, 50, 0}}, Status{Bytes: [2]uint64{50, 0}, Total: [2]uint64{50, 0}},
		},
		"SYN": {[]packet{{Client, flagSYN, 5000, 0, 0}}, Status{}},
	} {
		t.Run(name, func(t *testing.T) {
			b, j := newBench(t, 1), randomJoined(rand.New(rand.NewPCG(1, 1)), false)
			for s := range j.peers {
				j.peers[s].window, j.peers[s].scale = 1000, 0
			}
			must(t, b.Install(j))
			for _, p := range test.packets {
				h := header{seq: j.peers[p.from].seq + p.seq, ack: j.peers[p.from].ack + p.ack, flags: p.flags, window: 1000, payload: make([]byte, p.payload)}
				if verdict, _ := b.arrives(j.from(p.from, h).bytes()); verdict != verdictRedirect {
					t.Fatalf("%+v was not forwarded: %d", p, int32(verdict))
				}
			}
			got, err := b.Read(j)
			got.Idle, got.Silent, got.Unheard = test.want.Idle, test.want.Silent, test.want.Unheard
			if err != nil || got != test.want {
				t.Errorf("got %+v, %v; want %+v", got, err, test.want)
			}
		})
	}
}

// Whatever follows the ports of a joined connection, the packet never reaches the stack, which would
// reset the connection, and its payload is never changed.
func FuzzIngress(f *testing.F) {
	p := load(newMachine(f), 2, 1, 1)
	r := rand.New(rand.NewPCG(1, 1))
	connections := map[bool]*Joined{false: randomJoined(r, false), true: randomJoined(r, true)}
	for range 20 {
		f.Add(r.IntN(2) == 0, randomBytes(r, 16+r.IntN(80)))
	}
	f.Fuzz(func(t *testing.T, ipv6 bool, rest []byte) {
		if len(rest) < 16 || len(rest) > 1400 {
			return
		}
		j := connections[ipv6]
		must(t, p.Install(j))
		defer p.Remove(j)
		in := j.from(Client, header{})
		in.l4 = append(in.l4[:4], rest...)
		verdict, out := bench{t, p}.arrives(in.bytes())
		if verdict != verdictDrop && (verdict != verdictRedirect || !bytes.HasSuffix(out, in.l4[in.l4[12]>>4*4:])) {
			t.Fatalf("verdict %d, and %x", int32(verdict), out)
		}
	})
}
