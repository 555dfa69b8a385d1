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
	"pen/test/lib/lab"
	"pen/test/lib/streams"
)

const (
	// patience is how long a connection may be without a sign of life before it has hung.
	patience = 5 * time.Second
	// setupTime bounds opening the connections, and their promotion.
	setupTime = time.Minute
)

// round is what one event did to the clients.
type round struct {
	Long     outcome // connections that were open
	Return   outcome // those that were open while the node came back
	New      outcome // connections that came meanwhile
	AtServer int

	Moved   time.Duration // from the event until another node announced the address; 0: none did
	Gap     time.Duration // without an answer to new connections
	Overlap time.Duration // of two nodes answering ARP
	Late    time.Duration // of the observers
}

// outcome is a streams.Report in figures.
type outcome struct {
	Intact    int
	Reset     int
	Refused   int
	Hung      int
	Corrupted int
	Median    time.Duration
	Longest   time.Duration
}

func outcomeOf(r streams.Report) outcome {
	return outcome{
		Intact: r.Intact, Reset: r.Count(streams.Reset), Refused: r.Count(streams.Refused), Hung: r.Count(streams.Hung),
		Corrupted: r.Count(streams.Corrupted), Median: r.Stall(0.5), Longest: r.Stall(1),
	}
}

func (o outcome) broken() int { return o.Reset + o.Refused + o.Hung + o.Corrupted }
func (o outcome) all() int    { return o.Intact + o.broken() }

func (r round) String() string {
	text := fmt.Sprintf("moved after %.0f ms, gap %.0f ms, observers late %.0f ms", ms(r.Moved), ms(r.Gap), ms(r.Late))
	for i, o := range []outcome{r.Long, r.New} {
		if o.all() > 0 {
			text += fmt.Sprintf("; %s %d of %d, stall %.0f to %.0f ms",
				[]string{"open", "new"}[i], o.Intact, o.all(), ms(o.Median), ms(o.Longest))
		}
	}
	return text
}

// measureConnections runs the scenarios, and prints a table.
func measureConnections(ctx context.Context, o options, out, progress io.Writer) error {
	selected := slices.DeleteFunc(scenarios(), func(c scenario) bool { return !o.faults.MatchString(c.name) })
	if len(selected) == 0 {
		return errors.New("there is nothing to measure: look at -run")
	}
	fmt.Fprint(out, connectionsHead)
	for _, c := range selected {
		for _, k := range keepers(o.bin, c) {
			if !o.contenders.MatchString(k.Name) {
				continue
			}
			if err := k.missing(); err != nil {
				fmt.Fprintf(progress, "%s is left out: %v\n", k.Name, err)
				continue
			}
			count := o.rounds
			if k.Name != ours {
				count = 1 // it loses every connection in every round
			}
			rounds, err := c.measure(ctx, k, count, progress)
			if err != nil {
				return fmt.Errorf("%s, %s: %w", k.Name, c.name, err)
			}
			fmt.Fprint(out, connectionsRow(c.name, k.Name, rounds))
		}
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
	from, err := s.befall(ctx, holder, set)
	arrivals := stopVisitors()
	if err != nil {
		return r, nil, err
	}
	r.New = count("new connections", arrivals)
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
func (s *stage) befall(ctx context.Context, holder *lab.Node, set *streams.Set) (from time.Time, err error) {
	const heartbeat, aftermath = 100 * time.Millisecond, 500 * time.Millisecond
	if !wait.Sleep(ctx, 2*heartbeat+rand.N(heartbeat)) {
		return from, ctx.Err()
	}
	set.ForgetStalls() // those that the last check has caused
	from = time.Now()
	if err := s.do(ctx, s, holder); err != nil {
		return from, err
	}
	wait.Sleep(ctx, aftermath)
	return from, ctx.Err()
}

// startVisitors starts the clients that come and go during the event.
func (s *stage) startVisitors() (stop func() streams.Report) {
	if s.arrivals == 0 {
		return func() streams.Report { return streams.Report{} }
	}
	return streams.Arrive(s.lab.Dial, streams.Spec{Count: s.arrivals, Addr: s.services[0].addr()}, patience).Stop
}

// repair brings the node back, and prepares the connections of the next round. After a planned move
// all are new, so that they belong to the holder. After a failure a tenth are, so that the holder
// has both connections that it has promoted and ones that it has inherited.
func (s *stage) repair(ctx context.Context, n *lab.Node, set *streams.Set, intact bool) error {
	if !s.survive {
		set.Drop(s.size())
	} else if set.Drop(s.size() / 10); intact {
		// They come of age while the node starts.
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
