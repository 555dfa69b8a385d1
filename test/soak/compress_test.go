//go:build linux

package soak

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"net/http"
)

// coding is what a call says that decides about `compress`.
type coding struct {
	acceptsGzip bool
	sameOrigin  bool // over TLS, the call's cookie is no obstacle
	text        bool // the response's type
}

// codingOf follows from the id, so that it leaves the other draws of a seed as they are.
func codingOf(id int) coding {
	return coding{acceptsGzip: id%5 != 0, sameOrigin: id%7 != 0, text: id%11 != 0}
}

func (c coding) requestFields() http.Header {
	fields := http.Header{}
	if c.acceptsGzip {
		fields.Set("Accept-Encoding", "gzip")
	}
	if c.sameOrigin {
		fields.Set("Sec-Fetch-Site", "same-origin")
	}
	return fields
}

func (c coding) contentType() string {
	if c.text {
		return "text/plain"
	}
	return "application/octet-stream"
}

// wantsGzip reports whether the manual promises that the server's response to c is compressed.
func (p *plan) wantsGzip(c *call) bool {
	switch {
	case !p.compress, !c.acceptsGzip, !c.text, p.tls && !c.sameOrigin:
		return false
	case c.protocol == http10, c.protocol == grpc, c.method == "HEAD":
		return false
	case c.fault == unframed, c.wantedStatus() != http.StatusOK:
		return false
	case !c.chunked && c.protocol != streams && c.response.Close:
		return false
	}
	return c.chunked || c.down >= 1024
}

func (c *call) gotGzip() bool { return c.response.Header.Get("Content-Encoding") == "gzip" }

// receiveBody reads the body of the call's response, and decodes as much as has arrived.
func (c *call) receiveBody() {
	c.body, c.err = io.ReadAll(c.response.Body)
	if !c.gotGzip() {
		return
	}
	in, err := gzip.NewReader(bytes.NewReader(c.body))
	c.body = nil
	if err == nil {
		c.body, err = io.ReadAll(in)
	}
	cut := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
	c.damagedGzip = err != nil && (!cut || c.err == nil)
}
