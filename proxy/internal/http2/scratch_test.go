package http2

import (
	"fmt"
	"strings"
	"testing"
)

// Two streams are read empty and give up their scratch, while the third keeps its data.
func TestStreamsNeverShareTheirScratch(t *testing.T) {
	p := dial(t)
	var streams [3]*Stream
	for i := range streams {
		streams[i] = p.open(uint32(2*i+1), false, post)
		read(streams[i], whole)
	}
	var unread [len(streams)]string
	for turn, size := range []int{9, 9, 4, 300, 1, scratchSize, 2, scratchSize + 1, 500, 7, 7, 7} {
		for i, s := range streams {
			data := strings.Repeat(string(rune('A'+turn*len(streams)+i)), size)
			p.data(s.id, false, data)
			unread[i] += data
		}
		p.flush()
		for i, s := range streams {
			if i != turn%len(streams) {
				equal(t, read(s, 100), fmt.Sprintf("%x\r\n%s\r\n", len(unread[i]), unread[i]))
				equal(t, s.in.scratch == nil, true)
				unread[i] = ""
			}
		}
	}
}
