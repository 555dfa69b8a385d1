package cluster

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"pen/cluster/internal/election"
	"pen/state"
)

// message is what nodes tell each other beside raft's protocol.
type message struct {
	ID        uint64            `json:"n,omitempty"` // of a request and its reply
	Poll      *election.Poll    `json:"ask,omitempty"`
	Released  *election.Release `json:"released,omitempty"`
	Report    *nodeReport       `json:"note,omitempty"`
	Forwarded *forwardedRequest `json:"change,omitempty"`
	Removed   *removal          `json:"removed,omitempty"`
	Bootstrap *bootstrapRequest `json:"form,omitempty"`
	Query     *query            `json:"query,omitempty"`
	Reply     *reply            `json:"reply,omitempty"`
}

// forwardedRequest is a command, a transfer or a removal on its way to the leader.
type forwardedRequest struct {
	Transfer bool   `json:"transfer,omitempty"`
	Remove   bool   `json:"remove,omitempty"`
	Restart  bool   `json:"restart,omitempty"` // To asks whether it may
	To       string `json:"to,omitempty"`
	By       string `json:"by,omitempty"`
	Force    bool   `json:"force,omitempty"`
}

// forwardedResult is what the leader says about it.
type forwardedResult struct {
	Done    bool   `json:"done,omitempty"` // it is committed
	Entry   uint64 `json:"entry,omitempty"`
	Index   uint64 `json:"index,omitempty"`
	Refused string `json:"refused,omitempty"` // by the state
	Maybe   bool   `json:"maybe,omitempty"`   // not done, but it may yet come
	Err     string `json:"err,omitempty"`
	Again   bool   `json:"again,omitempty"` // another leads: nothing was done
}

type reply struct {
	Yes       bool             `json:"yes,omitempty"`
	Change    *forwardedResult `json:"change,omitempty"`
	Bootstrap *bootstrapReply  `json:"form,omitempty"`
	Query     *queryReply      `json:"query,omitempty"`
	// Counts tells that who answers a report counts with no longer timeout than the report has.
	Counts bool `json:"counts,omitempty"`
}

const (
	messageMax = 64 << 10
	changeMax  = state.MaxCommand
)

var errTooLong = errors.New("message too long")

// sendMessage writes a message and the bytes that belong to it.
func sendMessage(w io.Writer, m message, body []byte) error {
	head, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if len(head) > messageMax {
		return errTooLong
	}
	b := make([]byte, 0, 8+len(head)+len(body))
	b = binary.BigEndian.AppendUint32(b, uint32(len(head)))
	b = binary.BigEndian.AppendUint32(b, uint32(len(body)))
	_, err = w.Write(append(append(b, head...), body...))
	return err
}

// receiveMessage reads what sendMessage wrote, with a body of at most so many
// bytes. Memory grows with what arrives, not with what is announced.
func receiveMessage(r io.Reader, most int) (m message, body []byte, err error) {
	var sizes [8]byte
	if _, err := io.ReadFull(r, sizes[:]); err != nil {
		return m, nil, err
	}
	head, rest := binary.BigEndian.Uint32(sizes[:4]), binary.BigEndian.Uint32(sizes[4:])
	if head > messageMax || uint64(rest) > uint64(most) {
		return m, nil, errTooLong
	}
	b, err := io.ReadAll(io.LimitReader(r, int64(head)+int64(rest)))
	if err == nil && len(b) < int(head)+int(rest) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return m, nil, err
	}
	if err := json.Unmarshal(b[:head], &m); err != nil {
		return m, nil, fmt.Errorf("message: %w", err)
	}
	return m, b[head:], nil
}
