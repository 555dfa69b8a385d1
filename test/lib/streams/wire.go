// Package streams keeps many connections busy through a proxy, compares every byte in both
// directions, and reports which connections broke and how long the others stalled.
//
// A Server stands behind the proxy. A Set holds long connections to it, and Arrivals makes short
// ones at a steady rate. Each direction of each connection carries a pseudo-random sequence of its
// own, so a byte that is changed, lost, repeated or delivered to another connection is noticed.
package streams

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"
)

// ErrCorrupted means that a byte arrived which the other side had not sent at that position.
var ErrCorrupted = errors.New("corrupted")

// maxBlock bounds what a greeting can make the server allocate.
const maxBlock = 1 << 20

// greeting is the first thing that a client sends. The server answers every Up bytes with Down
// bytes. If Up is 0, it sends Down bytes at intervals of Every, unasked.
type greeting struct {
	Magic    [8]byte
	Seed     uint64
	Up, Down uint32
	Every    time.Duration
}

var magic = [8]byte([]byte("streams1"))

func (g greeting) write(w io.Writer) error {
	g.Magic = magic
	return binary.Write(w, binary.BigEndian, g)
}

func readGreeting(r io.Reader) (g greeting, err error) {
	if err := binary.Read(r, binary.BigEndian, &g); err != nil {
		return g, err
	}
	if g.Magic != magic || g.Up > maxBlock || g.Down > maxBlock || g.Down == 0 {
		return g, fmt.Errorf("%w: the greeting is %+v", ErrCorrupted, g)
	}
	return g, nil
}

// sequences returns what the client sends and what the server sends.
func (g greeting) sequences() (up, down *sequence) {
	return newSequence(g.Seed, 'u', g.Up), newSequence(g.Seed, 'd', g.Down)
}

// sequence is the bytes of one direction, in blocks of one size.
type sequence struct {
	random     *rand.ChaCha8
	block, got []byte
	offset     int64 // of the next byte to receive
}

func newSequence(seed uint64, direction byte, block uint32) *sequence {
	key := [32]byte{8: direction}
	binary.BigEndian.PutUint64(key[:], seed)
	return &sequence{random: rand.NewChaCha8(key), block: make([]byte, block)}
}

// next returns the next block, which is valid until the next call.
func (s *sequence) next() []byte {
	s.random.Read(s.block)
	return s.block
}

func (s *sequence) send(w io.Writer) error {
	_, err := w.Write(s.next())
	return err
}

// receive reads the next block. What arrives before an error is compared too.
func (s *sequence) receive(r io.Reader) error {
	if s.got == nil {
		s.got = make([]byte, len(s.block))
	}
	n, err := io.ReadFull(r, s.got)
	if !bytes.Equal(s.got[:n], s.next()[:n]) {
		return fmt.Errorf("%w: in the %d bytes from offset %d", ErrCorrupted, n, s.offset)
	}
	s.offset += int64(n)
	return err
}

// sendEvery sends a block at intervals until that fails. A negative interval means no pause.
func (s *sequence) sendEvery(w io.Writer, every time.Duration) error {
	for {
		began := time.Now()
		if err := s.send(w); err != nil {
			return err
		}
		time.Sleep(every - time.Since(began))
	}
}
