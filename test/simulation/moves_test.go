package simulation

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// This file compares the moves that the nodes report with the record of who held the address.

// A tenure is a period in which one process got the clients of the address.
type tenure struct {
	holder       *process
	installs     int // of its machine
	began, ended time.Time
	over         bool
	// knownTo has the processes that must know of the tenure, and since when.
	knownTo map[*process]time.Time
}

// A move is what a node reports.
type move struct {
	From, To, Why, Cause string
	At                   time.Time
}

// getsClients is answers, but a provider must also have moved the address at this process's request.
// A reinstalled node whose requests fail has moved nothing, although the clients still reach its machine.
func (m *machine) getsClients() bool {
	return m.answers() && (!m.site.is("exec") || (m.hasTaken && m.site.provider[virtual[0]] == m))
}

// noteTenures is called whenever the holder may have changed.
func (s *site) noteTenures() {
	for _, m := range s.machines {
		t := m.tenure
		if t != nil && !t.over {
			t.ended = time.Now()
			t.over = t.holder != m.process || !m.getsClients()
		}
		if (t == nil || t.over) && m.getsClients() && !s.is("anycast") {
			m.tenure = &tenure{
				holder:   m.process,
				installs: m.installs,
				began:    time.Now(),
				ended:    time.Now(),
				knownTo:  map[*process]time.Time{},
			}
			s.tenures = append(s.tenures, m.tenure)
		}
	}
}

// spreadTenures lets a holder learn of its tenure, and every process of what its peers know.
func (s *site) spreadTenures() {
	for _, t := range s.tenures {
		for _, m := range s.all((*machine).runs) {
			if _, knows := t.knownTo[m.process]; knows {
				continue
			}
			own := m.process == t.holder && t.ended.Sub(t.began) >= time.Second
			if own || s.any(func(o *machine) bool { return o.hasTold(m, t) }) {
				t.knownTo[m.process] = time.Now()
			}
		}
	}
}

// hasTold reports whether m must have told o of the tenure. A node that has no vote, or whose disk
// has failed, may not be exchanging reports.
func (m *machine) hasTold(o *machine, t *tenure) bool {
	known, knows := t.knownTo[m.process]
	for _, from := range []time.Time{m.heardSince[o], m.storingSince, o.storingSince} {
		if !wasSteady(from, time.Now()) {
			return false
		}
	}
	return knows && time.Since(known) >= time.Second && (!m.site.grown || (m.name != "n3" && o.name != "n3"))
}

// outlastedBy returns for how long an earlier holder went on after the end of the tenure.
func (s *site) outlastedBy(i int) (longest time.Duration) {
	for _, earlier := range s.tenures[:i] {
		longest = max(longest, earlier.ended.Sub(s.tenures[i].ended))
	}
	return longest
}

// mustCount reports whether a running node remembers the tenure, and no other holder stayed beside it.
func (s *site) mustCount(i int) bool {
	return s.outlastedBy(i) == 0 && s.any(func(m *machine) bool { return m.runs() && !s.tenures[i].knownTo[m.process].IsZero() })
}

func (t *tenure) isOfSameNode(o *tenure) bool {
	return t.holder.machine == o.holder.machine && t.installs == o.installs
}

// isCalled reports whether a reply may use that name for the tenure's node.
func (t *tenure) isCalled(name string) bool {
	m := t.holder.machine
	return name == m.name || (t.installs != m.installs && strings.HasPrefix(name, "a node that is gone"))
}

// findMove returns the tenures between which the move happened, at the given precision of its time.
// Tenures that need not count may lie in between.
func (s *site) findMove(m move, precision time.Duration) (from, to int, happened bool) {
	for to, t := range slices.Backward(s.tenures) {
		if !t.isCalled(m.To) || t.began.Sub(m.At).Abs() > precision || s.outlastedBy(to) > 2*time.Second {
			continue
		}
		for from, before := range slices.Backward(s.tenures[:to]) {
			if before.isCalled(m.From) && !before.isOfSameNode(t) {
				return from, to, true
			}
			if s.mustCount(from) {
				break
			}
		}
	}
	return 0, 0, false
}

// lastLoser returns the tenure that the last remembered move has ended, or -1.
func (s *site) lastLoser() int {
	var last *tenure
	for i, t := range slices.Backward(s.tenures) {
		switch {
		case !s.mustCount(i):
		case last == nil:
			last = t
		case !t.isOfSameNode(last):
			return i
		}
	}
	return -1
}

// isOutOfTouch reports whether m runs, but may not have the news of the other running nodes.
func (m *machine) isOutOfTouch() bool {
	missesOne := m.site.any(func(o *machine) bool { return o != m && o.runs() && !m.hears(o) })
	return m.runs() && (missesOne || m.blank || !m.hasWorkingDisk())
}

// wrongMoves demands that every node lists only true moves, and gives the last one, once the running
// nodes are in touch again.
func (s *site) wrongMoves() string {
	nodes := s.all((*machine).runs)
	if s.is("anycast") || len(nodes) == 0 || s.any((*machine).isOutOfTouch) {
		return ""
	}
	first := nodes[0].lastMove()
	for _, m := range nodes {
		for _, listed := range m.listedMoves() {
			if _, _, happened := s.findMove(listed, 2*time.Second); !happened { // `events` drops the fraction of a second
				return fmt.Sprintf("%s lists the move %s, which did not happen", m, s.describe(listed))
			}
		}
		if m.name == "n3" && s.isPairAgain() { // the members do not hear a node that they have removed
			continue
		}
		got := m.lastMove()
		if why := s.wrongLastMove(got); why != "" {
			return fmt.Sprintf("the last move of %s is %s: %s", m, s.describe(got), why)
		}
		if !got.agreesWith(first) {
			return fmt.Sprintf("the last move of %s is %s, and that of %s is %s", m, s.describe(got), nodes[0], s.describe(first))
		}
	}
	return ""
}

func (m move) agreesWith(o move) bool {
	near := m.At.Sub(o.At).Abs() <= time.Second
	m.At = o.At
	return near && m == o
}

func (s *site) wrongLastMove(got move) string {
	from, to, happened := s.findMove(got, time.Second)
	switch loser := s.lastLoser(); {
	case !happened && got != move{}:
		return "it did not happen"
	case loser >= to:
		return fmt.Sprintf("%s has lost the address since", s.tenures[loser].holder.machine)
	case happened && !s.couldCause(got.Cause, s.tenures[from].holder):
		return "that is not the cause"
	}
	return ""
}

// couldCause reports whether the history has what the cause claims about the previous holder.
func (s *site) couldCause(cause string, previous *process) bool {
	switch cause {
	case "":
		return false
	case "the process ended":
		return previous.dead
	case "pen was stopped or restarted":
		return previous.stopping || previous.upgrading || previous.dead
	case "a tracked check failed":
		return s.tracks()
	case "another node has priority":
		return s.is("preempt")
	case "the pair met again":
		return s.is("pair") && !s.faultAt.IsZero()
	case "the node went silent", "the node lost its majority", "a disk failed":
		return !s.faultAt.IsZero()
	}
	return true
}

func (s *site) describe(m move) string {
	if m == (move{}) {
		return "none"
	}
	return fmt.Sprintf("from %s to %s at %.3f (%s; %s)", m.From, m.To, m.At.Sub(s.began).Seconds(), m.Why, m.Cause)
}

// byName names the nodes that a reply calls by their address, since it has not heard their names.
var byName = strings.NewReplacer("10.0.0.1", "n1", "10.0.0.2", "n2", "10.0.0.3", "n3")

// lastMove returns what the status page shows, or the zero move.
func (m *machine) lastMove() move {
	var facts struct {
		Cluster struct {
			Move move `json:"last_move"`
		}
	}
	if reply, ok := m.ask("facts"); ok {
		must(json.Unmarshal([]byte(byName.Replace(reply)), &facts))
	}
	return facts.Cluster.Move
}

var moveEvent = regexp.MustCompile(`(?m)^(\S+) move from (.+?) to (.+?): (.*)$`)

func (m *machine) listedMoves() (all []move) {
	reply, _ := m.ask("events 1000")
	for _, words := range moveEvent.FindAllStringSubmatch(byName.Replace(reply), -1) {
		at, err := time.Parse(time.RFC3339, words[1])
		must(err)
		all = append(all, move{At: at, From: words[2], To: words[3], Why: words[4]})
	}
	return all
}
