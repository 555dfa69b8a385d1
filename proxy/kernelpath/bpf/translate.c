// The two TC programs that carry joined connections. DESIGN.md explains them, entry_linux.go repeats the
// structures for Go, and `go generate` compiles this file to translate.o.

#include <linux/bpf.h>
#include <linux/pkt_cls.h>

#include <bpf/bpf_endian.h>
#include <bpf/bpf_helpers.h>

char pen_license[] SEC("license") = "Apache-2.0";

#define INLINE static __always_inline
#define NEXT TC_ACT_UNSPEC // not ours: on to the next filter, and the stack
#define DROP TC_ACT_SHOT

enum { L3 = 14, ETH_IPV4 = 0x0800, ETH_IPV6 = 0x86dd, ICMP = 1, TCP = 6, ICMPV6 = 58 };
enum { FIN = 1, SYN = 2, RST = 4, PSH = 8, ACK = 16, URG = 32, ECN_FLAGS = 0xc0, CONGESTED = 3 };
enum { OPTION_END = 0, OPTION_NOP = 1, OPTION_SACK = 5, OPTION_TIMESTAMPS = 8 };
enum { HOP_LIMIT = 64, MIN_MTU_IPV4 = 576, MIN_MTU_IPV6 = 1280 };
enum { LINKS = 1019 };
// A segment of up to MAX_SEGMENT bytes can be split, at multiples of CHUNK. MAX_ROOM is the limit of
// bpf_skb_adjust_room.
enum { MAX_SEGMENT = 12 << 10, CHUNK = 128, MAX_PIECES = 32, MAX_ROOM = 4092 };

// SLACK widens a window for numbers that may be one packet out of date.
#define SLACK 65536
// INJECTED is the top byte of the priority of packets that some pen has built, and OURS the tc_index
// of packets that these programs have sent. PIECE, in the priority, marks a copy that is yet to be cut.
#define INJECTED 0x70
#define OURS 0x7065
#define PIECE (1 << 23)

enum state { NARROW = 1, HOLD, FORWARD, ABORTED, RETIRED, LISTEN };
enum trait { CLIENT = 1, STRIP_TIMESTAMPS = 2, STRIP_SACK = 4, INHERITED = 8 };
enum end { CLOSED = 1, RESET };

// A key has the addresses and ports of the packets that one peer sends. An IPv4 address takes the
// first word.
struct key {
	__be32 source[4], destination[4];
	__be16 source_port, destination_port;
	__u32 ipv6;
};

// An entry belongs to one peer of a joined connection.
struct entry {
	struct key other; // the other peer
	__u32 seq_offset, ack_offset, tsval_offset, tsecr_offset;
	__u16 link; // towards the other peer, in control.ifindex
	__u8 state, traits, scale_in, scale_out;
	__u8 end;
	__u8 last_flags;
	__u64 mtu; // of the path to the other peer; 0: not known

	// What the peer has last sent, in its own numbers and unverified. In NARROW and HOLD: what the
	// local socket has last sent, and through which interface. In LISTEN: only the interface on
	// which the peer was heard.
	__u64 ack; // extended to 64 bits
	__u32 next_seq, window, tsval, tsecr;
	__u32 fin_seq; // the number that acknowledges its FIN
	__u32 ifindex;
	__u64 heard_at, payload_at, fin_at; // CLOCK_BOOTTIME; 0: never
	__u64 payload;                      // bytes, with retransmissions
};

struct control {
	__u64 deadline; // of the lease, in CLOCK_BOOTTIME
	__u64 since;    // before this, another node may have carried the connections
	__u32 priority; // of the packets that this instance builds; others may share the interface
	__u32 ifindex[LINKS];
};

struct {
	__uint(type, BPF_MAP_TYPE_HASH);
	__uint(max_entries, 2); // set by the loader
	__uint(map_flags, BPF_F_NO_PREALLOC);
	__type(key, struct key);
	__type(value, struct entry);
} pen_peers SEC(".maps");

struct {
	__uint(type, BPF_MAP_TYPE_ARRAY);
	__uint(max_entries, 1);
	__uint(map_flags, BPF_F_MMAPABLE);
	__type(key, __u32);
	__type(value, struct control);
} pen_control SEC(".maps");

// The clients' keys of connections that have ended, or may have.
struct {
	__uint(type, BPF_MAP_TYPE_RINGBUF);
	__uint(max_entries, 1 << 19);
} pen_ended SEC(".maps");

struct ipv4 {
	__u8 version_length, tos;
	__be16 length, id, fragment;
	__u8 ttl, protocol;
	__be16 checksum;
	__be32 source, destination;
};

struct ipv6 {
	__be32 version_class_label;
	__be16 length;
	__u8 protocol, hop_limit;
	__be32 source[4], destination[4];
};

struct tcp {
	__be16 source_port, destination_port;
	__be32 seq, ack;
	__u8 offset, flags;
	__be16 window, checksum, urgent;
	__be32 options[10];
};

// A packet is what is known from the IP header.
struct packet {
	struct key key;
	union {
		struct ipv4 v4;
		struct ipv6 v6;
	};
	__u32 l4, l4_length;
	__u8 protocol, ecn;
};

INLINE __be32 add(__be32 number, __u32 offset)
{
	return bpf_htonl(bpf_ntohl(number) + offset);
}

INLINE int near(__u32 a, __u32 b, __u32 distance)
{
	return a - b <= distance || b - a <= distance;
}

INLINE void copy_address(__be32 *to, const __be32 *from)
{
	to[0] = from[0], to[1] = from[1], to[2] = from[2], to[3] = from[3];
}

// parse fills in p, which must be zero, except for the ports. It fails for fragments. A tagged
// frame belongs to the VLAN's interface, and is seen again there.
INLINE int parse(struct __sk_buff *skb, struct packet *p)
{
	if (skb->vlan_present)
		return 0;
	if (skb->protocol == bpf_htons(ETH_IPV4)) {
		if (bpf_skb_load_bytes(skb, L3, &p->v4, sizeof p->v4) || p->v4.fragment & bpf_htons(0x3fff) ||
		    p->v4.version_length < 0x45 || p->v4.version_length > 0x4f)
			return 0;
		p->key.source[0] = p->v4.source, p->key.destination[0] = p->v4.destination;
		p->protocol = p->v4.protocol, p->ecn = p->v4.tos & 3;
		p->l4 = L3 + (p->v4.version_length & 15) * 4;
		// The frame may be padded. A length of 0 stands for a merged packet of more than 64 KiB.
		p->l4_length = (p->v4.length ? L3 + bpf_ntohs(p->v4.length) : skb->len) - p->l4;
	} else if (skb->protocol == bpf_htons(ETH_IPV6)) {
		if (bpf_skb_load_bytes(skb, L3, &p->v6, sizeof p->v6))
			return 0;
		copy_address(p->key.source, p->v6.source);
		copy_address(p->key.destination, p->v6.destination);
		p->key.ipv6 = 1;
		p->protocol = p->v6.protocol, p->ecn = bpf_ntohl(p->v6.version_class_label) >> 20 & 3;
		p->l4 = L3 + sizeof p->v6;
		p->l4_length = p->v6.length ? bpf_ntohs(p->v6.length) : skb->len - p->l4;
	} else {
		return 0;
	}
	return p->l4 <= skb->len && p->l4_length <= skb->len - p->l4;
}

INLINE struct control *control(void)
{
	__u32 zero = 0;
	return bpf_map_lookup_elem(&pen_control, &zero);
}

// leased returns the control block while the lease lasts.
INLINE struct control *leased(__u64 now)
{
	struct control *c = control();
	return c && now < c->deadline ? c : 0;
}

INLINE __u32 interface(const struct control *c, const struct entry *e)
{
	__u64 link = e->link;
	barrier_var(link);
	return link < LINKS ? c->ifindex[link] : 0;
}

INLINE int redirect(struct __sk_buff *skb, __u32 ifindex)
{
	skb->tc_index = OURS;
	return ifindex ? bpf_redirect_neigh(ifindex, 0, 0, 0) : DROP;
}

// readdress gives the packet the IP header that a local socket would send to the peer. The checksum
// at pseudo_checksum covers the addresses; 0 stands for none.
INLINE long readdress(struct __sk_buff *skb, struct packet *p, struct key *peer, __u32 pseudo_checksum)
{
	if (pseudo_checksum) {
		// A sum does not depend on the order of the two addresses.
		__s64 diff = bpf_csum_diff(p->key.source, 32, peer->source, 32, 0);
		if (bpf_l4_csum_replace(skb, pseudo_checksum, 0, diff, BPF_F_PSEUDO_HDR))
			return -1;
	}
	if (p->key.ipv6) {
		p->v6.version_class_label &= bpf_htonl(0xf00fffff);
		p->v6.hop_limit = HOP_LIMIT;
		copy_address(p->v6.source, peer->destination);
		copy_address(p->v6.destination, peer->source);
		return bpf_skb_store_bytes(skb, L3, &p->v6, sizeof p->v6, BPF_F_RECOMPUTE_CSUM);
	}
	struct ipv4 h = p->v4;
	h.tos = 0, h.ttl = HOP_LIMIT, h.source = peer->destination[0], h.destination = peer->source[0];
	__s64 diff = bpf_csum_diff((__be32 *)&p->v4, sizeof h, (__be32 *)&h, sizeof h, 0);
	return bpf_skb_store_bytes(skb, L3, &h, sizeof h, 0) ?:
		bpf_l3_csum_replace(skb, L3 + __builtin_offsetof(struct ipv4, checksum), 0, diff, 0);
}

// find_option returns offset << 8 | length of the first TCP option of a kind, or 0. It is global so
// that the verifier walks the loop only once.
__noinline int find_option(struct __sk_buff *skb, __u32 at, __u32 end, __u32 kind)
{
	for (int i = 0; i < 40; i++) {
		__u8 option[2] = {};
		if (at + 2 > end || bpf_skb_load_bytes(skb, at, option, 2) || option[0] == OPTION_END)
			break;
		if (option[0] == OPTION_NOP) {
			at++;
			continue;
		}
		if (option[1] < 2 || at + option[1] > end)
			break;
		if (option[0] == kind)
			return at << 8 | option[1];
		at += option[1];
	}
	return 0;
}

INLINE long blank(struct __sk_buff *skb, __u32 at, __u32 length)
{
	__u64 nops = 0x0101010101010101;
	return bpf_skb_store_bytes(skb, at, &nops, length, 0);
}

// translate_options rewrites timestamps and SACK blocks in the packet, wherever they are.
INLINE long translate_options(struct __sk_buff *skb, struct entry *e, __u32 from, __u32 end)
{
	__u32 timestamps = find_option(skb, from, end, OPTION_TIMESTAMPS);
	__u32 sack = find_option(skb, from, end, OPTION_SACK);
	__be32 pair[2] = {};
	long err = 0;

	if ((timestamps & 255) == 10) {
		__u32 at = timestamps >> 8;
		if (e->traits & STRIP_TIMESTAMPS) {
			err |= blank(skb, at, 2) | blank(skb, at + 2, 8);
		} else {
			err |= bpf_skb_load_bytes(skb, at + 2, pair, 8);
			e->tsval = bpf_ntohl(pair[0]), e->tsecr = bpf_ntohl(pair[1]);
			pair[0] = add(pair[0], e->tsval_offset), pair[1] = add(pair[1], e->tsecr_offset);
			err |= bpf_skb_store_bytes(skb, at + 2, pair, 8, 0);
		}
	}
	if ((sack & 7) != 2)
		return err;
	__u32 at = sack >> 8;
	int strip = e->traits & STRIP_SACK;
	if (strip)
		err |= blank(skb, at, 2);
	for (__u32 i = 2; i < 34 && i < (sack & 255); i += 8) {
		if (strip) {
			err |= blank(skb, at + i, 8);
			continue;
		}
		err |= bpf_skb_load_bytes(skb, at + i, pair, 8);
		pair[0] = add(pair[0], e->ack_offset), pair[1] = add(pair[1], e->ack_offset);
		err |= bpf_skb_store_bytes(skb, at + i, pair, 8, 0);
	}
	return err;
}

INLINE void report(struct key *key, struct entry *e)
{
	bpf_ringbuf_output(&pen_ended, e->traits & CLIENT ? key : &e->other, sizeof *key, 0);
}

// overtaken reports whether an acknowledgement is older than the one noted, and that one is credible.
INLINE int overtaken(struct entry *e, __u32 ack)
{
	if ((__s32)(ack - (__u32)e->ack) >= 0)
		return 0;
	struct entry *other = bpf_map_lookup_elem(&pen_peers, &e->other);
	return other && near((__u32)e->ack + e->ack_offset, other->next_seq, SLACK);
}

// note records what a peer has sent.
INLINE void note(struct entry *e, const struct tcp *t, __u32 payload, __u64 now, __u64 since)
{
	__u32 next_seq = bpf_ntohl(t->seq) + payload + (t->flags & FIN);
	if (payload) {
		e->payload += payload;
		if (next_seq != e->next_seq) // or else a keepalive with a byte of garbage
			e->payload_at = now;
	}
	e->next_seq = next_seq;
	__u32 ack = bpf_ntohl(t->ack);
	__u64 last = e->ack;
	if (e->heard_at <= since) // other nodes may have carried gigabytes: only a short step is one back
		e->ack = last + (__u32)(ack - (__u32)last + (1 << 24)) - (1 << 24);
	else if (!overtaken(e, ack))
		e->ack = last + (__s32)(ack - (__u32)last);
	e->window = (__u32)bpf_ntohs(t->window) << (e->scale_in & 15);
	e->last_flags = t->flags;
	e->heard_at = now;
}

INLINE int fin_acknowledged(const struct entry *e, const struct entry *other)
{
	return e->fin_at && e->fin_seq + e->seq_offset == (__u32)other->ack;
}

// note_close follows a peer that has sent a FIN. A FIN counts when the other peer acknowledges it.
INLINE void note_close(struct key *key, struct entry *e, struct entry *other, __u8 flags, __u64 now)
{
	if (flags & FIN && !fin_acknowledged(e, other))
		e->fin_seq = e->next_seq, e->fin_at = now;
	if (!e->end && !other->end && fin_acknowledged(e, other) && fin_acknowledged(other, e)) {
		e->end = CLOSED;
		report(key, e);
	}
}

// note_reset believes a reset that has the very number which the other peer expects. Elsewhere in
// the window, it must continue a packet whose acknowledgement fitted too.
INLINE void note_reset(struct key *key, struct entry *e, struct entry *other, __u32 seq)
{
	if (e->end || other->end)
		return;
	__u32 ahead = seq + e->seq_offset - (__u32)other->ack;
	if (!ahead || (ahead <= other->window && seq == e->next_seq &&
		       near((__u32)e->ack + e->ack_offset, other->next_seq, e->window + SLACK)))
		e->end = RESET;
	else if (e->last_flags & RST)
		return;
	e->last_flags = RST;
	report(key, e);
}

INLINE __be16 rescale(const struct entry *e, __u32 bytes)
{
	__u32 window = bytes >> (e->scale_out & 15);
	if (bytes && !window) // a small window must not become a closed one
		window = 1;
	return bpf_htons(window > 65535 ? 65535 : window);
}

// shrink_segments lowers the size of the segments into which the kernel will split a merged packet.
// No helper sets that size, but making room for a header lowers it, and removing the room need not
// raise it again.
INLINE long shrink_segments(struct __sk_buff *skb, __u32 size)
{
	// Older kernels can split a list of buffers only where they have merged it.
	if (bpf_skb_pull_data(skb, skb->len))
		return -1;
	for (int i = 0; i <= MAX_SEGMENT / MAX_ROOM && skb->gso_size > size; i++) {
		__s32 room = skb->gso_size - size;
		if (room > MAX_ROOM)
			room = MAX_ROOM;
		if (bpf_skb_adjust_room(skb, room, BPF_ADJ_ROOM_MAC, 0) ||
		    bpf_skb_adjust_room(skb, -room, BPF_ADJ_ROOM_MAC, BPF_F_ADJ_ROOM_FIXED_GSO))
			return -1;
	}
	return 0;
}

// split sends a translated packet in segments with at most size bytes of payload. A single segment is
// copied to the egress program once for each piece.
__noinline int split(struct __sk_buff *skb, __u32 ifindex, __u32 priority, __u32 payload, __u32 size)
{
	if (skb->gso_size)
		return shrink_segments(skb, size) ? DROP : redirect(skb, ifindex);
	size -= size % CHUNK;
	skb->priority = priority | PIECE, skb->tc_index = 0;
	for (__u32 i = 0; i < MAX_PIECES && i * size < payload; i++) {
		skb->cb[0] = i * size, skb->cb[1] = size;
		bpf_clone_redirect(skb, ifindex, 0);
	}
	return TC_ACT_STOLEN;
}

// cut_chunk moves a chunk of the payload to the front if it belongs to the piece, and otherwise takes
// it out of the checksum. A checksum that was computed anew would hide a damaged byte.
__noinline int cut_chunk(struct __sk_buff *skb, __u32 checksum, __u32 data, __u32 at, __u32 payload)
{
	__be32 chunk[CHUNK / 4] = {};
	__u32 to = at - skb->cb[0];
	__u64 last = payload - at - 1;
	barrier_var(last);
	if (last >= CHUNK)
		last = CHUNK - 1;
	if (bpf_skb_load_bytes(skb, data + at, chunk, last + 1))
		return -1;
	if (to < skb->cb[1])
		return bpf_skb_store_bytes(skb, data + to, chunk, last + 1, 0);
	return bpf_l4_csum_replace(skb, checksum, 0, bpf_csum_diff(chunk, CHUNK, 0, 0, 0), 0);
}

__noinline int cut_payload(struct __sk_buff *skb, __u32 checksum, __u32 data, __u32 payload)
{
	for (__u32 at = 0; at < MAX_SEGMENT && at < payload; at += CHUNK)
		if (cut_chunk(skb, checksum, data, at, payload))
			return -1;
	return 0;
}

// truncate ends the packet after l4_length bytes of TCP.
INLINE long truncate(struct __sk_buff *skb, struct packet *p, __u32 checksum, __u32 l4_length)
{
	if (bpf_l4_csum_replace(skb, checksum, bpf_htons(p->l4_length), bpf_htons(l4_length), BPF_F_PSEUDO_HDR | 2) ||
	    bpf_skb_change_tail(skb, p->l4 + l4_length, 0))
		return -1;
	__be16 length = bpf_htons(p->key.ipv6 ? l4_length : p->l4 - L3 + l4_length);
	if (p->key.ipv6)
		return bpf_skb_store_bytes(skb, L3 + __builtin_offsetof(struct ipv6, length), &length, 2, 0);
	return bpf_skb_store_bytes(skb, L3 + __builtin_offsetof(struct ipv4, length), &length, 2, 0) ?:
		bpf_l3_csum_replace(skb, L3 + __builtin_offsetof(struct ipv4, checksum), p->v4.length, length, 2);
}

// cut reduces a copy from split to its piece: cb[1] bytes of the payload, from cb[0] on.
INLINE long cut(struct __sk_buff *skb)
{
	struct packet p = {};
	struct tcp t = {};
	if (!parse(skb, &p) || bpf_skb_load_bytes(skb, p.l4, &t, 20))
		return -1;
	__u32 from = skb->cb[0], size = skb->cb[1], header = (t.offset >> 4) * 4, payload = p.l4_length - header;
	if (payload > MAX_SEGMENT || from >= payload)
		return -1;

	__s64 diff = bpf_csum_diff((__be32 *)&t, 20, 0, 0, 0);
	t.seq = add(t.seq, from);
	if (size < payload - from)
		t.flags &= ~(FIN | PSH);
	else
		size = payload - from;
	if (bpf_ntohs(t.urgent) > from)
		t.urgent = bpf_htons(bpf_ntohs(t.urgent) - from);
	else
		t.urgent = 0, t.flags &= ~URG;
	diff = bpf_csum_diff(0, 0, (__be32 *)&t, 20, diff);

	__u32 checksum = p.l4 + __builtin_offsetof(struct tcp, checksum);
	if (bpf_skb_store_bytes(skb, p.l4, &t, 20, 0) || bpf_l4_csum_replace(skb, checksum, 0, diff, 0))
		return -1;
	return cut_payload(skb, checksum, p.l4 + header, payload) ?: truncate(skb, &p, checksum, header + size);
}

INLINE int forward_tcp(struct __sk_buff *skb, struct packet *p)
{
	struct tcp in = {}, out = {};
	if (bpf_skb_load_bytes(skb, p->l4, &in, 20))
		return NEXT;
	p->key.source_port = in.source_port, p->key.destination_port = in.destination_port;
	struct entry *e = bpf_map_lookup_elem(&pen_peers, &p->key);
	if (e && e->state == LISTEN)
		e->ifindex = skb->ifindex;
	if (!e || (e->state != FORWARD && e->state != ABORTED))
		return NEXT;

	// From here on, a packet that went to the stack would be answered with a reset.
	__u64 now = bpf_ktime_get_boot_ns();
	struct control *c = leased(now);
	__u64 length = (in.offset >> 4) * 4;
	barrier_var(length);
	if (!c || length < 20 || length > 60 || length > p->l4_length)
		return DROP;
	if (bpf_skb_load_bytes(skb, p->l4, &in, length))
		return DROP;
	__u32 payload = p->l4_length - length;

	struct entry *other = 0;
	if (in.flags & (SYN | RST | FIN) || e->fin_at) {
		other = bpf_map_lookup_elem(&pen_peers, &e->other);
		if (!other)
			return DROP;
		if ((in.flags & (SYN | RST | ACK)) == SYN && e->traits & CLIENT &&
		    (e->state == ABORTED || e->end || other->end)) {
			e->state = RETIRED; // the client uses its port again
			return NEXT;
		}
	}
	// Each peer has agreed on ECN with this node alone, so a mark has to become a loss.
	if (p->ecn == CONGESTED || !(in.flags & (SYN | RST | ACK)))
		return DROP;

	struct key *to = &e->other;
	__u32 ifindex = interface(c, e);
	out = in;
	if (e->state == ABORTED) {
		if ((in.flags & (RST | ACK)) != ACK)
			return DROP;
		to = &p->key, ifindex = skb->ifindex;
		out.seq = in.ack, out.ack = 0, out.flags = RST, out.window = 0;
	} else if (other && in.flags & SYN) {
		// A SYN must open nothing. As a keepalive it makes the other peer answer, and whichever
		// of the two has lost the connection then resets it.
		if (payload || in.flags & RST)
			return DROP;
		out.seq = bpf_htonl(other->ack - 1), out.ack = bpf_htonl(e->ack + e->ack_offset);
		out.flags = ACK, out.window = rescale(e, e->window);
		__builtin_memset(out.options, OPTION_NOP, sizeof out.options);
	} else {
		if (length == 32 && in.options[0] == bpf_htonl(0x0101080a) && !(e->traits & STRIP_TIMESTAMPS)) {
			e->tsval = bpf_ntohl(in.options[1]), e->tsecr = bpf_ntohl(in.options[2]);
			out.options[1] = add(in.options[1], e->tsval_offset);
			out.options[2] = add(in.options[2], e->tsecr_offset);
		} else if (length > 20) {
			if (translate_options(skb, e, p->l4 + 20, p->l4 + length) ||
			    bpf_skb_load_bytes(skb, p->l4, &out, length))
				return DROP;
		}
		out.seq = add(in.seq, e->seq_offset);
		out.ack = in.flags & ACK ? add(in.ack, e->ack_offset) : 0;
		out.flags = in.flags & ~ECN_FLAGS;
		out.window = rescale(e, (__u32)bpf_ntohs(in.window) << (e->scale_in & 15));
		if (other && in.flags & RST) {
			note_reset(&p->key, e, other, bpf_ntohl(in.seq));
		} else {
			note(e, &in, payload, now, c->since);
			if (other)
				note_close(&p->key, e, other, in.flags, now);
		}
	}
	out.source_port = to->destination_port, out.destination_port = to->source_port;
	out.offset &= 0xf0;

	__u32 checksum = p->l4 + __builtin_offsetof(struct tcp, checksum);
	__s64 diff = bpf_csum_diff((__be32 *)&in, length, (__be32 *)&out, length, 0);
	if (bpf_skb_store_bytes(skb, p->l4, &out, length, 0) || bpf_l4_csum_replace(skb, checksum, 0, diff, 0) ||
	    readdress(skb, p, to, checksum))
		return DROP;
	__u32 mtu = e->mtu, headers = p->l4 - L3 + length;
	if (mtu && headers + (skb->gso_size ?: payload) > mtu)
		return split(skb, ifindex, c->priority, payload, mtu - headers);
	return redirect(skb, ifindex);
}

struct quoted_tcp {
	__be16 source_port, destination_port;
	__be32 seq;
};

// The beginning of "fragmentation needed" and of "packet too big".
struct too_big {
	__u8 type, code;
	__be16 checksum;
	__be32 mtu;
	union {
		struct {
			struct ipv4 v4;
			struct quoted_tcp tcp4;
		};
		struct {
			struct ipv6 v6;
			struct quoted_tcp tcp6;
		};
	};
};

// note_too_big learns the MTU of the path to a peer. The sender is not told: it may not hear ICMP, or
// else would apply the MTU to all its connections with the virtual address.
INLINE int note_too_big(struct __sk_buff *skb, struct packet *p, const int ipv6)
{
	const __u32 length = 8 + (ipv6 ? sizeof(struct ipv6) : sizeof(struct ipv4)) + sizeof(struct quoted_tcp);
	struct too_big m = {};
	struct quoted_tcp *t = ipv6 ? &m.tcp6 : &m.tcp4;
	struct key key = {.ipv6 = ipv6};
	if (p->l4_length < length || bpf_skb_load_bytes(skb, p->l4, &m, length))
		return NEXT;
	if (ipv6) {
		if (m.type != 2 || m.v6.protocol != TCP)
			return NEXT;
		copy_address(key.source, m.v6.destination);
		copy_address(key.destination, m.v6.source);
	} else {
		if (m.type != 3 || m.code != 4 || m.v4.version_length != 0x45 || m.v4.protocol != TCP)
			return NEXT;
		key.source[0] = m.v4.destination, key.destination[0] = m.v4.source;
	}
	key.source_port = t->destination_port, key.destination_port = t->source_port;
	struct entry *e = bpf_map_lookup_elem(&pen_peers, &key);
	if (!e || e->state != FORWARD)
		return NEXT;

	struct entry *sender = bpf_map_lookup_elem(&pen_peers, &e->other);
	__u32 mtu = ipv6 ? bpf_ntohl(m.mtu) : bpf_ntohl(m.mtu) & 0xffff;
	if (sender && near(bpf_ntohl(t->seq) + e->ack_offset, sender->next_seq, e->window + SLACK) &&
	    mtu >= (ipv6 ? MIN_MTU_IPV6 : MIN_MTU_IPV4) && (!sender->mtu || mtu < sender->mtu))
		sender->mtu = mtu;
	return DROP;
}

// pen_ingress passes each packet of a joined connection on to the other peer.
SEC("tc")
int pen_ingress(struct __sk_buff *skb)
{
	struct packet p = {};
	if (skb->pkt_type != 0 /* PACKET_HOST */ || !parse(skb, &p))
		return NEXT;
	if (p.protocol == TCP)
		return forward_tcp(skb, &p);
	if (p.protocol == ICMP && !p.key.ipv6)
		return note_too_big(skb, &p, 0);
	if (p.protocol == ICMPV6 && p.key.ipv6)
		return note_too_big(skb, &p, 1);
	return NEXT;
}

// pen_egress decides what the local stack may still say to the peers, and routes what pen has built.
SEC("tc")
int pen_egress(struct __sk_buff *skb)
{
	if (skb->tc_index == OURS)
		return NEXT;
	if (skb->priority >> 24 == INJECTED) {
		struct control *c = control();
		if (!c || (skb->priority & ~PIECE) != c->priority)
			return NEXT;
		if (skb->priority & PIECE && cut(skb))
			return DROP;
		skb->priority = 0;
		return leased(bpf_ktime_get_boot_ns()) ? redirect(skb, skb->ifindex) : DROP;
	}

	struct packet p = {};
	struct tcp t = {};
	if (!parse(skb, &p) || p.protocol != TCP || bpf_skb_load_bytes(skb, p.l4, &t, 20))
		return NEXT;
	struct key key = {.source_port = t.destination_port, .destination_port = t.source_port, .ipv6 = p.key.ipv6};
	copy_address(key.source, p.key.destination);
	copy_address(key.destination, p.key.source);
	struct entry *e = bpf_map_lookup_elem(&pen_peers, &key);
	if (!e || e->state == RETIRED || e->state == LISTEN)
		return NEXT;
	if (e->state != NARROW && e->state != HOLD)
		return DROP; // a reset in answer to a packet that got past the ingress program

	__be32 pair[2] = {};
	__u32 timestamps = find_option(skb, p.l4 + 20, p.l4 + (t.offset >> 4) * 4, OPTION_TIMESTAMPS);
	if ((timestamps & 255) == 10 && !bpf_skb_load_bytes(skb, (timestamps >> 8) + 2, pair, 8))
		e->tsval = bpf_ntohl(pair[0]), e->tsecr = bpf_ntohl(pair[1]);
	e->ack = bpf_ntohl(t.ack), e->window = bpf_ntohs(t.window), e->ifindex = skb->ifindex;
	if (e->state == HOLD)
		return DROP;

	__be16 closed = 0;
	if (bpf_skb_store_bytes(skb, p.l4 + __builtin_offsetof(struct tcp, window), &closed, 2, 0) ||
	    bpf_l4_csum_replace(skb, p.l4 + __builtin_offsetof(struct tcp, checksum), t.window, closed, 2))
		return DROP;
	skb->tc_index = OURS; // a lower interface may have this filter too
	return NEXT;
}
