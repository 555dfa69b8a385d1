package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// MaxRequests is how many Request IDs the state remembers, with their results.
const MaxRequests = 1024

// RequestID identifies a requested change across repeated proposals.
type RequestID [16]byte

// Request keeps a command from being applied twice, and must be its first operation. If the state
// remembers the ID, the command changes nothing and gets the same result as the first time. The last
// MaxRequests IDs are remembered.
type Request struct{ ID RequestID }

func (Request) op() opcode { return opRequest }

func (o Request) String() string { return fmt.Sprintf("request %x", o.ID[:4]) }

// outcome is the remembered result of a command with a Request.
type outcome struct {
	id    RequestID
	index uint64
	err   string // why the command was refused; empty: it was applied
}

// request returns the ID of the command's Request, if that is its first operation.
func (c Command) request() (RequestID, bool) {
	if len(c.Ops) == 0 {
		return RequestID{}, false
	}
	r, ok := c.Ops[0].(Request)
	return r.ID, ok
}

// requestResult returns what became of a request that is remembered.
func (v *View) requestResult(id RequestID) (Result, bool) {
	for _, o := range slices.Backward(v.requests) {
		if o.id == id {
			r := Result{Index: o.index}
			if o.err != "" {
				r.Err = errors.New(o.err)
			}
			return r, true
		}
	}
	return Result{}, false
}

// recordRequest records the result of a command that has a Request. The backing array is shared
// with earlier views, which do not see beyond their length, so usually nothing is copied.
func (v *View) recordRequest(c Command, r Result) {
	id, ok := c.request()
	if !ok {
		return
	}
	o := outcome{id: id, index: r.Index}
	if r.Err != nil {
		o.err = strings.ToValidUTF8(r.Err.Error(), "?")
		o.err = o.err[:min(len(o.err), MaxText)]
	}
	v.requests = append(v.requests, o)
	if len(v.requests) > MaxRequests {
		v.requests = v.requests[len(v.requests)-MaxRequests:]
	}
}

func (o *outcome) code(c *coder) {
	if c.reading {
		copy(o.id[:], c.next(len(o.id)))
	} else {
		c.buf = append(c.buf, o.id[:]...)
	}
	c.uint64(&o.index, 1<<64-1)
	c.text(&o.err)
}
