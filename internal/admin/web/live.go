package web

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"pen/internal/base/wait"
)

// live broadcasts the same server-sent events to all browsers. It collects once a second, however
// many there are, and not at all when there is none. With large updates it collects less often, to
// spare the data plane. The data is Node.PageFacts, the events and the history.
type live struct {
	feeds []feed

	mu       sync.Mutex
	browsers map[wait.Signal]bool // guarded by mu; each is signalled on an update
	latest   []frame              // one for each feed, empty while no browser is connected; guarded by mu; texts are immutable
	pause    frame                // the seconds until the next update, if that is unusually late; guarded by mu
	arrived  wait.Signal          // signalled when a browser connects
}

// feed is one kind of events.
type feed struct {
	name    string // of the events; empty: message
	every   int    // collect on every nth turn
	collect func(context.Context) any
}

// frame is a feed's latest update, with its sequence number.
type frame struct {
	text   []byte
	number int
}

const (
	collectEvery        = time.Second
	bytesPerExtraSecond = 64 << 10 // each multiple of this delays the next turn by a second
)

func newLive(feeds ...feed) *live {
	return &live{
		feeds:    feeds,
		browsers: map[wait.Signal]bool{},
		latest:   make([]frame, len(feeds)),
		arrived:  wait.NewSignal(),
	}
}

// pause returns how long to wait before the next collection, after an update of size bytes.
func pause(size int) time.Duration { return collectEvery * time.Duration(1+size/bytesPerExtraSecond) }

func (l *live) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.browsers)
}

// add registers a browser and returns the channel that signals updates; nil if there are too many.
func (l *live) add() wait.Signal {
	c := wait.NewSignal()
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.browsers) >= maxBrowsers {
		return nil
	}
	l.browsers[c] = true
	l.arrived.Send()
	return c
}

func (l *live) remove(c wait.Signal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.browsers, c)
}

// run collects and broadcasts while a browser is connected, until ctx ends.
func (l *live) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-l.arrived:
		}
		for turn := 0; l.count() > 0; turn++ {
			size := 0
			for i := range l.feeds {
				if turn%l.feeds[i].every == 0 {
					size += l.broadcast(ctx, i)
				}
			}
			l.announcePause(pause(size))
			if !wait.Sleep(ctx, pause(size)) {
				return
			}
		}
		l.forget()
	}
}

// announcePause tells the browsers of a long pause, which they would take for a dead stream.
func (l *live) announcePause(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if d == collectEvery {
		l.pause.text = nil
		return
	}
	l.pause = frame{fmt.Append(nil, d.Seconds()), l.pause.number + 1}
	for c := range l.browsers {
		c.Send()
	}
}

// forget drops the latest updates if no browser is connected: they would go stale.
func (l *live) forget() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.browsers) == 0 {
		clear(l.latest)
		l.pause.text = nil
	}
}

// broadcast collects the facts of a feed and hands them to all browsers. It waits for none: a slow
// one gets the newest when it is ready.
func (l *live) broadcast(ctx context.Context, i int) (size int) {
	text, err := json.Marshal(l.feeds[i].collect(ctx))
	if err != nil { // a bug; the page shows that updates have stopped
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.latest[i] = frame{text, l.latest[i].number + 1}
	for c := range l.browsers {
		c.Send()
	}
	return len(text)
}

// writeUpdates writes what a browser does not have yet, as server-sent events. seen has the number of
// the last frame written for each feed, and then that of the last pause.
func (l *live) writeUpdates(b *bytes.Buffer, seen []int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, f := range l.latest {
		if f.number == seen[i] {
			continue
		}
		seen[i] = f.number
		if l.feeds[i].name != "" {
			b.WriteString("event: " + l.feeds[i].name + "\n")
		}
		b.WriteString("data: ")
		b.Write(f.text) // JSON in one line
		b.WriteString("\n\n")
	}
	if last := &seen[len(l.feeds)]; l.pause.text != nil && l.pause.number != *last {
		*last = l.pause.number
		fmt.Fprintf(b, "event: pause\ndata: %s\n\n", l.pause.text)
	}
}

// serveLive streams updates until the peer disconnects or stops reading.
func (s *Server) serveLive(w http.ResponseWriter, r *http.Request) {
	c := s.live.add()
	if c == nil {
		s.crowded.Add(1)
		refuse(w, http.StatusServiceUnavailable, fmt.Sprintf("%d browsers show this page already", maxBrowsers))
		return
	}
	defer s.live.remove(c)
	w.Header().Set("Content-Type", "text/event-stream")
	out := http.NewResponseController(w)
	b, seen := bytes.NewBufferString("retry: 1000\n\n"), make([]int, len(s.live.feeds)+1)
	s.live.writeUpdates(b, seen)  // begin with the latest updates
	for s.checkViewer(r) == nil { // its token may have been removed
		extendWriteDeadline(w)
		if _, err := b.WriteTo(w); err != nil || out.Flush() != nil {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-s.Stopped():
			return
		case <-c:
			s.live.writeUpdates(b, seen)
		}
	}
}
