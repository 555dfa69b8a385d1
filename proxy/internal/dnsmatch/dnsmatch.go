// Package dnsmatch pairs DNS replies with their queries by id and question, as a resolver does
// (RFC 5452, section 9.1). It reads no further than the first question, and changes nothing.
package dnsmatch

import (
	"encoding/binary"
	"slices"
	"time"
)

// MaxPending is how many unanswered queries a Pending holds.
const MaxPending = 4096

const (
	headerSize   = 12
	flagsAt      = 2
	questionsAt  = 4 // offset of the question count in the header
	answersAt    = 6
	maxLabel     = 63
	maxName      = 255
	typeAndClass = 4

	responseAndOpcode = 0xf800 // among the flags
)

// Pending are the unanswered queries from one port, oldest first. Times are on any one monotonic
// clock.
type Pending []pendingQuery

type pendingQuery struct {
	key  uint64 // the DNS query's id in the low 16 bits, and a hash of its question above them
	sent time.Duration
}

// Keys returns the queries in a form that means the same in every process.
func (p Pending) Keys() (keys []uint64) {
	for _, query := range p {
		keys = append(keys, query.key)
	}
	return keys
}

// FromKeys is the inverse of Keys. The queries count as sent now.
func FromKeys(keys []uint64, now time.Duration) (p Pending) {
	for _, key := range keys {
		p = append(p, pendingQuery{key, now})
	}
	return p
}

// Expire forgets the queries that were sent before the given time.
func (p *Pending) Expire(before time.Duration) {
	for len(*p) > 0 && (*p)[0].sent < before {
		*p = (*p)[1:]
	}
}

// Add notes a query, unless it is shorter than a DNS header. Beyond MaxPending the oldest is forgotten.
func (p *Pending) Add(query []byte, now time.Duration) {
	if len(query) < headerSize {
		return
	}
	if len(*p) >= MaxPending {
		*p = (*p)[1:]
	}
	*p = append(*p, pendingQuery{keyOf(query), now})
}

// Answer removes the query that reply answers, and reports whether there was one. Error responses and
// replies to DNS UPDATE may lack the question. A reply with neither a question nor an answer record is
// matched by its id alone.
func (p *Pending) Answer(reply []byte) bool {
	if len(reply) < headerSize {
		return false
	}
	key := keyOf(reply)
	bare := field(reply, questionsAt) == 0 && field(reply, answersAt) == 0
	for i, query := range slices.Backward(*p) { // newest first, since lost queries collect at the front
		if query.key == key || (bare && uint16(query.key) == uint16(key)) {
			*p = slices.Delete(*p, i, i+1)
			return true
		}
	}
	return false
}

// IsQuery reports whether datagram is a standard query with one well-formed question and no answer. Random
// bytes, as of a tunnel or DNSCrypt, pass for one less than once in 2^37 times.
func IsQuery(datagram []byte) bool {
	return HasQuestion(datagram) && field(datagram, flagsAt)&responseAndOpcode == 0 && field(datagram, answersAt) == 0
}

// HasQuestion reports whether datagram is a DNS message of any kind with a well-formed question.
func HasQuestion(datagram []byte) bool {
	return len(datagram) > headerSize && field(datagram, questionsAt) == 1 && questionOf(datagram) != nil
}

// IsAnswer reports whether datagram is the response to a standard query.
func IsAnswer(datagram []byte) bool {
	const response = 0x8000
	return HasQuestion(datagram) && field(datagram, flagsAt)&responseAndOpcode == response
}

func field(message []byte, at int) uint16 { return binary.BigEndian.Uint16(message[at:]) }

// keyOf returns a message's id, combined with an FNV-1a hash of its question. It ignores the case of
// the queried name, which some servers do not preserve.
func keyOf(message []byte) uint64 {
	const basis, prime = 14695981039346656037, 1099511628211
	hash, question := uint64(basis), questionOf(message)
	for i, b := range question {
		if 'A' <= b && b <= 'Z' && i < len(question)-typeAndClass {
			b += 'a' - 'A'
		}
		hash = (hash ^ uint64(b)) * prime
	}
	return hash<<16 | uint64(field(message, 0))
}

// questionOf returns the first question's name, type and class; nil if it is missing or malformed.
func questionOf(message []byte) []byte {
	if field(message, questionsAt) == 0 {
		return nil
	}
	body := message[headerSize:]
	for at := 0; at < min(maxName, len(body)-typeAndClass) && body[at] <= maxLabel; at += 1 + int(body[at]) {
		if body[at] == 0 {
			return body[:at+1+typeAndClass]
		}
	}
	return nil
}
