package direct

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"
)

// ethernet appends an Ethernet header to b.
func ethernet(b []byte, to, from mac, kind uint16) []byte {
	b = append(b, to[:]...)
	b = append(b, from[:]...)
	return binary.BigEndian.AppendUint16(b, kind)
}

// The fields of the tarpit's SYN-ACK. The sequence number is the original's. The window is tiny and
// data is never acknowledged, so the peer waits until it times out.
const (
	tarpitSequence = 42
	tarpitWindow   = 3
	tarpitTTL      = 64
)

// appendSYNACK accepts the connection that a SYN asks for. syn is what frame was parsed to.
func appendSYNACK(b []byte, ourMAC mac, frame []byte, syn packet) []byte {
	to := mac(frame[6:12])
	if syn.dst.Is4() {
		b = ethernet(b, to, ourMAC, etherTypeIPv4)
		ip := len(b)
		b = append(b, 0x45, 0, 0, ipv4Len+tcpLen, 0, 0, 0x40, 0, tarpitTTL, tcp, 0, 0) // do not fragment
		b = appendAddr(appendAddr(b, syn.dst), syn.src)
		binary.BigEndian.PutUint16(b[ip+10:], checksum(b[ip:], 0))
	} else {
		b = ethernet(b, to, ourMAC, etherTypeIPv6)
		b = append(b, 0x60, 0, 0, 0, 0, tcpLen, tcp, tarpitTTL)
		b = appendAddr(appendAddr(b, syn.dst), syn.src)
	}
	head := len(b)
	b = binary.BigEndian.AppendUint16(b, syn.dport)
	b = binary.BigEndian.AppendUint16(b, syn.sport)
	b = binary.BigEndian.AppendUint32(b, tarpitSequence)
	b = binary.BigEndian.AppendUint32(b, binary.BigEndian.Uint32(frame[syn.payload+4:])+1)
	b = append(b, tcpLen/4<<4, flagSYN|flagACK)
	b = binary.BigEndian.AppendUint16(b, tarpitWindow)
	b = append(b, 0, 0, 0, 0)
	binary.BigEndian.PutUint16(b[head+16:], checksum(b[head:], pseudoHeaderSum(syn.dst, syn.src, tcp, tcpLen)))
	return b
}

const flagFIN, flagSYN, flagRST, flagACK = 1, 2, 4, 16

// isSYN reports whether a segment asks for a new connection.
func (p *packet) isSYN() bool {
	return p.kind == segment && p.proto == tcp && p.flags&(flagFIN|flagSYN|flagRST|flagACK) == flagSYN
}

func appendAddr(b []byte, a netip.Addr) []byte {
	if a.Is4() {
		four := a.As4()
		return append(b, four[:]...)
	}
	sixteen := a.As16()
	return append(b, sixteen[:]...)
}

// pseudoHeaderSum is the sum of what a checksum counts beside the message.
func pseudoHeaderSum(from, to netip.Addr, proto uint8, size int) uint32 {
	var b [32]byte
	return sum(appendAddr(appendAddr(b[:0], from), to)) + uint32(proto) + uint32(size)
}

func sum(b []byte) (s uint32) {
	for len(b) >= 2 {
		s += uint32(b[0])<<8 | uint32(b[1])
		b = b[2:]
	}
	if len(b) == 1 {
		s += uint32(b[0]) << 8
	}
	return s
}

// checksum is the Internet checksum (RFC 1071), for at most a few kilobytes.
func checksum(b []byte, more uint32) uint16 {
	s := sum(b) + more
	for s > 0xffff {
		s = s&0xffff + s>>16
	}
	return ^uint16(s)
}

// tarpit answers a SYN to an address of the tarpit.
func (f *frameHandler) tarpit(rt *routeTable, frame []byte, k *packet, b []byte, answers bool, now time.Time) (action, []byte) {
	if !answers || !k.isSYN() || !rt.inTarpit(k.dst) || rt.local[k.src] {
		return drop, b
	}
	if !f.tarpitLimit.allow() {
		f.totals.tarpitLimited.Add(1)
		return drop, b
	}
	f.totals.tarpitConns.Add(1)
	return replyFrame, appendSYNACK(b, rt.mac, frame, *k)
}

// rateLimiter is a token bucket whose rate per second and burst are both tarpitRate.
type rateLimiter struct {
	left float64
	last time.Time
}

// tarpitRate is for answers of the tarpit on one link.
const tarpitRate = 1000

// allow reports whether the rate permits another answer, and counts it.
func (r *rateLimiter) allow() bool {
	now := time.Now()
	r.left = min(tarpitRate, r.left+now.Sub(r.last).Seconds()*tarpitRate)
	r.last = now
	if r.left < 1 {
		return false
	}
	r.left--
	return true
}

// inTarpit reports whether the tarpit answers for an address: a list permits it, and it is not in
// use.
func (rt *routeTable) inTarpit(a netip.Addr) bool {
	if rt.routes[a] != nil || rt.local[a] || !a.IsValid() || a.IsUnspecified() || a.IsMulticast() || a == limitedBroadcast {
		return false
	}
	return slices.ContainsFunc(rt.tarpit, func(permits func(netip.Addr) bool) bool { return permits(a) })
}

var limitedBroadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})
