package http2

import (
	"cmp"
	"iter"
	"slices"
)

// streamTable holds at most MaxStreams streams, in the order of their ids. That is the order in which
// they are opened, and most frames are for the newest, so it is cheaper than a map.
type streamTable []*Stream

// get returns the stream with that id, or nil if there is none.
func (t streamTable) get(id uint32) *Stream {
	if last := len(t) - 1; last >= 0 && t[last].id == id {
		return t[last]
	}
	if i, ok := slices.BinarySearchFunc(t, id, func(s *Stream, id uint32) int { return cmp.Compare(s.id, id) }); ok {
		return t[i]
	}
	return nil
}

// add appends a stream, whose id must be above all others.
func (t *streamTable) add(s *Stream) { s.isOpen, *t = true, append(*t, s) }

func (t *streamTable) remove(s *Stream) { s.isOpen, *t = false, without(*t, s) }

// all yields the streams, newest first. The caller may remove the current stream during the iteration.
func (t streamTable) all() iter.Seq2[int, *Stream] { return slices.Backward(t) }
