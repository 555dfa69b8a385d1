package streams

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/websocket"
)

// Dialer connects a client. It is called concurrently.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// Kind is what a stream does.
type Kind uint8

// The kinds.
const (
	Idle     Kind = iota // silent, except for one exchange at the start and one in each Check
	Exchange             // sends a block at intervals and waits for the answer
	Download             // receives a block at intervals and sends nothing
	Upload               // sends a block at intervals; the server confirms each, but is not waited for
)

func (k Kind) String() string { return [...]string{"idle", "exchange", "download", "upload"}[k] }

// Unpaced as Spec.Every means no pause between blocks.
const Unpaced time.Duration = -1

// Spec describes streams that are alike.
type Spec struct {
	Kind       Kind
	Count      int
	Addr       string
	TLS        bool          // any certificate is accepted
	ServerName string        // in the TLS handshake
	WebSocket  bool          // the server must be one of Server.ServeWeb
	Every      time.Duration // between blocks; 0: 20 ms
	Block      int           // in bytes, at most 1 MiB; 0: 64, or 16 KiB for Download and Upload
}

func (s Spec) String() string {
	name := s.Kind.String()
	if s.WebSocket {
		name += ", WebSocket"
	}
	if s.TLS {
		name += ", TLS"
	}
	return name
}

func (s Spec) greeting() greeting {
	const message, bulk, receipt = 64, 16 << 10, 8
	g := greeting{Seed: rand.Uint64(), Every: cmp.Or(s.Every, 20*time.Millisecond)}
	switch s.Kind {
	case Download:
		g.Down = uint32(cmp.Or(s.Block, bulk))
	case Upload:
		g.Up, g.Down = uint32(cmp.Or(s.Block, bulk)), receipt
	default:
		g.Up = uint32(cmp.Or(s.Block, message))
		g.Down = g.Up
	}
	return g
}

// stream is the client's end of one connection.
type stream struct {
	spec     Spec
	tcp      net.Conn
	conn     io.ReadWriter // the top layer over tcp
	every    time.Duration
	up, down *sequence

	stall    atomic.Int64  // the longest since it was last taken, in nanoseconds
	bytes    atomic.Int64  // compared since they were last taken
	asked    atomic.Int64  // counts the requests for a sign of life
	answered atomic.Int64  // the last of them that has had one
	wake     chan struct{} // for an idle stream: a request has come
	alive    chan struct{} // answered has grown

	once    sync.Once
	ended   chan struct{}
	failure Failure // valid after ended is closed
}

// connect returns a stream whose first block has come back.
func connect(ctx context.Context, dial Dialer, spec Spec) (*stream, error) {
	tcp, err := dial(ctx, "tcp", spec.Addr)
	if err != nil {
		return nil, err
	}
	s := &stream{spec: spec, tcp: tcp, wake: make(chan struct{}, 1), alive: make(chan struct{}, 1), ended: make(chan struct{})}
	stop := context.AfterFunc(ctx, func() { tcp.Close() })
	err = s.greet()
	if !stop() {
		err = ctx.Err()
	}
	if err != nil {
		tcp.Close()
		return nil, fmt.Errorf("from %s: %w", tcp.LocalAddr(), err)
	}
	return s, nil
}

func (s *stream) greet() error {
	s.conn = s.tcp
	if s.spec.TLS {
		s.conn = tls.Client(s.tcp, &tls.Config{InsecureSkipVerify: true, ServerName: s.spec.ServerName})
	}
	if s.spec.WebSocket {
		config, err := websocket.NewConfig("ws://"+s.spec.Addr+"/", "http://localhost/")
		if err != nil {
			return err
		}
		ws, err := websocket.NewClient(config, s.conn.(net.Conn))
		if err != nil {
			return err
		}
		ws.PayloadType, s.conn = websocket.BinaryFrame, ws
	}
	g := s.spec.greeting()
	s.every = g.Every
	s.up, s.down = g.sequences()
	if err := g.write(s.conn); err != nil {
		return err
	}
	if s.spec.Kind == Download {
		return s.down.receive(s.conn)
	}
	return s.exchange()
}

func (s *stream) exchange() error {
	if err := s.up.send(s.conn); err != nil {
		return err
	}
	return s.down.receive(s.conn)
}

// run keeps the stream busy until it ends.
func (s *stream) run() {
	var sending sync.WaitGroup
	defer sending.Wait()
	switch s.spec.Kind {
	case Idle, Exchange:
		s.end(s.converse())
	case Upload:
		sending.Go(func() {
			time.Sleep(s.phase())
			s.end(s.up.sendEvery(s.conn, s.every))
		})
		fallthrough
	case Download:
		s.end(s.follow())
	}
}

// phase spreads the streams over the interval.
func (s *stream) phase() time.Duration { return rand.N(max(s.every, 1)) }

// converse makes exchanges. The time that one takes is its stall.
func (s *stream) converse() error {
	for pause := s.phase(); ; {
		if s.spec.Kind == Exchange {
			time.Sleep(pause)
		} else {
			select {
			case <-s.wake:
			case <-s.ended:
				return nil
			}
		}
		asked, began := s.asked.Load(), time.Now()
		if err := s.exchange(); err != nil {
			return err
		}
		took := time.Since(began)
		if pause = s.every - took; s.spec.Kind == Idle {
			took = 0 // all are woken at once, and wait for each other
		}
		s.progress(asked, took)
	}
}

// follow receives what comes at intervals. The time by which a block is late is its stall.
func (s *stream) follow() error {
	for last := time.Now().Add(s.every); ; { // the first interval includes the phase
		asked := s.asked.Load()
		if err := s.down.receive(s.conn); err != nil {
			return err
		}
		now := time.Now()
		s.progress(asked, now.Sub(last)-max(s.every, 0))
		last = now
	}
}

// progress notes a block that was begun after request number asked.
func (s *stream) progress(asked int64, stall time.Duration) {
	s.bytes.Add(int64(len(s.up.block) + len(s.down.block)))
	if int64(stall) > s.stall.Load() {
		s.stall.Store(int64(stall))
	}
	if s.answered.Swap(asked) != asked {
		signal(s.alive)
	}
}

// ask requests a sign of life.
func (s *stream) ask() {
	s.asked.Add(1)
	signal(s.wake)
}

// await returns whether the sign of life comes. If ctx ends first, so does the stream.
func (s *stream) await(ctx context.Context) bool {
	for s.answered.Load() != s.asked.Load() {
		select {
		case <-s.alive:
		case <-s.ended:
			return false
		case <-ctx.Done():
			if s.answered.Load() != s.asked.Load() {
				s.end(ctx.Err())
				return false
			}
		}
	}
	return true
}

// end closes the connection. The first reason counts.
func (s *stream) end(err error) {
	s.once.Do(func() {
		s.failure = Failure{Spec: s.spec, At: time.Now(), Err: fmt.Errorf("from %s: %w", s.tcp.LocalAddr(), err)}
		close(s.ended)
		s.tcp.Close()
	})
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
