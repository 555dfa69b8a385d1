package http2

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	h2 "golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// peer is the other end of a Conn, built on independent codecs. What is written with its Framer
// arrives at the next flush.
type peer struct {
	*h2.Framer
	t       testing.TB
	conn    *Conn
	now     time.Time
	piece   int // the most bytes per call of Receive
	faults  []Fault
	granted map[uint32]int // the sum of WINDOW_UPDATE frames

	to, from, block bytes.Buffer
	encoder         *hpack.Encoder
	decoder         *hpack.Decoder
}

const whole = 1 << 30 // as the size of a piece

var timeouts = Timeouts{Head: 10 * time.Second, Idle: time.Minute, Stall: 30 * time.Second}

func newPeer(t testing.TB) *peer {
	p := &peer{t: t, now: time.Unix(1e9, 0), piece: whole, granted: map[uint32]int{}, decoder: hpack.NewDecoder(defaultTableSize, nil)}
	p.Framer, p.encoder = h2.NewFramer(&p.to, &p.from), hpack.NewEncoder(&p.block)
	p.AllowIllegalWrites = true
	p.SetMaxReadFrameSize(maxFrameSize)
	return p
}

// dial returns a client whose preface is on its way.
func dial(t testing.TB, settings ...h2.Setting) *peer {
	p := newPeer(t)
	p.conn = NewServer(timeouts, p.now, func(f Fault) { p.faults = append(p.faults, f) })
	p.to.WriteString(h2.ClientPreface)
	p.must(p.WriteSettings(settings...))
	return p
}

// serve returns a server, and its Client before the first request.
func serve(t testing.TB) (*peer, *Client) {
	p, c := newPeer(t), NewClient(true)
	if !bytes.HasPrefix(c.Output(), []byte(h2.ClientPreface)) {
		t.Fatalf("the client begins with %q", c.Output())
	}
	c.Sent(len(h2.ClientPreface))
	c.Next()
	p.conn = &c.Conn
	p.must(p.WriteSettings())
	return p, c
}

func window(n uint32) h2.Setting { return h2.Setting{ID: h2.SettingInitialWindowSize, Val: n} }

func (p *peer) must(err error) {
	if err != nil {
		p.t.Helper()
		p.t.Fatal(err)
	}
}

// Fields are written as name=value, separated by "|".
const (
	get  = ":method=GET|:scheme=https|:authority=a|:path=/"
	post = ":method=POST|:scheme=https|:authority=a|:path=/"
	grpc = post + "|content-type=application/grpc|te=trailers"
)

func (p *peer) headers(id uint32, end bool, fields string) {
	p.block.Reset()
	for field := range strings.SplitSeq(fields, "|") {
		name, value, _ := strings.Cut(field, "=")
		p.must(p.encoder.WriteField(hpack.HeaderField{Name: name, Value: value}))
	}
	first := p.block.Next(maxFrameSize)
	p.must(p.WriteHeaders(h2.HeadersFrameParam{StreamID: id, BlockFragment: first, EndStream: end, EndHeaders: p.block.Len() == 0}))
	for p.block.Len() > 0 {
		next := p.block.Next(maxFrameSize)
		p.must(p.WriteContinuation(id, p.block.Len() == 0, next))
	}
}

func (p *peer) data(id uint32, end bool, data string) {
	for ; len(data) > maxFrameSize; data = data[maxFrameSize:] {
		p.must(p.WriteData(id, false, []byte(data[:maxFrameSize])))
	}
	p.must(p.WriteData(id, end, []byte(data)))
}

// message sends parts on stream 1, the last with END_STREAM. "D " begins data, and the rest are fields.
func (p *peer) message(parts ...string) {
	for i, part := range parts {
		if data, ok := strings.CutPrefix(part, "D "); ok {
			p.data(1, i == len(parts)-1, data)
		} else {
			p.headers(1, i == len(parts)-1, part)
		}
	}
	p.flush()
}

func (p *peer) flush() {
	for p.to.Len() > 0 {
		piece := p.to.Next(p.piece)
		p.conn.Receive(piece, p.now)
		clear(piece) // the caller reuses its buffer
	}
}

// open sends a request and returns its stream.
func (p *peer) open(id uint32, end bool, fields string) *Stream {
	p.t.Helper()
	p.headers(id, end, fields)
	p.flush()
	for s := p.conn.NextReady(); s != nil; s = p.conn.NextReady() {
		if s.id == id {
			return s
		}
	}
	p.t.Fatalf("stream %d is not ready; faults: %v", id, p.faults)
	return nil
}

// frames flushes, and describes the output. It joins adjacent DATA, and leaves out SETTINGS and
// WINDOW_UPDATE.
func (p *peer) frames() (all []string) {
	p.flush()
	p.from.Write(p.conn.Output())
	p.conn.Sent(len(p.conn.Output()))
	var block []byte
	for p.from.Len() > 0 {
		f, err := p.ReadFrame()
		p.must(err)
		id := f.Header().StreamID
		switch f := f.(type) {
		case *h2.HeadersFrame:
			all = append(all, fmt.Sprintf("HEADERS %d ", id))
			if f.StreamEnded() {
				all = append(all, fmt.Sprintf("END %d", id))
			}
		case *h2.DataFrame:
			if prefix := fmt.Sprintf("DATA %d ", id); len(f.Data()) > 0 {
				if len(all) == 0 || !strings.HasPrefix(all[len(all)-1], prefix) {
					all = append(all, prefix)
				}
				all[len(all)-1] += string(f.Data())
			}
			if f.StreamEnded() {
				all = append(all, fmt.Sprintf("END %d", id))
			}
		case *h2.RSTStreamFrame:
			all = append(all, fmt.Sprintf("RST %d %v", id, f.ErrCode))
		case *h2.GoAwayFrame:
			all = append(all, fmt.Sprintf("GOAWAY %d %v", f.LastStreamID, f.ErrCode))
		case *h2.PingFrame:
			all = append(all, fmt.Sprintf("PING %v %s", f.IsAck(), f.Data[:]))
		case *h2.WindowUpdateFrame:
			p.granted[id] += int(f.Increment)
		}
		if f, ok := f.(interface {
			HeaderBlockFragment() []byte
			HeadersEnded() bool
		}); ok {
			if block = append(block, f.HeaderBlockFragment()...); f.HeadersEnded() {
				at := len(all) - 1
				if strings.HasPrefix(all[at], "END") {
					at--
				}
				all[at], block = all[at]+p.decode(block), nil
			}
		}
	}
	return all
}

func (p *peer) decode(block []byte) string {
	fields, err := p.decoder.DecodeFull(block)
	p.must(err)
	var all []string
	for _, f := range fields {
		all = append(all, f.Name+"="+f.Value)
	}
	return strings.Join(all, "|")
}

// expect checks the output. Frames are separated by "; ".
func (p *peer) expect(want string) {
	p.t.Helper()
	equal(p.t, strings.Join(p.frames(), "; "), want)
}

func equal[T comparable](t testing.TB, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %.400q, want %.400q", fmt.Sprint(got), fmt.Sprint(want))
	}
}

// read returns what r has now, read in pieces of that size.
func read(r io.Reader, piece int) string {
	var all []byte
	for b := make([]byte, min(piece, 32<<10)); ; {
		n, err := r.Read(b)
		if all = append(all, b[:n]...); err != nil {
			return string(all)
		}
	}
}

// write writes text in pieces of that size, up to the first error.
func write(w io.Writer, text string, piece int) (n int, err error) {
	for n < len(text) && err == nil {
		b := []byte(text[n:min(len(text), n+piece)])
		var m int
		m, err = w.Write(b)
		n += m
		clear(b)
	}
	return n, err
}

// respond writes as much of text as s takes now, and returns how much that is.
func (p *peer) respond(s *Stream, text string) int {
	p.t.Helper()
	n, err := write(s, text, 32<<10)
	if !errors.Is(err, ErrWouldBlock) {
		p.must(err)
	}
	return n
}

// pieceSizes returns every size for a short text, and a few for a long one.
func pieceSizes(text ...string) (all []int) {
	size := len(strings.Join(text, ""))
	if size > 1<<10 {
		return []int{1, 1000, maxFrameSize, whole}
	}
	for n := range size + 64 {
		all = append(all, n+1)
	}
	return all
}

const (
	noContent = "HTTP/1.1 204 No Content\r\n\r\n"
	endless   = "HTTP/1.1 200 OK\r\n\r\n" // a head whose body lasts until CloseWrite
)
