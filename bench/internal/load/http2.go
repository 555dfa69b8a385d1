package load

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
)

const streamsPerConnection = 8

var grpcMessage = append([]byte{0, 0, 0, 0, messageSize}, filler[:messageSize]...)

// An http2Client is one connection, which several workers share.
type http2Client struct {
	*target
	transport *http.Transport
	header    http.Header
}

func newHTTP2Client(t *target) *http2Client {
	c := &http2Client{target: t, header: http.Header{}, transport: &http.Transport{
		DialContext:     func(context.Context, string, string) (net.Conn, error) { return t.dial() },
		TLSClientConfig: tlsConfig(), ForceAttemptHTTP2: true, MaxConnsPerHost: 1,
		HTTP2: &http.HTTP2Config{MaxReadFrameSize: 16 << 10}, // as in browsers
	}}
	if t.Protocol == GRPC {
		c.header = http.Header{"Content-Type": {"application/grpc"}, "Te": {"trailers"}}
	}
	if t.Browser {
		for line := range strings.Lines(browserHeaders) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
			c.header.Set(name, value)
		}
	}
	return c
}

func (c *http2Client) operate() error {
	if c.Protocol == GRPC {
		return c.request(http.MethodPost, "/app.Echo/Say", grpcMessage, len(grpcMessage))
	}
	if c.Up > 0 {
		return c.request(http.MethodPost, fmt.Sprint("/", c.Down), filler[:c.Up], c.Down)
	}
	return c.request(http.MethodGet, fmt.Sprint("/", c.Down), nil, c.Down)
}

func (c *http2Client) close() { c.transport.CloseIdleConnections() }

func (c *http2Client) request(method, path string, body []byte, wantSize int) error {
	req, err := http.NewRequest(method, "https://"+host+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = c.header
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	n, err := io.Copy(io.Discard, resp.Body)
	if err != nil {
		return err
	}
	callFailed := c.Protocol == GRPC && resp.Trailer.Get("Grpc-Status") != "0"
	if resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2 || int(n) != wantSize || callFailed {
		return fmt.Errorf("wrong answer: %s %s with %d bytes and the trailers %v", resp.Proto, resp.Status, n, resp.Trailer)
	}
	return nil
}
