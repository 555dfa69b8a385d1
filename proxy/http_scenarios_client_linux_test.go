package proxy

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
)

// plainClient is an HTTP/1 client that keeps its connections, and opens more when all are busy.
// Unlike package http it never repeats a request or replaces a connection, which would hide that
// pen has closed one.
type plainClient struct {
	dial func(context.Context) (net.Conn, error)

	mu   sync.Mutex // guards idle
	idle []net.Conn
}

func (p *plainClient) conn(ctx context.Context) (net.Conn, error) {
	p.mu.Lock()
	if last := len(p.idle) - 1; last >= 0 {
		defer p.mu.Unlock()
		conn := p.idle[last]
		p.idle = p.idle[:last]
		return conn, nil
	}
	p.mu.Unlock()
	return p.dial(ctx)
}

// RoundTrip keeps the connection if the body is read to its end. All are closed when the context of
// the requests ends.
func (p *plainClient) RoundTrip(r *http.Request) (*http.Response, error) {
	conn, err := p.conn(r.Context())
	if err != nil {
		return nil, err
	}
	context.AfterFunc(r.Context(), func() { conn.Close() })
	if err := r.Write(conn); err != nil {
		return nil, err
	}
	response, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err == nil {
		response.Body = &plainBody{body: response.Body, client: p, conn: conn}
	}
	return response, err
}

type plainBody struct {
	body   io.Reader
	client *plainClient
	conn   net.Conn // nil: given back
}

func (b *plainBody) Read(p []byte) (int, error) {
	n, err := b.body.Read(p)
	if err == io.EOF && b.conn != nil {
		b.client.mu.Lock()
		defer b.client.mu.Unlock()
		b.client.idle, b.conn = append(b.client.idle, b.conn), nil
	}
	return n, err
}

func (b *plainBody) Close() error {
	if b.conn == nil {
		return nil
	}
	return b.conn.Close()
}
