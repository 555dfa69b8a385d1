//go:build linux

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"golang.org/x/sync/errgroup"
)

// grpcMessage is a message of gRPC: not compressed, its length, and the bytes.
var grpcMessage = append([]byte{0, 0, 0, 0, messageSize}, content(messageSize)...)

// streamBackend is the server for the modes that are too much for the loop of backend: a goroutine
// for each connection.
type streamBackend struct {
	mode      backendMode
	listeners []net.Listener
}

// newStreamBackend listens; nothing is accepted before run.
func newStreamBackend(job backendJob) (*streamBackend, error) {
	b, listen := &streamBackend{mode: job.Mode}, net.Listen
	if job.Certificate != "" {
		cert, err := tls.LoadX509KeyPair(job.Certificate, job.Certificate)
		if err != nil {
			return nil, err
		}
		config := &tls.Config{Certificates: []tls.Certificate{cert}, MinVersion: tls.VersionTLS13}
		listen = func(network, addr string) (net.Listener, error) { return tls.Listen(network, addr, config) }
	}
	for _, addr := range job.Listen {
		ln, err := listen("tcp", addr.String())
		if err != nil {
			b.close()
			return nil, err
		}
		b.listeners = append(b.listeners, ln)
	}
	return b, nil
}

func (b *streamBackend) close() {
	for _, ln := range b.listeners {
		ln.Close()
	}
}

// run serves until ctx ends. Connections that are open then are left to the end of the process.
func (b *streamBackend) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	context.AfterFunc(ctx, b.close)
	for _, ln := range b.listeners {
		group.Go(func() error { return b.serve(ln) })
	}
	if err := group.Wait(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func (b *streamBackend) serve(ln net.Listener) error {
	if b.mode == files {
		return http.Serve(ln, fileHandler(content(fileSize)))
	}
	for {
		conn, err := ln.Accept()
		if err != nil {
			return err
		}
		switch b.mode {
		case pages:
			go servePages(conn, pageAnswer)
		case documents:
			go servePages(conn, documentAnswer)
		default:
			go serveCalls(conn)
		}
	}
}

// servePages is backend.page for a connection with TLS.
func servePages(conn net.Conn, answer []byte) {
	defer conn.Close()
	for buffer := make([]byte, 4096); ; {
		n, err := conn.Read(buffer)
		if err != nil {
			return
		}
		if bytes.HasSuffix(buffer[:n], []byte("\r\n\r\n")) {
			conn.Write(answer)
		}
	}
}

var bulkBuffers = sync.Pool{New: func() any { return new([bulkBuffer]byte) }}

// fileHandler answers a GET with the file, and a POST with 200 if all of the file has arrived.
func fileHandler(file []byte) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			w.Header().Set("Content-Type", "application/octet-stream")
			w.Header().Set("Content-Length", strconv.Itoa(len(file)))
			w.Write(file)
			return
		}
		buffer := bulkBuffers.Get().(*[bulkBuffer]byte)
		defer bulkBuffers.Put(buffer)
		due := remainder(file)
		if _, err := io.CopyBuffer(&due, r.Body, buffer[:]); err != nil || len(due) > 0 {
			w.WriteHeader(http.StatusBadRequest)
		}
	}
}

// remainder is what has yet to be written to it.
type remainder []byte

func (r *remainder) Write(p []byte) (int, error) {
	rest, ok := bytes.CutPrefix(*r, p)
	if !ok {
		return 0, errGarbled
	}
	*r = rest
	return len(p), nil
}

// serveCalls is a server of gRPC, without TLS, that sends back the message of each call. It ignores
// the proxy's windows, which the few small messages in flight never fill.
func serveCalls(conn net.Conn) {
	defer conn.Close()
	if _, err := io.ReadFull(conn, make([]byte, len(http2.ClientPreface))); err != nil {
		return
	}
	head, trailers := fields(":status", "200", "content-type", "application/grpc"), fields("grpc-status", "0")
	c := newFrameConn(conn, "", func(hpack.HeaderField) {})
	messages := map[uint32][]byte{}
	for {
		frame, err := c.next()
		if err != nil {
			return
		}
		id := frame.Header().StreamID
		switch f := frame.(type) {
		case *http2.RSTStreamFrame:
			delete(messages, id)
		case *http2.DataFrame:
			if messages[id] = append(messages[id], f.Data()...); f.StreamEnded() {
				c.writeFields(id, head, false)
				c.WriteData(id, false, messages[id])
				c.writeFields(id, trailers, true)
				delete(messages, id)
			}
		}
	}
}
