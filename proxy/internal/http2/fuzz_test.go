package http2

import (
	"bufio"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	h2 "golang.org/x/net/http2"

	"pen/proxy/internal/http1"
)

// FuzzSmuggling checks that whatever a stream returns is at most one request for the parser, and
// that a server then finds exactly the DATA as its body.
func FuzzSmuggling(f *testing.F) {
	const hidden = "0\r\n\r\nGET /hidden HTTP/1.1\r\nHost: a\r\n\r\n"
	for _, fields := range []string{
		"x=y", "content-length=0", "content-length=" + strconv.Itoa(len(hidden)), "content_length=0", "transfer_encoding=chunked",
		"transfer-encoding=chunked", "host=b", "x=\r\n\r\n", "x=\x7f", "x=" + large + "|y=" + large,
	} {
		f.Add(post+"|"+fields, hidden, "", uint8(3))
		f.Add(post, hidden, fields, uint8(200))
	}
	f.Fuzz(func(t *testing.T, head, body, trailer string, size uint8) {
		p, piece := dial(t), int(size)+1
		p.headers(1, false, head)
		p.flush()
		s := p.conn.NextReady()
		if s == nil {
			return
		}
		text := read(s, piece)
		for rest := body; rest != ""; rest = rest[min(piece, len(rest)):] {
			p.data(1, false, rest[:min(piece, len(rest))])
			p.flush()
			text += read(s, piece)
		}
		if trailer == "" {
			p.message("D ")
		} else {
			p.message(trailer)
		}
		forwarded, ended, fault := parseOne(t, text+read(s, piece))
		if fault != http1.FaultNone || s.Failed() {
			return
		}
		equal(t, ended, true)
		in := bufio.NewReader(strings.NewReader(forwarded))
		r, err := http.ReadRequest(in)
		if err != nil {
			return // it is stricter about targets
		}
		got, _ := io.ReadAll(r.Body) // and about the size of a trailer
		equal(t, string(got), body)
	})
}

// parseOne returns what is forwarded of text, and fails if anything follows its first request.
func parseOne(t *testing.T, text string) (forwarded string, ended bool, _ http1.Fault) {
	var parser http1.RequestParser
	var out []byte
	for in := []byte(text); ; {
		more, n, event, fault := parser.Next(out, in)
		out, in = more, in[n:]
		if event == http1.RequestEnd && len(in) > 0 {
			t.Fatalf("%q follows the request %q", in, out)
		}
		if event != http1.HeadRead {
			return string(out), event == http1.RequestEnd, fault
		}
	}
}

// script hands out the choices of a fuzzer, and zeros after them.
type script []byte

func (s *script) bytes(n int) (b []byte) {
	n = min(n, len(*s))
	b, *s = (*s)[:n], (*s)[n:]
	return b
}

func (s *script) next() int {
	if b := s.bytes(1); len(b) > 0 {
		return int(b[0])
	}
	return 0
}

func (s *script) of(all ...string) string { return all[s.next()%len(all)] }

// frame sends a frame that is mostly valid. heads are the header blocks to choose from.
func (s *script) frame(p *peer, id uint32, heads ...string) {
	switch kind, n := s.next(), s.next(); kind % 10 {
	case 0, 1:
		p.headers(id, n%2 == 1, s.of(heads...))
	case 2, 3:
		p.data(id, n%2 == 1, s.of("", "hi", large))
	case 4:
		p.cancel(id)
	case 5:
		p.must(p.WriteWindowUpdate(id*uint32(n%2), uint32(n*n)))
	case 6:
		p.must(p.WriteSettings(window(uint32(n * n))))
	case 7:
		p.must(p.WritePing(n%2 == 1, [8]byte([]byte(shutdownPing))))
	case 8:
		p.must(p.WriteRawFrame(h2.FrameType(n%11), h2.Flags(s.next()), id*uint32(n/128), s.bytes(s.next())))
	case 9:
		p.piece = 1 + n*n
	}
	p.flush()
}

// use reads or writes, and returns what it has read.
func (s *script) use(rw io.ReadWriter, texts ...string) string {
	if n := s.next(); n%2 == 0 {
		b := make([]byte, n*n)
		n, _ = rw.Read(b)
		return string(b[:n])
	}
	_, _ = rw.Write([]byte(s.of(append(texts, "2\r\nhi\r\n", "0\r\nX: y\r\n\r\n", "hi", large)...))) // may fail in any way
	return ""
}

func addScripts(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x01\x00\x00\x02\x01\x01\x03\x00\x10\x03\x00\x01\x01\x03\x00\x01\x07\x07\x00\x04\x00"))
	f.Add([]byte("\x03\x00\x01\x00\x00\x00\x00\x00\x00\x00\x00\x02\x00\x02\x03\x00\xfe\x07\x00\x06\x01\x00\x00\x07\x01"))
}

// checkInvariants checks the bookkeeping of c. held are the streams that were not closed.
func checkInvariants(t *testing.T, c *Conn, held ...*Stream) {
	equal(t, c.held, len(held))
	reserve := c.spare
	for _, s := range held {
		reserve += s.in.size - defaultWindow
		if len(s.in.body.buf) > s.in.size || s.in.window < 0 {
			t.Fatalf("stream %d holds %d bytes, with %d left of a window of %d", s.id, len(s.in.body.buf), s.in.window, s.in.size)
		}
		if s.err == nil && !s.in.ended {
			equal(t, s.in.window+s.in.body.used+s.in.freed, s.in.size)
		}
		equal(t, c.streams.get(s.id) == s, s.err == nil && (!s.in.ended || !s.out.ended))
	}
	for i, s := range c.streams {
		equal(t, s.isOpen && s.conn == c && (i == 0 || c.streams[i-1].id < s.id), true)
	}
	equal(t, reserve, spareWindow)
	for _, s := range c.blocked {
		equal(t, s.isBlocked && c.streams.get(s.id) == s, true)
	}
	equal(t, c.window >= 0 && c.spare >= 0, true)
}

// checkOrder fails if a stream has HEADERS or DATA after its end, or anything follows an error.
func checkOrder(t *testing.T, frames []string) {
	ended := map[string]bool{}
	for i, f := range frames {
		switch words := strings.SplitN(f, " ", 3); {
		case words[0] == "GOAWAY" && words[2] != "NO_ERROR" && i < len(frames)-1:
			t.Fatalf("%.40q follows %q", frames[i+1], f)
		case words[0] == "GOAWAY" || words[0] == "PING":
		case words[0] != "RST" && ended[words[1]]:
			t.Fatalf("%.40q follows the end of its stream", f)
		case words[0] == "RST" || words[0] == "END":
			ended[words[1]] = true
		}
	}
}

func FuzzServer(f *testing.F) {
	addScripts(f)
	f.Fuzz(func(t *testing.T, choices []byte) {
		p, s := dial(t), script(choices[:min(len(choices), 1000)])
		var held []*Stream
		var frames []string
		requests := map[*Stream]string{}
		for len(s) > 0 {
			switch action, n := s.next()%8, s.next(); {
			case action < 3:
				s.frame(p, uint32(n%8*2+1), get, post, grpc, post+"|content-length=2", "x=y")
			case action == 7:
				frames = append(frames, p.frames()...)
			case action == 6 && n%8 == 1:
				p.conn.Shutdown()
			case action == 6:
				p.now = p.now.Add(time.Duration(n) * time.Second / 10)
				p.conn.Tick(p.now)
			case len(held) == 0:
			case action == 3 || action == 5:
				stream := held[n%len(held)]
				requests[stream] += s.use(stream, noContent, endless, ok+chunked, "HTTP/1.1 100 \r\n\r\n")
			case n >= 128:
				held[n%len(held)].CloseWrite()
			default:
				i := n % len(held)
				held[i].Close()
				held = append(held[:i], held[i+1:]...)
			}
			for stream := p.conn.NextReady(); stream != nil; stream = p.conn.NextReady() {
				if stream.Owner == nil {
					stream.Owner, held = true, append(held, stream)
				}
			}
			checkInvariants(t, p.conn, held...)
		}
		checkOrder(t, append(frames, p.frames()...))
		for _, text := range requests {
			parseOne(t, text)
		}
	})
}

func FuzzClient(f *testing.F) {
	addScripts(f)
	f.Fuzz(func(t *testing.T, choices []byte) {
		p, c := serve(t)
		var frames []string
		var response string
		for s := script(choices[:min(len(choices), 1000)]); len(s) > 0; {
			switch action, n := s.next()%8, s.next(); {
			case action < 3:
				s.frame(p, c.lastID-uint32(n/250*2), ":status=200", ":status=100", ":status=204", ":status=200|content-length=2", "grpc-status=0")
			case action < 6 && c.stream.out.begun:
				response += s.use(c)
			case action < 6:
				_, _ = c.Write([]byte(s.of(getLines+"\r\n", postLines+chunked, postLines+"Content-Length: 2\r\n\r\n"))) // may have been reset
			case action == 7:
				frames = append(frames, p.frames()...)
			default:
				if c.Reusable() {
					checkResponse(t, response)
				}
				c.Next()
				response = ""
			}
			checkInvariants(t, &c.Conn, &c.stream)
		}
		checkOrder(t, append(frames, p.frames()...))
	})
}

// checkResponse fails unless text is exactly one response.
func checkResponse(t *testing.T, text string) {
	var d http1.Decoder
	for b := []byte(text); !d.Done() || len(b) > 0; {
		if d.Done() || len(b) == 0 {
			t.Fatalf("%.400q is not one response", text)
		}
		_, _, n, err := d.Next(b, whole)
		if b = b[n:]; err != nil {
			return // a server's fields may be too large
		}
	}
}
