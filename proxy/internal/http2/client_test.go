package http2

import (
	"errors"
	"strings"
	"testing"
	"time"

	h2 "golang.org/x/net/http2"
)

const (
	smallHead = postLines + chunked
	callHead  = " :scheme=https|:method=POST|:path=/|:authority=a"
)

// call opens a stream at the client's end, and writes head to it.
func (p *peer) call(head string) *Stream {
	p.t.Helper()
	s := p.conn.Open(nil, []byte(head), p.now)
	_, err := write(s, head, whole)
	p.must(err)
	return s
}

// settledServer returns a server whose SETTINGS have arrived, and whose connection has no stream.
func settledServer(t *testing.T, settings ...h2.Setting) *peer {
	p := newPeer(t)
	p.conn = NewClient(true, p.now)
	p.conn.Sent(len(h2.ClientPreface))
	equal(t, p.conn.AwaitsSettings(), true)
	equal(t, p.hasRoom(), false)
	p.must(p.WriteSettings(settings...))
	p.frames()
	equal(t, p.conn.AwaitsSettings(), false)
	return p
}

func (p *peer) hasRoom() bool { return p.conn.HasRoomFor([]byte(smallHead)) }

// upload writes a body until s blocks, and returns how many bytes of DATA the server has got.
func (p *peer) upload(s *Stream) (sent int) {
	p.t.Helper()
	for before := -1; sent != before; {
		before = sent
		_, err := write(s, large, whole)
		if !errors.Is(err, ErrWouldBlock) {
			p.must(err)
		}
		for _, f := range p.frames() {
			if rest, isData := strings.CutPrefix(f, "DATA "); isData {
				_, data, _ := strings.Cut(rest, " ")
				sent += len(data)
			}
		}
	}
	return sent
}

func TestStreamIDsFollowTheOrderOfTheHeads(t *testing.T) {
	p := settledServer(t)
	late := p.conn.Open(nil, nil, p.now)
	early := p.call(smallHead)
	_, err := write(late, smallHead, whole)
	p.must(err)
	p.expect("HEADERS 1" + callHead + "; HEADERS 3" + callHead)
	p.headers(3, true, ":status=204")
	p.headers(1, true, ":status=304")
	p.flush()
	equal(t, read(early, whole), "HTTP/1.1 304 \r\n\r\n")
	equal(t, read(late, whole), "HTTP/1.1 204 \r\n\r\n")
}

func TestRoomFollowsTheServersLimitOfStreams(t *testing.T) {
	for announced, want := range map[uint32]int{0: 0, 1: 1, 3: 3, 1 << 31: MaxStreams} {
		p := settledServer(t, h2.Setting{ID: h2.SettingMaxConcurrentStreams, Val: announced})
		got := 0
		for ; p.hasRoom(); got++ {
			p.call(smallHead)
		}
		equal(t, got, want)
	}
}

func TestACancelledStreamKeepsItsPlace(t *testing.T) {
	p := settledServer(t, h2.Setting{ID: h2.SettingMaxConcurrentStreams, Val: 2})
	p.call(smallHead).Close()
	p.expect("HEADERS 1" + callHead + "; RST 1 CANCEL")
	equal(t, p.conn.Reusable(), false)
	equal(t, p.hasRoom(), true)
	s := p.call(getLines + "\r\n")
	equal(t, p.hasRoom(), false)
	p.headers(3, true, ":status=204")
	p.flush()
	s.Close()
	equal(t, p.hasRoom(), true)
	equal(t, p.conn.Reusable(), false)
}

func TestAnUnreadResponseKeepsNewRequestsAway(t *testing.T) {
	p := settledServer(t)
	s := p.call(smallHead)
	p.headers(1, false, ":status=200")
	for range s.in.size/2/maxFrameSize + 1 {
		p.must(p.WriteData(1, false, make([]byte, maxFrameSize)))
	}
	equal(t, p.hasRoom(), true)
	p.flush()
	equal(t, p.hasRoom(), false)
	read(s, whole)
	equal(t, p.hasRoom(), true)
}

func TestTheAgeIsThatOfTheOldestRequestInProgress(t *testing.T) {
	p := settledServer(t)
	p.now = p.now.Add(time.Hour)
	equal(t, p.conn.OldestAge(p.now), 0)
	first := p.call(smallHead)
	p.now = p.now.Add(time.Second)
	p.call(smallHead)
	p.now = p.now.Add(time.Second)
	equal(t, p.conn.OldestAge(p.now), 2*time.Second)
	first.Close()
	equal(t, p.conn.OldestAge(p.now), time.Second)
}

func TestWindowsGrowOnlyFromTheSharedReserve(t *testing.T) {
	reserve := defaultWindow + 100
	var streams []*Stream
	for _, want := range []int{2 * defaultWindow, defaultWindow + 100, defaultWindow} {
		p := settledServer(t)
		p.conn.UseReserve(&reserve)
		s := p.call(smallHead)
		p.headers(1, false, ":status=200")
		for range 2 {
			p.must(p.WriteData(1, false, make([]byte, maxFrameSize)))
		}
		p.flush()
		read(s, whole)
		equal(t, s.in.size, want)
		streams = append(streams, s)
	}
	for _, s := range streams {
		s.Close()
	}
	equal(t, reserve, defaultWindow+100)
}

func TestOnlyAFastStreamsWindowGrows(t *testing.T) {
	p := settledServer(t)
	s := p.call(smallHead)
	p.headers(1, false, ":status=200")
	for _, step := range []struct {
		takes time.Duration
		want  int
	}{{2 * maxHalfWindowTime, defaultWindow}, {2 * maxHalfWindowTime, defaultWindow}, {maxHalfWindowTime, 2 * defaultWindow}} {
		p.now = p.now.Add(step.takes)
		for range 2 {
			p.must(p.WriteData(1, false, make([]byte, maxFrameSize)))
		}
		p.flush()
		read(s, whole)
		equal(t, s.in.size, step.want)
	}
}

func TestALargeHeadSharesNoConnection(t *testing.T) {
	for name, c := range map[string]struct {
		limit  uint32
		fields string
		shares bool
	}{
		"below the limits":         {1 << 20, "X: " + large[:7000] + "\r\n", true},
		"above the usual limit":    {1 << 20, "X: " + large[:9000] + "\r\n", false},
		"above the server's limit": {2000, "X: " + large[:2000] + "\r\n", false},
		"many small fields":        {2000, strings.Repeat("X: y\r\n", 60), false},
	} {
		t.Run(name, func(t *testing.T) {
			p := settledServer(t, h2.Setting{ID: h2.SettingMaxHeaderListSize, Val: c.limit})
			head := getLines + c.fields + "\r\n"
			equal(t, p.conn.HasRoomFor([]byte(head)), c.shares)
			s := p.call(head)
			equal(t, p.hasRoom(), c.shares)
			p.message(":status=204")
			s.Close()
			equal(t, p.conn.Reusable(), true)
		})
	}
}

func TestAServersOversizedBlockFailsOnlyItsStream(t *testing.T) {
	huge := "x=" + strings.Repeat("~", 2*maxHeaderList)
	for name, sent := range map[string][]string{
		"head":        {":status=200|" + huge + "|shared=1"},
		"trailer":     {":status=200", huge + "|shared=1"},
		"many fields": {":status=200" + strings.Repeat("|a=b", maxHeaderList/32) + "|shared=1"},
	} {
		t.Run(name, func(t *testing.T) {
			p := settledServer(t)
			s, other := p.call(smallHead), p.call(smallHead)
			p.message(sent...)
			_, hasCode := s.ResetCode()
			equal(t, s.Failed() && !hasCode, true)
			p.headers(3, true, ":status=204|shared=1") // refers to the skipped block's entry in the table
			p.flush()
			equal(t, read(other, whole), "HTTP/1.1 204 \r\nShared: 1\r\n\r\n")
		})
	}
}

func TestAServersEndlessBlockEndsTheConnection(t *testing.T) {
	p := settledServer(t)
	p.call(smallHead)
	p.must(p.WriteHeaders(h2.HeadersFrameParam{StreamID: 1}))
	for range 2 * maxSkippedBlock / maxFrameSize {
		p.must(p.WriteContinuation(1, false, nil))
	}
	p.flush()
	equal(t, p.conn.Broken(), true)
}

func TestAnUnreadUploadLeavesWindowToTheOthers(t *testing.T) {
	const size, head = 1 << 20, postLines + "Content-Length: 99999999\r\n\r\n"
	p := settledServer(t, window(size))
	p.must(p.WriteWindowUpdate(0, size-defaultWindow))
	p.flush()
	unread, other := p.call(head), p.call(head)
	equal(t, p.upload(unread), size-size/reserveShare)
	equal(t, p.hasRoom(), false)
	for range 100 { // the handler of the other stream reads
		equal(t, p.upload(other), smallBacklog)
		p.must(p.WriteWindowUpdate(0, smallBacklog))
		p.must(p.WriteWindowUpdate(3, smallBacklog))
		p.flush()
		equal(t, p.upload(unread), 0)
	}
	for p.conn.NextReady() != nil {
	}
	other.Close()
	equal(t, p.conn.NextReady(), unread)
	equal(t, p.upload(unread), size/reserveShare)
}

func TestAConnectionWithAShutWindowIsNotReusable(t *testing.T) {
	p := settledServer(t)
	s := p.call(postLines + "Content-Length: 99999999\r\n\r\n")
	equal(t, p.upload(s), defaultWindow)
	p.message(":status=204")
	p.must(p.WriteRSTStream(1, h2.ErrCodeNo))
	p.flush()
	s.Close()
	equal(t, p.conn.Reusable(), false)
	p.must(p.WriteWindowUpdate(0, defaultWindow))
	p.flush()
	equal(t, p.conn.Reusable(), true)
}

func TestGoAwayRefusesOnlyTheLaterStreams(t *testing.T) {
	p := settledServer(t)
	first, second, unsent := p.call(smallHead), p.call(smallHead), p.conn.Open(nil, nil, p.now)
	p.must(p.WriteGoAway(1, h2.ErrCodeNo, nil))
	p.flush()
	equal(t, [...]bool{first.Failed(), second.Refused(), unsent.Refused(), p.hasRoom()}, [...]bool{false, true, true, false})
	p.conn.Abort()
	equal(t, [...]bool{first.Failed(), first.Refused(), second.Refused()}, [...]bool{true, false, true})
}
