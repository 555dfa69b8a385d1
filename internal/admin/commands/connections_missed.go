package commands

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"
)

// A command that closes connections leaves nothing in the state. So each node remembers the closing
// commands that it has carried out, and a suspended node fetches them when it returns.

const (
	askCloses = "closes"
	maxCloses = 1000
)

// closeLog has the latest commands that have closed connections. The zero value is empty.
type closeLog struct {
	mu        sync.Mutex // guards the rest
	entries   []closeEntry
	forgotten time.Time // the time of the newest entry that was evicted
}

type closeEntry struct {
	at       time.Time
	by, text string
}

// closeReport is a closeLog on the wire. Clocks differ, so times are ages.
type closeReport struct {
	Commands  []closeCommand `json:"commands"`
	Forgotten time.Duration  `json:"forgotten_ns,omitempty"` // zero: none is
}

type closeCommand struct {
	Age  time.Duration `json:"age_ns"`
	By   string        `json:"by"`
	Text string        `json:"text"`
}

// add records a command, unless it is only this node's part of one.
func (l *closeLog) add(r request) {
	if r.ownOnly {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.entries) == maxCloses {
		l.forgotten = l.entries[0].at
		l.entries = slices.Delete(l.entries, 0, 1)
	}
	l.entries = append(l.entries, closeEntry{time.Now(), r.by, r.Text})
}

func (l *closeLog) report() (r closeReport) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.entries {
		if age := time.Since(e.at); age < unseenTime {
			r.Commands = append(r.Commands, closeCommand{age, e.by, e.text})
		}
	}
	if !l.forgotten.IsZero() {
		r.Forgotten = max(time.Since(l.forgotten), 1)
	}
	return r
}

// within returns the commands of that age at most, and whether they are complete.
func (r closeReport) within(age time.Duration) (commands []closeCommand, complete bool) {
	return slices.DeleteFunc(r.Commands, func(c closeCommand) bool { return c.Age > age }), r.Forgotten == 0 || r.Forgotten > age
}

// RepeatCloses applies to this node's connections the commands with which other nodes have closed theirs
// since that time. After an error, some of these commands may be missing.
func (h *Handler) RepeatCloses(ctx context.Context, since time.Time) error {
	s := h.kind.members()
	var missed []closeCommand
	for i, m := range s.Members {
		if m.Self || !m.Alive {
			continue
		}
		var report closeReport
		// Commands go to the holder, so its answer is needed. Others have some only if they have held since.
		needed, timeout := m.Holding, holderTimeout
		if needed {
			timeout = othersTimeout
		}
		asking, cancel := context.WithTimeout(ctx, timeout)
		err := h.queryJSON(asking, m.ID.String(), askCloses, &report)
		cancel()
		if err != nil && needed {
			return fmt.Errorf("ask %s which connections it has closed: %w", s.nameOf(&s.Members[i]), err)
		} else if err != nil {
			h.Log.Debug("a node does not say which connections it has closed", "member", s.nameOf(&s.Members[i]), "err", err)
			continue
		}
		commands, complete := report.within(time.Since(since))
		if !complete {
			return fmt.Errorf("%s has closed connections more than %d times meanwhile", s.nameOf(&s.Members[i]), maxCloses)
		}
		missed = append(missed, commands...)
	}
	var closing sync.WaitGroup // each command may wait for its connections' last data
	for _, c := range missed {
		closing.Go(func() { _, _ = h.answerForwarded(ctx, c.By+"\n"+c.Text, true) }) // its service may be gone
	}
	closing.Wait()
	return nil
}
