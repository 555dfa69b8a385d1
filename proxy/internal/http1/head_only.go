package http1

import (
	"bytes"
	"net/http"
)

// With Edits.HeadOnly, no byte that follows the response's head reaches the client. A body could be
// endless, so it is not read to its end: the client keeps its connection, and the server's is given up.

// withholding says what has become of the latest response under Edits.HeadOnly.
type withholding uint8

const (
	notWithheld    withholding = iota // the request has no HeadOnly
	awaitsHead                        // the head is due, or has announced no body
	bodyWithheld                      // the head has announced a body
	answerWithheld                    // the server's bytes are no head, and unreadableHead takes their place
)

const unreadableHead = "HTTP/1.1 502 Bad Gateway\r\n\r\n"

// hasWithheld reports whether the server's connection is in the middle of a response that counts as ended.
func (p *ResponseParser) hasWithheld() bool {
	return p.withholding == bodyWithheld || p.withholding == answerWithheld
}

// withholdBody ends a response at its head.
func (p *ResponseParser) withholdBody() {
	if h := &p.head; h.ambiguous || h.encoded || h.length != 0 {
		p.withholding = bodyWithheld
	}
	p.responseDone()
}

// withholdAnswer ends a response in which the head cannot be told from the body. A client can cause that,
// by a long header that the server repeats.
func (p *ResponseParser) withholdAnswer() {
	p.withholding = answerWithheld
	p.line = nil
	p.passed = 0
	p.final = true
	p.observed().ResponseBegun(http.StatusBadGateway)
	p.responseDone()
}

// emptyResponse returns what the client gets in place of head, if the parser hasWithheld.
func (p *ResponseParser) emptyResponse(head []byte) []byte {
	if p.withholding == answerWithheld {
		head = []byte(unreadableHead)
	}
	status, fields := cutLine(head)
	out := append(bytes.Clone(status), "Content-Length: 0\r\n"...)
	isFraming := false
	for line := range bytes.Lines(fields) {
		if line[0] != ' ' && line[0] != '\t' { // a line that begins with a blank continues a field
			name, _, _ := bytes.Cut(line, []byte(":"))
			kind := kindOf(trimBlanks(name))
			isFraming = kind == lengthField || kind == encodingField
		}
		if !isFraming {
			out = append(out, line...)
		}
	}
	return out
}
