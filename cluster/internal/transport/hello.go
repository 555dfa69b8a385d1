package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"pen/cluster/internal/ident"
)

// Purpose is what a connection is for.
type Purpose uint8

// The purposes. A connection has the same purpose from its first byte to its last.
const (
	PurposeRaft      Purpose = 1 // log, votes, heartbeats
	PurposeGossip    Purpose = 2 // streams of memberlist
	PurposePeer      Purpose = 3 // reports, polls, release messages, queries, and requests forwarded to the leader
	PurposeRelease   Purpose = 4 // the release message that the guard process sends for a holder, see Stream.UnwrapTLS
	PurposeBootstrap Purpose = 5 // discovery, bootstrap promises and joining

	// purposeProbe only exchanges hellos. It is never passed to Accept.
	purposeProbe Purpose = 6

	// PurposeRecords carries the daemon's records of connections. A node below RecordsProtocol
	// refuses it as a bad hello.
	PurposeRecords Purpose = 7
)

var purposes = [...]string{
	PurposeRaft: "raft", PurposeGossip: "gossip", PurposePeer: "forward", PurposeRelease: "release", PurposeBootstrap: "form", purposeProbe: "probe",
	PurposeRecords: "records",
}

func (p Purpose) String() string {
	if int(p) < len(purposes) && purposes[p] != "" {
		return purposes[p]
	}
	return "purpose " + strconv.Itoa(int(p))
}

// known reports whether this version has such a purpose.
func (p Purpose) known() bool { return p >= PurposeRaft && p <= PurposeRecords }

const (
	// NameMax is how long the name of a cluster or a node may be, in bytes.
	NameMax = 64

	helloMagic = "pen\x01"
	helloHead  = len(helloMagic) + 2
	helloMax   = 1024 // the most bytes in a hello frame's body, with room for fields of later versions
	detailMax  = 200
)

// Hello is what the two ends of a connection tell each other about themselves
// before anything else.
type Hello struct {
	Min, Max     uint16 // the range of wire protocol versions that the node speaks
	Cluster      string
	Formation    ident.ID // the id of the cluster as it was bootstrapped; zero: the node belongs to none yet
	Generation   uint64   // raised by a recovery, see NextGeneration
	Node         ident.ID
	Boot         ident.ID // the id of the node's current process
	Name         string   // the node's name, for display
	Addr         netip.AddrPort
	Purpose      Purpose
	Heartbeat    time.Duration // heartbeat timeout, in milliseconds on the wire
	Priority     int32
	Witness      bool
	StateVersion uint32 // the newest state level that the node knows
	Level        uint32 // the state level in use, as far as the node knows; zero: not given
}

// Check returns an error if the hello is invalid.
func (h Hello) Check() error {
	switch {
	case h.Min == 0 || h.Min > h.Max:
		return fmt.Errorf("protocols %d to %d", h.Min, h.Max)
	case h.Cluster == "" || !printable(h.Cluster):
		return fmt.Errorf("cluster name %q: 1 to %d printable bytes", h.Cluster, NameMax)
	case !printable(h.Name):
		return fmt.Errorf("node name %q: up to %d printable bytes", h.Name, NameMax)
	case h.Node.IsZero() || h.Boot.IsZero():
		return errors.New("no node id or boot id")
	case !h.Purpose.known():
		return errors.New(h.Purpose.String())
	case h.Heartbeat < 0 || h.Heartbeat > time.Hour:
		return fmt.Errorf("heartbeat timeout %s", h.Heartbeat)
	case h.Addr.Addr().Zone() != "":
		return fmt.Errorf("address %s has a zone, which means nothing elsewhere", h.Addr)
	}
	return nil
}

// printable reports whether s has at most NameMax bytes, and can be logged and shown as it is.
func printable(s string) bool {
	return len(s) <= NameMax &&
		utf8.ValidString(s) &&
		!strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) })
}

// appendTo encodes the hello. Later versions may only append fields, so that even incompatible
// versions can read each other's hello and report the mismatch.
func (h Hello) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, h.Min)
	b = binary.BigEndian.AppendUint16(b, h.Max)
	b = appendText(b, h.Cluster)
	b = append(b, h.Formation[:]...)
	b = binary.BigEndian.AppendUint64(b, h.Generation)
	b = append(b, h.Node[:]...)
	b = append(b, h.Boot[:]...)
	b = appendText(b, h.Name)
	addr, _ := h.Addr.MarshalBinary() // never returns an error
	b = appendText(b, string(addr))
	b = append(b, byte(h.Purpose))
	b = binary.BigEndian.AppendUint32(b, uint32(h.Heartbeat/time.Millisecond))
	b = binary.BigEndian.AppendUint32(b, uint32(h.Priority))
	b = append(b, boolByte(h.Witness))
	b = binary.BigEndian.AppendUint32(b, h.StateVersion)
	return binary.BigEndian.AppendUint32(b, h.Level)
}

func boolByte(b bool) byte {
	if b {
		return 1
	}
	return 0
}

func appendText(b []byte, s string) []byte { return append(append(b, byte(len(s))), s...) }

// decodeHello reads what appendTo wrote, ignoring trailing fields of later versions.
func decodeHello(b []byte) (Hello, error) {
	f := fieldReader{b: b}
	h := Hello{
		Min:        f.u16(),
		Max:        f.u16(),
		Cluster:    f.text(),
		Formation:  f.id(),
		Generation: f.u64(),
		Node:       f.id(),
		Boot:       f.id(),
		Name:       f.text(),
	}
	if err := h.Addr.UnmarshalBinary([]byte(f.text())); err != nil {
		return Hello{}, errors.New("not an address")
	}
	h.Purpose = Purpose(f.u8())
	h.Heartbeat = time.Duration(f.u32()) * time.Millisecond
	h.Priority = int32(f.u32())
	h.Witness = f.u8() == 1
	h.StateVersion = f.u32()
	h.Level = f.u32()
	if f.short {
		return Hello{}, io.ErrUnexpectedEOF
	}
	return h, h.Check()
}

// fieldReader reads fields from the front of b. Past the end it returns zeros and sets short.
type fieldReader struct {
	b     []byte
	short bool
}

func (f *fieldReader) next(n int) []byte {
	if n > len(f.b) {
		f.short = true
		f.b = nil
		return make([]byte, n) // the allocation is small: a hello's field has at most 255 bytes
	}
	b := f.b[:n]
	f.b = f.b[n:]
	return b
}

func (f *fieldReader) u8() byte     { return f.next(1)[0] }
func (f *fieldReader) u16() uint16  { return binary.BigEndian.Uint16(f.next(2)) }
func (f *fieldReader) u32() uint32  { return binary.BigEndian.Uint32(f.next(4)) }
func (f *fieldReader) u64() uint64  { return binary.BigEndian.Uint64(f.next(8)) }
func (f *fieldReader) id() ident.ID { return ident.ID(f.next(16)) }
func (f *fieldReader) text() string { return string(f.next(int(f.u8()))) }

// helloReply is the accepting end's reply: its own hello, and a reason if it refuses. The hello is
// sent with a refusal too, so that both ends know what differs.
type helloReply struct {
	reason Reason // zero: accepted
	detail string
	hello  Hello
}

func (h helloReply) appendTo(b []byte) []byte {
	b = append(b, byte(h.reason))
	b = appendText(b, h.detail)
	return h.hello.appendTo(b)
}

func decodeHelloReply(b []byte) (helloReply, error) {
	f := fieldReader{b: b}
	h := helloReply{reason: Reason(f.u8()), detail: Sanitize(f.text())}
	if f.short {
		return helloReply{}, io.ErrUnexpectedEOF
	}
	var err error
	h.hello, err = decodeHello(f.b)
	return h, err
}

// Sanitize makes text from a peer safe for a log line.
func Sanitize(s string) string {
	if len(s) > detailMax {
		s = s[:detailMax]
	}
	out := make([]rune, 0, len(s))
	for _, r := range s {
		if !strconv.IsPrint(r) || r == utf8.RuneError {
			r = '?'
		}
		out = append(out, r)
	}
	return string(out)
}

// writeFrame sends an encoded Hello or helloReply as one frame, in a single write.
func writeFrame(w io.Writer, body []byte) error {
	if len(body) > helloMax {
		return fmt.Errorf("hello of %d bytes", len(body))
	}
	b := append(make([]byte, 0, helloHead+len(body)), helloMagic...)
	b = binary.BigEndian.AppendUint16(b, uint16(len(body)))
	_, err := w.Write(append(b, body...))
	return err
}

var errNoHello = errors.New("not a hello")

// readFrame takes exactly one frame off r. It rejects a frame that is too long before it
// allocates the body.
func readFrame(r io.Reader) ([]byte, error) {
	var head [helloHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	if string(head[:len(helloMagic)]) != helloMagic {
		return nil, errNoHello
	}
	n := int(binary.BigEndian.Uint16(head[len(helloMagic):]))
	if n > helloMax {
		return nil, fmt.Errorf("hello of %d bytes: %w", n, errNoHello)
	}
	body := make([]byte, n)
	_, err := io.ReadFull(r, body)
	return body, err
}
