package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/sys/unix"

	"pen/proxy/internal/sock"
	"pen/state"
	"pen/test/poll"
)

// checkLines fails the test if a connection is queued, but would not get its turn.
func (s *testProxy) checkLines() {
	if err := errors.Join(callLoops(s.engine, (*loop).checkLines)...); err != nil {
		s.t.Error(err)
	}
}

func (l *loop) checkLines() (err error) {
	inLine := map[connRef]bool{}
	for _, ref := range slices.Concat(l.fairness.ready, l.fairness.transfers) {
		inLine[ref] = true
	}
	l.conns.all(func(c *conn) {
		switch {
		case !c.queued:
		case !inLine[connRef{c.index, c.half[clientSide].gen}]:
			err = fmt.Errorf("connection %d, in phase %d, is queued but in no line", c.index, c.phase)
		case !slices.Contains([]phase{phaseOpen, phaseClosing, phaseLastAnswer, phaseAuth}, c.phase):
			err = fmt.Errorf("connection %d is queued in phase %d, which cannot be relayed", c.index, c.phase)
		case l.waitTimeout() != 0:
			err = fmt.Errorf("connection %d is queued, but its loop would wait for %v", c.index, l.waitTimeout())
		}
	})
	return err
}

// holdLine keeps the queued transfers from their turns until release is called, as a very long line would.
func (s *testProxy) holdLine() (release func()) {
	var isReleased atomic.Bool
	var holding sync.WaitGroup
	var hold func(*loop, []connRef)
	hold = func(l *loop, held []connRef) {
		f := &l.fairness
		held = append(held, f.transfers...)
		f.transfers = nil
		f.due = 0
		f.left = 0
		if isReleased.Load() || !l.post(func(l *loop) { hold(l, held) }) {
			f.transfers = held
			holding.Done()
		}
	}
	s.engine.onAllLoops(func(l *loop) {
		holding.Add(1)
		hold(l, nil)
	})
	release = func() {
		isReleased.Store(true)
		holding.Wait()
	}
	s.t.Cleanup(release)
	return release
}

// eachConn calls do for every connection, in its loop.
func (s *testProxy) eachConn(do func(*loop, *conn)) {
	s.engine.onAllLoops(func(l *loop) {
		l.conns.all(func(c *conn) { do(l, c) })
	})
}

func TestTurnHasOneBudget(t *testing.T) {
	for _, test := range []struct {
		name       string
		waiting    int
		read       int
		want       int
		wantUsedUp bool
	}{
		{name: "a new turn", want: bulkShare},
		{name: "after a small read", read: 100, want: bulkShare - 100},
		{name: "with less than a buffer left", read: bulkShare - 1, want: bufferSize},
		{name: "after the whole share", read: bulkShare, want: bufferSize, wantUsedUp: true},
		{name: "while a transfer waits", waiting: 1, want: bufferSize, wantUsedUp: true},
	} {
		f := fairness{transfers: make([]connRef, test.waiting)}
		f.beginTurn(1)
		f.noteRead(test.read)
		if got := f.budget(); got != test.want || f.isUsedUp() != test.wantUsedUp {
			t.Errorf("%s: got a budget of %d, used up: %t; want %d, %t", test.name, got, f.isUsedUp(), test.want, test.wantUsedUp)
		}
	}
}

// A crowd of small requests makes turns long. If the transfers' budget were fixed, their part of the
// loop's time would fall with each further client.
func TestBudgetOfTransfersGrowsWithTheSmallMessagesOfATurn(t *testing.T) {
	for _, test := range []struct{ events, reads, want int }{
		{events: 2, reads: 2, want: bulkShare},
		{events: maxEvents, want: bulkShare + 1<<20},
		{reads: 4096, want: bulkShare + 16<<20}, // HTTP/2 has many requests for each event
	} {
		var l loop
		l.fairness.beginTurn(test.events)
		for range test.reads {
			l.fairness.noteRead(100)
		}
		l.resumeTransfers()
		if got := l.fairness.left; got != test.want {
			t.Errorf("after %d events and %d reads: got %d bytes, want %d", test.events, test.reads, got, test.want)
		}
		if got, want := l.fairness.budget(), min(test.want, turnBudget); got != want {
			t.Errorf("after %d events and %d reads: got %d bytes for one transfer, want %d", test.events, test.reads, got, want)
		}
	}
}

// sizedPages answers /N with N bytes, once it has read the whole request.
func sizedPages(t *testing.T) []string {
	block := make([]byte, 256<<10)
	return webServer(t, func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		size, _ := strconv.Atoi(r.URL.Path[1:])
		w.Header().Set("Content-Length", strconv.Itoa(size))
		for ; size > 0; size -= len(block) {
			if _, err := w.Write(block[:min(size, len(block))]); err != nil {
				return
			}
		}
	})
}

// zeros is an endless body.
type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}

// endlessSize is the size of a transfer that outlasts its test.
const endlessSize = 1 << 40

// newClientConn connects with HTTP/1.1 or HTTP/2.
func (s *safe) newClientConn(isHTTP2 bool) *http.ClientConn {
	if isHTTP2 {
		return s.browser().ClientConn
	}
	transport := &http.Transport{TLSClientConfig: s.client(), Protocols: new(http.Protocols)}
	transport.Protocols.SetHTTP1(true)
	c, err := transport.NewClientConn(s.t.Context(), "https", s.Address(""))
	must(s.t, err)
	s.t.Cleanup(func() { c.Close() })
	return c
}

// transfer sends up bytes to sizedPages, and receives down bytes.
func transfer(c *http.ClientConn, up, down int64) error {
	ctx, cancel := context.WithTimeout(context.Background(), hangs)
	defer cancel()
	url := fmt.Sprint("https://localhost/", down)
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, io.LimitReader(zeros{}, up))
	if err != nil {
		return err
	}
	request.ContentLength = up
	response, err := c.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	got, err := io.Copy(io.Discard, response.Body)
	if err == nil && got != down {
		return fmt.Errorf("got %d bytes, want %d", got, down)
	}
	return err
}

// Each kind of transfer ends beside others that never do.
func TestNoTransferStarves(t *testing.T) {
	const size = 2 << 20
	type work struct {
		isHTTP2            bool
		conns, streams     int
		uploads, downloads int64 // bytes of each request
	}
	for name, beside := range map[string]work{
		"downloads":             {conns: 6, streams: 1, downloads: endlessSize},
		"uploads":               {conns: 6, streams: 1, uploads: endlessSize},
		"HTTP2 downloads":       {isHTTP2: true, conns: 3, streams: 3, downloads: endlessSize},
		"HTTP2 uploads":         {isHTTP2: true, conns: 3, streams: 1, uploads: endlessSize},
		"a crowd":               {conns: 100, streams: 1, downloads: 100},
		"a crowd of HTTP2 ones": {isHTTP2: true, conns: 4, streams: 30, downloads: 100},
	} {
		t.Run(name, func(t *testing.T) {
			var others sync.WaitGroup
			t.Cleanup(others.Wait) // after their connections are closed
			s := newSafeWeb(t, sizedPages(t)...)
			var conns []*http.ClientConn
			for range beside.conns {
				conns = append(conns, s.newClientConn(beside.isHTTP2))
			}
			own := []*http.ClientConn{s.newClientConn(false), s.newClientConn(true)}
			if beside.isHTTP2 && beside.uploads == 0 {
				own = append(own, conns[0])
			}
			for _, c := range slices.Repeat(conns, beside.streams) {
				others.Go(func() {
					for transfer(c, beside.uploads, beside.downloads) == nil {
					}
				})
			}
			s.checkLinesDuring(func() {
				for i, c := range own {
					if err := transfer(c, size, size); err != nil {
						t.Errorf("transfer %d: %v", i, err)
					}
				}
			})
			for _, c := range conns {
				c.Close()
			}
		})
	}
}

// checkLinesDuring runs work, and meanwhile checks the lines in every turn.
func (s *testProxy) checkLinesDuring(work func()) {
	var isDone atomic.Bool
	var step func(*loop)
	step = func(l *loop) {
		if err := l.checkLines(); err != nil {
			s.t.Error(err)
		} else if !isDone.Load() {
			l.post(step)
		}
	}
	s.engine.onAllLoops(step)
	defer isDone.Store(true)
	work()
}

// The seed draws the clients, the sizes, and which clients leave in the middle of a transfer.
func TestEveryQueuedConnectionGetsItsTurn(t *testing.T) {
	for seed := range uint64(3) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := newSafeWeb(t, sizedPages(t)...)
			s.apply(state.SetLevel{Level: state.NewestLevel})
			s.set(state.OptHTTPReuse, state.Bool(seed%2 == 0))
			var conns []*http.ClientConn
			for i := range 8 {
				conns = append(conns, s.newClientConn(i%2 == 0))
			}
			s.checkLinesDuring(func() {
				var clients sync.WaitGroup
				for i, c := range conns {
					clients.Go(func() { playTransfers(t, c, rand.New(rand.NewPCG(seed, uint64(i)))) })
				}
				clients.Wait()
			})
			s.holds("", 0)
		})
	}
}

// playTransfers makes transfers whose sizes are near those of a buffer and of a budget. Then it closes c,
// now and then during a transfer.
func playTransfers(t *testing.T, c *http.ClientConn, r *rand.Rand) {
	defer c.Close()
	size := func() int64 { return max(0, r.Int64N(6)*bufferSize+r.Int64N(400)-300) }
	for range 10 {
		up, down := size(), size()
		if err := transfer(c, up, down); err != nil {
			t.Errorf("%d bytes up and %d down: %v", up, down, err)
			return
		}
	}
	if r.IntN(2) == 0 {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprint("https://localhost/", endlessSize), nil)
		if response, err := c.RoundTrip(request); err == nil {
			io.CopyN(io.Discard, response.Body, 4*size())
			response.Body.Close()
		}
	}
}

// queuedDownload is a TCP download that waits in a line which does not move.
type queuedDownload struct {
	*testProxy
	client, server duplex
	release        func() // lets the line move on
}

func newQueuedDownload(t *testing.T) queuedDownload {
	servers := make(chan duplex, 1)
	s := newTestProxy(t, Options{}, startServer(t, loopback, func(c duplex) {
		servers <- c
		<-t.Context().Done()
	}))
	d := queuedDownload{testProxy: s, client: s.dial()}
	d.server = <-servers
	exchangeBetween(t, d.server, d.client, "open")
	d.release = s.holdLine()
	s.eachConn((*loop).queueTransfer)
	return d
}

func exchangeBetween(t *testing.T, from io.Writer, to io.Reader, word string) {
	t.Helper()
	exchange(t, struct {
		io.Reader
		io.Writer
	}{to, from}, word)
}

func TestQueuedConnectionIsRelayedOnlyInItsTurn(t *testing.T) {
	d := newQueuedDownload(t)
	io.WriteString(d.server, "data")
	eventually(t, "the event has been handled", func() (ok bool) {
		d.eachConn(func(_ *loop, c *conn) { ok = c.half[serverSide].is(readable) })
		return ok
	})
	d.release()
	d.server.Close()
	if got := all(t, d.client); got != "data" {
		t.Errorf("got %q, want %q", got, "data")
	}
}

func TestEndOfAQueuedConnectionIsNoticed(t *testing.T) {
	for _, test := range []struct {
		name     string
		byClient bool
		isReset  bool
		want     error
	}{
		{name: "the client closes", byClient: true, want: io.EOF},
		{name: "the client resets", byClient: true, isReset: true, want: syscall.ECONNRESET},
		{name: "the server closes", want: io.EOF},
		{name: "the server resets", isReset: true, want: syscall.ECONNRESET},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := newQueuedDownload(t)
			leaves, stays, side := d.server, d.client, serverSide
			if test.byClient {
				leaves, stays, side = d.client, d.server, clientSide
			}
			if test.isReset {
				setResetOnClose(leaves)
			}
			leaves.Close()
			eventually(t, "the event has been handled", func() (ok bool) {
				d.eachConn(func(_ *loop, c *conn) { ok = c.half[side].is(readable) })
				return ok
			})
			d.release()
			if _, got := stays.Read(make([]byte, 1)); !errors.Is(got, test.want) {
				t.Errorf("the other peer got %v, want %v", got, test.want)
			}
			stays.Close()
			d.holds("", 0)
		})
	}
}

func TestWaitInLineIsNoIdleTime(t *testing.T) {
	for _, sent := range []string{"data", ""} {
		t.Run(fmt.Sprintf("the server has sent %q", sent), func(t *testing.T) {
			d := newQueuedDownload(t)
			d.set(state.OptIdle, state.Int(3600))
			io.WriteString(d.server, sent)
			eventually(t, "the event has been handled", func() (ok bool) {
				d.eachConn(func(_ *loop, c *conn) { ok = sent == "" || c.half[serverSide].is(readable) })
				return ok
			})
			d.eachConn(func(l *loop, c *conn) {
				l.hasProgress(c)
				c.lastActive = l.tick - ticks(time.Hour)
				l.onTimer(c)
				if got, want := c.phase == phaseOpen, sent != ""; got != want {
					t.Errorf("open after the timer: got %t, want %t", got, want)
				}
			})
		})
	}
}

func TestTransfersShareTheBudgetInTheOrderOfTheirLine(t *testing.T) {
	needNativeSockets(t)
	const transfers, size = 12, bufferSize / 2
	servers := make(chan duplex)
	s := newTestProxy(t, Options{}, startServer(t, loopback, func(c duplex) {
		servers <- c
		<-t.Context().Done()
	}))
	var senders []duplex
	for range transfers {
		client := s.dial()
		server := <-servers
		exchangeBetween(t, server, client, "open")
		senders = append(senders, server)
	}
	s.engine.onAllLoops(func(l *loop) {
		var line []*conn
		l.conns.all(func(c *conn) {
			line = append(line, c)
			c.half[serverSide].flags |= readable
			l.queueTransfer(c)
		})
		for _, server := range senders {
			server.Write(make([]byte, size))
		}
		for _, c := range line {
			poll.Expect(t, hangs, func() bool { return unreadBytes(c.half[serverSide].fd) == size }, func() string { return "the data has arrived" })
		}
		for turn := 1; turn <= transfers*size/bulkShare; turn++ {
			l.fairness.beginTurn(0)
			l.resumeTransfers()
			for i, c := range line {
				if got, want := c.half[serverSide].read > size, i < turn*bulkShare/size; got != want {
					t.Errorf("transfer %d relayed after turn %d: got %t, want %t", i, turn, got, want)
				}
			}
		}
		l.fairness.due = 0
	})
}

func TestAnUploadLeavesItsConnectionsDownloadTheSameBudget(t *testing.T) {
	needNativeSockets(t)
	const size = bufferSize + 1000
	const length = "Content-Length: 1000000\r\n\r\n"
	for _, isHTTP := range []bool{false, true} {
		servers := make(chan duplex)
		s := newTestProxy(t, Options{}, startServer(t, loopback, func(c duplex) {
			servers <- c
			<-t.Context().Done()
		}))
		s.set(state.OptHTTP, state.Bool(isHTTP))
		client := s.dial()
		io.WriteString(client, "PUT / HTTP/1.1\r\nHost: a\r\n"+length)
		server := <-servers
		exchangeBetween(t, server, client, "HTTP/1.1 200 OK\r\n"+length)
		s.eachConn(func(l *loop, c *conn) {
			for side, sender := range map[int]duplex{clientSide: client, serverSide: server} {
				h := &c.half[side]
				must(t, unix.SetsockoptInt(int(h.fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 2*size))
				sender.Write(make([]byte, size))
				poll.Expect(t, hangs, func() bool { return unreadBytes(h.fd) == size }, func() string { return "the data has arrived" })
				h.flags |= readable
			}
			l.fairness.left = size
			l.relay(c)
			if up, down := unreadBytes(c.half[clientSide].fd), unreadBytes(c.half[serverSide].fd); up+down > 0 {
				t.Errorf("HTTP %t: got %d bytes left to upload and %d to download, want none", isHTTP, up, down)
			}
		})
	}
}

func TestATransferStaysFirstInLineForOneStretch(t *testing.T) {
	needNativeSockets(t)
	for _, test := range []struct {
		name        string
		moved, sent int
		waiting     int
		want        bool
	}{
		{name: "at its start", sent: bufferSize, want: true},
		{name: "at its end", moved: turnBudget - bufferSize, sent: bufferSize},
		{name: "without further data", sent: 100},
		{name: "near its end, in a line of 8", moved: turnBudget - 2*bufferSize, sent: bufferSize, waiting: 8, want: true},
		{name: "early, in a line of 40", moved: bufferSize, sent: bufferSize, waiting: 40},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := newQueuedDownload(t)
			d.server.Write(make([]byte, test.sent))
			d.eachConn(func(l *loop, c *conn) {
				poll.Expect(t, hangs, func() bool { return unreadBytes(c.half[serverSide].fd) == test.sent }, func() string { return "the data has arrived" })
				c.half[serverSide].flags |= readable
				f := &l.fairness
				f.transfers = []connRef{{c.index, c.half[clientSide].gen}}
				f.left = 1
				f.stretch = test.moved
				f.due = test.waiting
				got := l.resumeTransfer(f.transfers[0])
				f.due = 0
				if got != test.want || (got && len(f.transfers) != 1) || got != (f.stretch > 0) {
					t.Errorf("got first in line: %t, with %d entries after %d bytes; want %t", got, len(f.transfers), f.stretch, test.want)
				}
			})
		})
	}
}

func unreadBytes(fd sock.FD) int {
	n, _ := unix.IoctlGetInt(int(fd), unix.SIOCINQ)
	return n
}

func TestOnlyABacklogJoinsTheLineWhenTheBudgetIsUsedUp(t *testing.T) {
	for _, test := range []struct {
		name       string
		side       int // whose data waits for the reader
		input      flags
		left       int
		wantQueued bool
	}{
		{name: "a download", side: serverSide, input: readable, wantQueued: true},
		{name: "an upload", side: clientSide, input: readable, wantQueued: true},
		{name: "the end of a response", side: serverSide},
		{name: "a download with a budget", side: serverSide, input: readable, left: 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			d := newQueuedDownload(t)
			d.release()
			exchangeBetween(t, d.server, d.client, "after its turn")
			d.eachConn(func(l *loop, c *conn) {
				src := &c.half[test.side]
				src.pending = l.pool.store([]byte("data"))
				src.flags |= test.input
				l.fairness.left = test.left
				l.handleEvent(c, 1-test.side, sock.Writable)
				if c.queued != test.wantQueued {
					t.Errorf("queued: got %t, want %t", c.queued, test.wantQueued)
				}
				if got := src.pending.size(); got != 0 {
					t.Errorf("got %d bytes that were read but not written, want none", got)
				}
			})
		})
	}
}

func TestLoopDoesNotSleepWhileAConnectionIsQueued(t *testing.T) {
	for name, queue := range map[string]func(*loop, *conn){
		"for a short step": (*loop).queueTurn,
		"as a transfer":    (*loop).queueTransfer,
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
			exchange(t, s.dial(), "open")
			s.eachConn(func(l *loop, c *conn) {
				queue(l, c)
				if got := l.waitTimeout(); got != 0 {
					t.Errorf("got a wait of %v, want none", got)
				}
			})
			eventually(t, "the loop may sleep again", func() bool { return awaitLoops(s.engine, (*loop).waitTimeout)[0] != 0 })
		})
	}
}

// An entry outlives its connection's close, and the end of the request for which it was made.
func TestOutdatedEntryOfALineIsSkipped(t *testing.T) {
	d := newQueuedDownload(t)
	d.eachConn(func(l *loop, c *conn) {
		serverHalf := &c.half[serverSide]
		serverHalf.flags |= readable // a turn would find nothing to read, and clear this
		gen := c.half[clientSide].gen
		l.resume(connRef{c.index, gen - 1})
		c.queued = false
		l.resume(connRef{c.index, gen})
		c.queued = true
		if !serverHalf.is(readable) {
			t.Error("the connection was relayed, want it to go on waiting")
		}
	})
}

func TestSmallRequestsPassTheLine(t *testing.T) {
	for _, protocol := range rigProtocols {
		t.Run(protocol.name, func(t *testing.T) {
			s := newHTTPRig(t, protocol, 0, false)
			t.Cleanup(s.cancel)
			s.askPasswords("", "")
			s.holdLine()
			s.wantAnew("/", "200", basicAuth("bob:secret")...)
		})
	}
}

func TestPromotedConnectionLeavesTheLine(t *testing.T) {
	inSurvivalLab(t, echo, func(lab *survivalLab) {
		n := lab.holder()
		c := n.client()
		exchange(t, c, "before")
		release := n.holdLine()
		n.eachConn((*loop).queueTransfer)
		eventually(t, "promoted", func() bool { return n.SurvivalStats("").Promoted == 1 })
		release()
		n.checkLines()
		exchange(t, c, "after")
	})
}

func TestHTTP2ClientGetsOneRoundWithoutABudget(t *testing.T) {
	needNativeSockets(t)
	for _, left := range []int{0, bulkShare} {
		t.Run(fmt.Sprint(left, " bytes left"), func(t *testing.T) {
			s := newSafeWeb(t, sizedPages(t)...)
			config := s.client()
			config.NextProtos = []string{"h2"}
			client := s.connect(config)
			io.WriteString(client, http2.ClientPreface)
			frames := http2.NewFramer(client, client)
			frames.WriteSettings()
			_, err := frames.ReadFrame()
			must(t, err)
			s.eachConn(func(l *loop, c *conn) {
				const unknownType, frameSize = 0xf0, 16 << 10
				clientHalf := &c.half[clientSide]
				unix.SetsockoptInt(int(clientHalf.fd), unix.SOL_SOCKET, unix.SO_RCVBUF, 4*bufferSize)
				for range bufferSize/frameSize + 1 {
					frames.WriteRawFrame(unknownType, 0, 0, make([]byte, frameSize))
				}
				poll.Expect(t, hangs, func() bool { return unreadBytes(clientHalf.fd) > bufferSize+frameSize }, func() string { return "the frames have arrived" })
				clientHalf.flags |= readable
				before := clientHalf.read
				l.fairness.left = left
				more := l.serveSession(l.sessions[c.index])
				if got, want := clientHalf.read-before <= bufferSize, left == 0; got != want || more != want {
					t.Errorf("stopped after one buffer: got %t, with more to do: %t; want %t", got, more, want)
				}
			})
		})
	}
}

// The last read of some of these responses uses up the turn's budget.
func TestServerConnectionIsReusedAfterALargeResponse(t *testing.T) {
	s := newWeb(t, Options{}, startServer(t, loopback, func(c duplex) {
		for in := bufio.NewReader(c); ; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			size, _ := strconv.Atoi(r.URL.Path[1:])
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%-*s", size, size, c.RemoteAddr())
		}
	}))
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptHTTPReuse, state.Bool(true))
	c := s.dial()
	in := bufio.NewReader(c)
	peer := func(size int) string { return strings.TrimSpace(ask(t, c, in, requestFor(fmt.Sprint("x/", size)))) }
	first := peer(100)
	for size := bufferSize; size < turnBudget+pipeSize; size += bufferSize / 2 {
		if peer(size); peer(100) != first {
			t.Fatalf("the server connection was closed after a response of %d bytes", size)
		}
	}
}
