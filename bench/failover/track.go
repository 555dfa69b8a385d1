//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/internal/base/wait"
	"pen/test/lab"
)

// tracked is the time from the verdict of a tracked check to the first answer through another node.
type tracked []trackedRow

type trackedRow struct {
	Contender string          `json:"contender"`
	Config    string          `json:"config"`
	Took      []time.Duration `json:"took_ns"`
}

// trackedCheck is what all contenders run once a second. It fails while the file `down` exists, and
// notes when it first did: one failure is the verdict.
const trackedCheck = `#!/bin/sh
cd "${0%/*}"
[ -e down ] || exit 0
[ -e verdict ] || date +%s%N >verdict
exit 1
`

// trackRecovery is the time in which a check that passes again has run.
const trackRecovery = 1200 * time.Millisecond

// tracker is a contender that follows trackedCheck.
type tracker struct {
	contender
	routed bool
}

func trackers(bin string) []tracker {
	pen := []string{filepath.Join(bin, "pen"), filepath.Join(bin, "penctl")}
	peers := []string{"/usr/sbin/keepalived", "/usr/sbin/haproxy"}
	return []tracker{
		{contender: contender{
			Name: ours, Config: "`track exec`, ARP", Programs: pen, Package: "make build",
			build: func(l *lab.Lab) (programs, error) { return newTrackingPens(l, bin) },
		}},
		{routed: true, contender: contender{
			Name: "pen + BIRD", Config: "`track exec`, `announce route`; three subnets, BGP", Programs: append(pen, lab.BIRD), Package: "make build, bird2",
			build: func(l *lab.Lab) (programs, error) {
				return newTrackingPens(l, bin, "announce route 112", "vip "+lab.VIP.String()+"/32")
			},
		}},
		{contender: contender{
			Name: "keepalived 1s + haproxy", Config: "`track_script`, advert_int 1", Programs: peers, Package: "keepalived haproxy",
			build: func(l *lab.Lab) (programs, error) { return newTrackingPair(l, false) },
		}},
		{contender: contender{
			Name: "keepalived 0.1s + haproxy", Config: "`track_script`, advert_int 0.1", Programs: peers, Package: "keepalived haproxy",
			build: func(l *lab.Lab) (programs, error) { return newTrackingPair(l, true) },
		}},
	}
}

func newTrackingPens(l *lab.Lab, bin string, more ...string) (programs, error) {
	p, err := newPens(l, bin, false, append(more, "track_interval 1", "track_fall 1")...)
	for _, n := range l.Nodes {
		err = errors.Join(err, edit(filepath.Join(n.Dir, "pen.cfg"), "track_fall", "track exec "+filepath.Join(n.Dir, "check")+"\ntrack_fall"))
	}
	return p, err
}

// newTrackingPair turns preemption off, as it is in pen: the address stays where it has gone.
func newTrackingPair(l *lab.Lab, fast bool) (programs, error) {
	p, err := newPair(l, fast)
	for _, n := range l.Nodes {
		err = errors.Join(err, edit(filepath.Join(n.Dir, "keepalived.conf"), "state BACKUP", "state BACKUP\n\tnopreempt"))
	}
	return p, err
}

func edit(path, old, text string) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(strings.Replace(string(b), old, text, 1)), 0o644)
}

// measureTracking lets the holder's check fail o.track times for each contender.
func (r *results) measureTracking(ctx context.Context, o options, progress io.Writer) error {
	if r.Date.IsZero() {
		r.Date = time.Now()
	}
	for _, t := range trackers(o.bin) {
		if !o.contenders.MatchString(t.Name) {
			continue
		}
		if err := t.missing(); err != nil {
			r.note("%s was not measured with a tracked check: %v.", t.Name, err)
			continue
		}
		took, err := t.measure(ctx, o.track, progress)
		if err != nil {
			return fmt.Errorf("%s: %w", t.Name, err)
		}
		r.Tracked = slices.DeleteFunc(r.Tracked, func(row trackedRow) bool { return row.Contender == t.Name })
		r.Tracked = append(r.Tracked, trackedRow{t.Name, t.Config, took})
	}
	return nil
}

func (t tracker) measure(ctx context.Context, rounds int, progress io.Writer) (all []time.Duration, err error) {
	l, err := lab.New(lab.Config{Routed: t.routed})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	c, err := t.start(ctx, l)
	if err != nil {
		return nil, err
	}
	for round := range rounds {
		took, err := failCheck(ctx, l, c)
		if err != nil {
			return nil, fmt.Errorf("round %d: %w", round+1, err)
		}
		all = append(all, took)
		fmt.Fprintf(progress, "%s, check fails, round %d: %.1f ms\n", t.Name, round+1, ms(took))
	}
	return all, nil
}

func (t tracker) start(ctx context.Context, l *lab.Lab) (programs, error) {
	c, err := t.build(l)
	if err != nil {
		return nil, err
	}
	for _, n := range l.Nodes {
		if err := os.WriteFile(filepath.Join(n.Dir, "check"), []byte(trackedCheck), 0o755); err != nil {
			return nil, err
		}
		if err := c.start(n); err != nil {
			return nil, err
		}
	}
	if !t.routed {
		return c, nil
	}
	err = l.StartRouter(0)
	for _, n := range l.Nodes {
		err = errors.Join(err, n.StartBIRD())
	}
	if err != nil {
		return nil, err
	}
	return c, l.AwaitSessions(ctx)
}

// failCheck makes the holder's check fail until another node answers.
func failCheck(ctx context.Context, l *lab.Lab, c programs) (time.Duration, error) {
	if !wait.Sleep(ctx, trackRecovery) {
		return 0, ctx.Err()
	}
	if err := c.rest(ctx); err != nil {
		return 0, err
	}
	holder, err := ready(ctx, l, c)
	if err != nil {
		return 0, err
	}
	down, verdict := filepath.Join(holder.Dir, "down"), filepath.Join(holder.Dir, "verdict")
	if err := errors.Join(os.RemoveAll(verdict), os.WriteFile(down, nil, 0o644)); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	answered, err := l.FirstAnswer(ctx, holder)
	if err != nil {
		return 0, err
	}
	text, err := os.ReadFile(verdict)
	if err != nil {
		return 0, fmt.Errorf("the address left %s before its check failed: %w", holder.Name, err)
	}
	nanos, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return answered.Sub(time.Unix(0, nanos)), errors.Join(err, os.Remove(down))
}

// String is the section of the report; empty if nothing was measured.
func (t tracked) String() string {
	if len(t) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\n### From a failed check to the first answer on another node, ms\n\n")
	b.WriteString("All run the same script once a second, and one failure is the verdict. A client asks every 2 ms.\n\n")
	b.WriteString("| contender | configuration | rounds | median | max |\n| --- | --- | ---: | ---: | ---: |\n")
	for _, row := range t {
		var took []float64
		for _, d := range row.Took {
			took = append(took, ms(d))
		}
		slices.Sort(took)
		fmt.Fprintf(&b, "| %s | %s | %d | %.0f | %.0f |\n", row.Contender, row.Config, len(took), rank(took, 0.5), rank(took, 1))
	}
	return b.String()
}
