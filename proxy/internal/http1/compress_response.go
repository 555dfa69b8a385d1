package http1

import (
	"bytes"
	"slices"

	"pen/proxy/internal/deflate"
)

// minCompressed is the smallest body that is compressed, if its length is known. A smaller one fits into
// one packet anyway.
const minCompressed = 1024

// negotiate decides whether the response whose head is out[begin:] is compressed, and edits that head.
// The header rules have been applied, so a rule can turn compression off with no-transform.
func (x *Exchange) negotiate(out []byte, begin int) []byte {
	line, fields := cutLine(out[begin:])
	status := statusOf(trimLineEnd(line))
	if (status != 200 && status != 304) || !endsHead(out[begin:]) {
		return out
	}
	c := readContent(fields)
	var change headChange
	switch {
	case status == 304:
		change.retags = x.requests.offer.restoresNoneMatch && !c.isFolded
		// The Vary of a 304 replaces that of the stored response.
		change.addsVary = (change.retags || c.hasVary) && !c.varies
	case c.isCompressible():
		compress := x.mayCompress(line, &c)
		x.responses.head.compressed = compress
		x.compression.stream = deflate.Stream{}
		change = headChange{retags: compress, encodes: compress, addsVary: !c.varies}
	}
	if change == (headChange{}) {
		return out
	}
	end := len(out)
	out = change.appendHead(out, out[begin:])
	return append(out[:begin], out[end:]...)
}

// mayCompress reports whether the client may get a compressible response compressed. Its head has just
// been parsed.
func (x *Exchange) mayCompress(statusLine []byte, c *content) bool {
	o, stage := x.requests.offer, x.responses.stage
	// The size of a compressed page tells an eavesdropper whether a text of his choice occurs in it
	// (BREACH). To try texts on a secret, he has another site send requests from the victim's browser.
	exposed := o.foreign && (o.credentials || x.HasLogin()) && (!c.isPublic || c.isPrivate)
	// After "Connection: close", some clients notice a cut body only by its length.
	needsLength := c.closes && c.length != noLength && !x.requests.edits.HTTP2
	return o.gzip &&
		!exposed &&
		!needsLength &&
		len(x.queue.pending) == 1 && // the offer is that of the latest request
		(stage == inBody || stage == atChunk) &&
		bytes.HasPrefix(statusLine, []byte("HTTP/1.1"))
}

// headChange is what compression changes in a response's head.
type headChange struct {
	retags   bool // the head is about the compressed representation
	encodes  bool // a compressed body follows
	addsVary bool
}

func (c headChange) appendHead(out, head []byte) []byte {
	line, fields := cutLine(head)
	out = append(out, line...)
	for line, fields = cutLine(fields); len(fields) > 0; line, fields = cutLine(fields) {
		name, value, _ := bytes.Cut(line, []byte(":"))
		switch name = trimBlanks(name); {
		case c.retags && equalFold(name, "ETag"):
			out = appendTag(out, trimBlanks(value))
		case c.retags && (equalFold(name, "Accept-Ranges") || equalFold(name, contentLength)):
		case c.encodes && equalFold(name, transferEncoding):
		default:
			out = append(out, line...)
		}
	}
	if c.addsVary {
		out = append(out, "Vary: Accept-Encoding\r\n"...)
	}
	if c.encodes {
		out = append(out, "Content-Encoding: gzip\r\nTransfer-Encoding: chunked\r\n"...)
	}
	return append(out, line...)
}

// content is what a response's head says about its body.
type content struct {
	length              int64
	isText              bool
	isFixed             bool // the body must pass as it is
	isFolded            bool // the head has a folded line, so it may say more than was read
	isPublic, isPrivate bool
	closes              bool // the head has "Connection: close"
	hasVary             bool
	varies              bool // Vary covers Accept-Encoding
}

func (c *content) isCompressible() bool {
	return c.isText && !c.isFixed && !c.isFolded && (c.length == noLength || c.length >= minCompressed)
}

// exactFields describe or protect the exact bytes of a body. An announced trailer may have such a field.
var exactFields = []string{
	"Content-Encoding", "Content-Range", "Content-Digest", "Repr-Digest", "Digest", "Content-MD5", "Signature", "Trailer",
}

func readContent(fields []byte) content {
	c := content{length: noLength}
	c.isFolded = fields[0] == ' ' ||
		fields[0] == '\t' ||
		bytes.Contains(fields, []byte("\n ")) ||
		bytes.Contains(fields, []byte("\n\t"))
	chunked := false
	for name, value := range fieldLines(fields) {
		switch {
		case equalFold(name, "Content-Type"):
			c.isText = isText(value)
		case equalFold(name, contentLength):
			c.length, _ = parseLength(value)
		case equalFold(name, transferEncoding):
			c.isFixed = c.isFixed || chunked || !equalFold(value, "chunked")
			chunked = true
		case equalFold(name, "Cache-Control"):
			c.isFixed = c.isFixed || lists(value, "no-transform")
			c.isPublic = c.isPublic || lists(value, "public")
			c.isPrivate = c.isPrivate || lists(value, "private") || lists(value, "no-store")
		case equalFold(name, "Connection"):
			c.closes = c.closes || lists(value, "close")
		case equalFold(name, "Vary"):
			c.hasVary = true
			c.varies = c.varies || lists(value, "Accept-Encoding") || lists(value, "*")
		case equalFold(name, "ETag"):
			c.isFixed = c.isFixed || !fitsCompression(value)
		case isAnyOf(name, exactFields):
			c.isFixed = true
		}
	}
	c.isFixed = c.isFixed || (chunked && c.length != noLength)
	return c
}

// textTypes are the compressible types that neither begin with text/ nor end in +json or +xml.
var textTypes = []string{
	"application/json", "application/javascript", "application/x-javascript", "application/xml",
	"application/x-ndjson", "application/wasm", "font/ttf", "font/otf",
}

// isText reports whether a content type is worth compressing. Events are too short for that, and gRPC
// and Connect compress their messages themselves.
func isText(contentType []byte) bool {
	t, _, _ := bytes.Cut(contentType, []byte(";"))
	t = trimBlanks(t)
	switch {
	case equalFold(t, "text/event-stream"), hasPrefixFold(t, "application/grpc"), hasPrefixFold(t, "application/connect"):
		return false
	case hasPrefixFold(t, "text/"), isAnyOf(t, textTypes):
		return true
	}
	_, suffix, _ := bytes.CutLast(t, []byte("+"))
	return equalFold(suffix, "json") || equalFold(suffix, "xml")
}

func isAnyOf(b []byte, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return equalFold(b, name) })
}
