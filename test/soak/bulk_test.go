//go:build linux

package soak

import (
	"bytes"
	"context"
	"io"
	"net"
	"sync"

	"pen/test/lib/rig"
)

// Bulk transfers use up their budgets, and so are queued for another turn of their loop. A
// connection that never gets its turn shows as a transfer or a call that hangs.
const (
	bulkPerRound = 4
	bulkRepeats  = 10 // a transfer is noise, so many times
)

func bulkListenAddr(b rig.Block) string { return b.Addr(1, 9001) }
func bulkServerAddr(b rig.Block) string { return b.Addr(100, 9001) }

// startBulkServer runs an echo server until the test ends.
func (w *world) startBulkServer() {
	listener, err := net.Listen("tcp", bulkServerAddr(w.block))
	if err != nil {
		w.t.Fatal(err)
	}
	var serving sync.WaitGroup
	w.t.Cleanup(func() {
		listener.Close()
		serving.Wait()
	})
	serving.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			serving.Go(func() {
				defer conn.Close()
				defer context.AfterFunc(w.ctx, func() { conn.Close() })()
				io.Copy(conn, conn)
			})
		}
	})
}

// playBulk makes one transfer in both directions, and checks its bytes and its end.
func (w *world) playBulk() {
	if w.ctx.Err() != nil { // an earlier hang has been reported
		return
	}
	conn, err := net.Dial("tcp", bulkListenAddr(w.block))
	if err != nil {
		w.t.Errorf("WRONG: a bulk transfer cannot connect: %v", err)
		return
	}
	var sending sync.WaitGroup
	defer sending.Wait()
	defer conn.Close()
	defer context.AfterFunc(w.ctx, func() { conn.Close() })()
	sending.Go(func() {
		for range bulkRepeats {
			conn.Write(noise)
		}
		conn.(*net.TCPConn).CloseWrite()
	})
	got, err := io.ReadAll(conn)
	if want := bytes.Repeat(noise, bulkRepeats); err != nil || !bytes.Equal(got, want) {
		w.t.Errorf("WRONG: a bulk transfer hung or was changed: got %d bytes and the error %v, want %d bytes", len(got), err, len(want))
	}
	w.progress.Add(1)
}
