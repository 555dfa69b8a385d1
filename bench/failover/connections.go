//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"pen/internal/base/wait"
	"pen/test/lab"
	"pen/test/streams"
)

const (
	// patience is how long a connection may be without a sign of life before it has hung.
	patience = 5 * time.Second
	// setupTime bounds opening the connections, and their promotion.
	setupTime = time.Minute
)

// caseResult is the rounds of one scenario with one contender.
type caseResult struct {
	Case      string    `json:"case"`
	Contender string    `json:"contender"`
	Version   string    `json:"version"`
	Date      time.Time `json:"date"`
	Rounds    []round   `json:"rounds"`
}

// round is what one event did to the clients.
type round struct {
	Long     outcome `json:"long"`           // connections that were open
	Return   outcome `json:"return"`         // those that were open while the node came back
	New      outcome `json:"new,omitzero"`   // connections that came meanwhile
	HTTP1    outcome `json:"http1,omitzero"` // requests
	HTTP2    outcome `json:"http2,omitzero"`
	AtServer int     `json:"corrupted_at_server"`

	Took    time.Duration `json:"took_ns"`    // by the event
	Moved   time.Duration `json:"moved_ns"`   // from the event until another node announced the address; 0: none did
	Gap     time.Duration `json:"gap_ns"`     // without an answer to new connections
	Overlap time.Duration `json:"overlap_ns"` // of two nodes answering ARP
	Late    time.Duration `json:"late_ns"`    // of the observers
}

// outcome is a streams.Report in figures.
type outcome struct {
	Intact    int           `json:"intact"`
	Reset     int           `json:"reset"`
	Refused   int           `json:"refused"`
	Hung      int           `json:"hung"`
	Corrupted int           `json:"corrupted"`
	Bytes     int64         `json:"bytes"`
	Median    time.Duration `json:"median_stall_ns"`
	Longest   time.Duration `json:"longest_stall_ns"`
}

func outcomeOf(r streams.Report) outcome {
	return outcome{
		Intact: r.Intact, Reset: r.Count(streams.Reset), Refused: r.Count(streams.Refused), Hung: r.Count(streams.Hung),
		Corrupted: r.Count(streams.Corrupted), Bytes: r.Bytes, Median: r.Stall(0.5), Longest: r.Stall(1),
	}
}

func (o outcome) broken() int { return o.Reset + o.Refused + o.Hung + o.Corrupted }
func (o outcome) all() int    { return o.Intact + o.broken() }

func (r round) String() string {
	text := fmt.Sprintf("moved after %.0f ms, gap %.0f ms, observers late %.0f ms", ms(r.Moved), ms(r.Gap), ms(r.Late))
	for i, o := range []outcome{r.Long, r.New, r.HTTP1, r.HTTP2} {
		if o.all() > 0 {
			text += fmt.Sprintf("; %s %d of %d, stall %.0f to %.0f ms",
				[]string{"open", "new", "HTTP/1", "HTTP/2"}[i], o.Intact, o.all(), ms(o.Median), ms(o.Longest))
		}
	}
	return text
}

// measureConnections measures the scenarios of -moves and -survive.
func (r *results) measureConnections(ctx context.Context, o options, progress io.Writer) error {
	measuredAny := false
	for _, c := range append(moveScenarios(), surviveScenarios()...) {
		asked := o.moves
		if c.survive {
			asked = o.survive
		}
		for _, k := range keepers(o.bin, c) {
			if asked == 0 || !o.faults.MatchString(c.name) || !o.contenders.MatchString(k.Name) {
				continue
			}
			if err := k.missing(); err != nil {
				fmt.Fprintf(progress, "%s is left out: %v\n", k.Name, err)
				continue
			}
			rounds, err := c.measure(ctx, k, c.rounds(asked, k.Name == ours), progress)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", k.Name, c.name, err)
			}
			r.Cases = slices.DeleteFunc(r.Cases, func(old caseResult) bool { return old.Case == c.name && old.Contender == k.Name })
			r.Cases = append(r.Cases, caseResult{c.name, k.Name, k.version(), time.Now(), rounds})
			measuredAny = true
		}
	}
	if o.survive > 0 && o.faults.MatchString(tableCase) && o.contenders.MatchString(ours) {
		t, err := measureTables(ctx, []int{1000, 10_000, 100_000}, min(o.survive, 5), progress)
		if err != nil {
			return err
		}
		r.Tables, measuredAny = t, true
	}
	if !measuredAny {
		return errors.New("there is nothing to measure: look at -run and -contenders")
	}
	return nil
}

func (c scenario) measure(ctx context.Context, k contender, rounds int, progress io.Writer) (all []round, err error) {
	err = onStage(ctx, c, k, func(s *stage) error {
		set, err := s.open(ctx)
		if err != nil {
			return err
		}
		defer set.Close()
		if err := check(ctx, set).Err(); err != nil {
			return fmt.Errorf("before the first round: %w", err)
		}
		for i := range rounds {
			r, trouble, err := s.round(ctx, set)
			if trouble != nil && k.Name == ours {
				fmt.Fprintf(progress, "%v\n%s", trouble, s.logs())
			}
			if err != nil {
				return fmt.Errorf("round %d: %w", i+1, err)
			}
			fmt.Fprintf(progress, "%s, %s, round %d: %v\n", k.Name, c.name, i+1, r)
			all = append(all, r)
		}
		return nil
	})
	return all, err
}

// open opens the long connections, and waits until they are as safe as they can be.
func (s *stage) open(ctx context.Context) (*streams.Set, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTime)
	defer cancel()
	set, err := streams.Open(ctx, s.lab.Dial, s.load...)
	if err != nil {
		return nil, err
	}
	if err := s.reopen(ctx, set); err != nil {
		set.Close()
		return nil, err
	}
	return set, nil
}

// reopen replaces the connections that are missing, and waits for their promotion.
func (s *stage) reopen(ctx context.Context, set *streams.Set) error {
	ctx, cancel := context.WithTimeout(ctx, setupTime)
	defer cancel()
	if err := set.Reopen(ctx); err != nil {
		return err
	}
	if p, ok := s.programs.(pens); ok && s.survive {
		return p.awaitProtected(ctx, s.lab, s.size())
	}
	return nil
}

func check(ctx context.Context, set *streams.Set) streams.Report {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	return set.Check(ctx)
}

// round is one event and its repair. trouble describes the connections that broke.
func (s *stage) round(ctx context.Context, set *streams.Set) (r round, trouble, err error) {
	holder, err := ready(ctx, s.lab, s.programs)
	if err != nil {
		return r, nil, err
	}
	count := func(what string, report streams.Report) outcome {
		if err := report.Err(); err != nil {
			trouble = errors.Join(trouble, fmt.Errorf("%s: %w", what, err))
		}
		return outcomeOf(report)
	}
	corrupted := s.server.Corrupted()

	stopVisitors := s.startVisitors()
	from, err := s.befall(ctx, holder, set, &r)
	arrivals, http1, http2 := stopVisitors()
	if err != nil {
		return r, nil, err
	}
	r.New, r.HTTP1, r.HTTP2 = count("new connections", arrivals), count("HTTP/1", http1), count("HTTP/2", http2)
	// The gap is taken before the check, which wakes all idle connections at once.
	if _, err := ready(ctx, s.lab, s.programs); err != nil {
		return r, trouble, err
	}
	to := time.Now()
	r.Long = count("open connections", check(ctx, set))

	if err := s.repair(ctx, holder, set, r.Long.broken() == 0); err != nil {
		return r, trouble, err
	}
	if r.Return = count("at the return", check(ctx, set)); r.Return.broken() > 0 {
		err = s.reopen(ctx, set)
	}
	r.AtServer = s.server.Corrupted() - corrupted

	seen := s.watch.Report(from, to)
	r.Gap, r.Overlap, r.Late = seen.Gap, seen.Overlap, seen.Late
	if i := slices.IndexFunc(seen.Announcements, func(a lab.Announcement) bool { return a.Node != holder.Name }); i >= 0 {
		r.Moved = seen.Announcements[i].At.Sub(from)
	}
	return r, trouble, errors.Join(err, seen.Err, ctx.Err())
}

// befall lets the event happen anywhere between two heartbeats, and returns when it began.
func (s *stage) befall(ctx context.Context, holder *lab.Node, set *streams.Set, r *round) (from time.Time, err error) {
	const heartbeat, aftermath = 100 * time.Millisecond, 500 * time.Millisecond
	if !wait.Sleep(ctx, 2*heartbeat+rand.N(heartbeat)) {
		return from, ctx.Err()
	}
	set.ForgetStalls() // those that the last check has caused
	from = time.Now()
	if err := s.do(ctx, s, holder); err != nil {
		return from, err
	}
	r.Took = time.Since(from)
	wait.Sleep(ctx, aftermath)
	return from, ctx.Err()
}

// startVisitors starts the clients that come and go during the event.
func (s *stage) startVisitors() (stop func() (arrivals, http1, http2 streams.Report)) {
	none := func() (r streams.Report) { return r }
	arrivals, http1, http2 := none, none, none
	first := s.services[0].addr()
	if s.arrivals > 0 {
		arrivals = streams.Arrive(s.lab.Dial, streams.Spec{Count: s.arrivals, Addr: first}, patience).Stop
	}
	if s.requests > 0 {
		spec := streams.Spec{Count: s.requests, Addr: first, TLS: true}
		http1, http2 = streams.Request(s.lab.Dial, spec, 1, patience).Stop, streams.Request(s.lab.Dial, spec, 2, patience).Stop
	}
	return func() (_, _, _ streams.Report) { return arrivals(), http1(), http2() }
}

// repair brings the node back, and prepares the connections of the next round. After a planned move
// all are new, so that they belong to the holder. After a failure a tenth are, so that the holder
// has both connections that it has promoted and ones that it has inherited.
func (s *stage) repair(ctx context.Context, n *lab.Node, set *streams.Set, intact bool) error {
	if !s.survive {
		set.Drop(s.size())
	} else if set.Drop(s.size() / 10); intact && s.nodes != 2 {
		// They come of age while the node starts. The survivor of a pair has no standby to protect them.
		early, cancel := context.WithTimeout(ctx, setupTime)
		defer cancel()
		if err := set.Reopen(early); err != nil {
			return err
		}
	}
	if s.undo != nil {
		if err := s.undo(s, n); err != nil {
			return err
		}
	}
	if err := s.restore(ctx); err != nil {
		return err
	}
	return s.reopen(ctx, set)
}
