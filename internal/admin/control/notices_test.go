package control

import (
	"bytes"
	"context"
	"io"
	"slices"
	"strings"
	"testing"

	"pen/internal/base/notice"
)

var careful = []notice.Notice{{Kind: notice.KindWarning, Text: "careful"}}

func TestOnlyAClientThatAsksGetsNotices(t *testing.T) {
	s := start(t, "0", Options{Handler: func(ctx context.Context, from Peer, line string, w io.Writer) {
		notice.Warn(ctx, "careful")
		echo(ctx, from, line, w)
	}})
	for sent, want := range map[string]string{
		"mode\n":                       "<mode>\n",
		"mode\x00":                     "<mode>\n\x00",
		"mode \x00":                    "<mode >\n\x00",
		"mode" + noticesRequest + "\n": "<mode" + noticesRequest + ">\n",
	} {
		if got := sendRaw(t, s, sent); got != want {
			t.Errorf("%q: got %q, want %q", sent, got, want)
		}
	}
	c := Client{Addr: s.Addr(), Notices: new(notice.List)}
	for line, want := range map[string][]notice.Notice{"mode": careful, strings.Repeat("x", MaxLine): nil} {
		reply, err := c.Ask(t.Context(), line)
		if got := c.Notices.Take(); err != nil || string(reply) != "<"+line+">\n" || !slices.Equal(got, want) {
			t.Errorf("%.9s: got %.20q, %v, %v, want the notices %v", line, reply, got, err, want)
		}
	}
}

// Any reply is separated from its notices, wherever the stream is cut into pieces.
func FuzzReplySplitter(f *testing.F) {
	f.Add("", uint8(0))
	f.Add("7\n", uint8(2))
	f.Add("a\x00b"+noticesMarker+"[\x00", uint8(200))
	f.Fuzz(func(t *testing.T, reply string, size uint8) {
		stream := bytes.NewBufferString(reply)
		new(Server).deliver(stream, Peer{}, "", true, careful)
		stream.WriteByte(endMarker)
		var got strings.Builder
		s, list := newReplySplitter(&got), new(notice.List)
		for piece := range slices.Chunk(stream.Bytes(), 1+int(size)) {
			s.add(piece)
		}
		complete, err := s.finish(list)
		if all := list.Take(); !complete || err != nil || got.String() != reply || !slices.Equal(all, careful) {
			t.Errorf("got %q, %v, complete %t, %v", got.String(), all, complete, err)
		}
	})
}
