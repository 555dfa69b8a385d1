package control

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"

	"pen/internal/base/notice"
)

// Warnings and hints follow the reply, but only for a client that asks:
//
//	client: COMMAND noticesRequest endMarker
//	server: REPLY [noticesMarker JSON] endMarker
//
// The request consists of blanks, which every older server and the original ignore. A word would be
// an argument to them, and anything after the terminator is a command's input.
const (
	noticesRequest = "                "
	noticesMarker  = "\x00notices "
)

// withNoticesRequest returns the line with the request, if there is room for it.
func withNoticesRequest(line string) string {
	if line == "" || len(line)+len(noticesRequest) > MaxLine {
		return line
	}
	return line + noticesRequest
}

// cutNoticesRequest returns the command without the request, and whether it had one.
func (c command) cutNoticesRequest() (text string, asked bool) {
	if !c.wantsMarker || c.text == noticesRequest {
		return c.text, false
	}
	return strings.CutSuffix(c.text, noticesRequest)
}

// deliver sends the notices about a line to the peer if it has asked for them. Otherwise it logs them, at a limited
// rate.
func (s *Server) deliver(w io.Writer, to Peer, line string, asked bool, all []notice.Notice) {
	switch {
	case len(all) == 0:
	case asked:
		io.WriteString(w, noticesMarker)
		_ = json.NewEncoder(w).Encode(all) // the peer may have gone
	case s.warnings.Allow():
		notice.Log(s.log.With("peer", to), all, s.logFilter(line))
	}
}

// A replySplitter passes a reply on as it arrives, without the notices and the endMarker.
type replySplitter struct {
	reply io.Writer
	held  limitedBuffer // everything from the first NUL on
}

func newReplySplitter(reply io.Writer) *replySplitter {
	return &replySplitter{reply: reply, held: limitedBuffer{max: maxReply}}
}

// add takes the next piece of the stream.
func (s *replySplitter) add(piece []byte) error {
	if s.held.buf.Len() == 0 {
		text, _, _ := bytes.Cut(piece, []byte{endMarker})
		if _, err := s.reply.Write(text); err != nil {
			return err
		}
		piece = piece[len(text):]
	}
	_, err := s.held.Write(piece)
	return err
}

// finish takes the end of the stream, and reports whether that had the endMarker. It adds the notices
// to the list, which is nil if none were asked for.
func (s *replySplitter) finish(list *notice.List) (complete bool, err error) {
	rest, complete := bytes.CutSuffix(s.held.buf.Bytes(), []byte{endMarker})
	if i := bytes.LastIndex(rest, []byte(noticesMarker)); i >= 0 && list != nil {
		var all []notice.Notice
		_ = json.Unmarshal(rest[i+len(noticesMarker):], &all) // if they are cut off, the endMarker is missing too
		for _, n := range all {
			list.Add(n)
		}
		rest = rest[:i]
	}
	if len(rest) > 0 {
		_, err = s.reply.Write(rest)
	}
	return complete, err
}
