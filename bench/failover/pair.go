//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
)

// A pairCase is one row of -pair: a fault of one of two nodes. The lab's third node is their
// gateway. A node that is cut off from the other two still reaches the clients, who would see it if
// it answered beside its successor.
type pairCase struct {
	name    string
	build   func(*lab.Lab) (programs, error)
	loss    int           // per mille, in each direction
	window  time.Duration // for which the fault lasts
	power   bool          // the node loses power, instead of being cut off
	standby bool          // the fault hits the standby
}

func pairCases(bin string) []pairCase {
	pen := func(l *lab.Lab) (programs, error) { return newFastPens(l, bin) }
	return []pairCase{
		{name: "keepalived, holder loses power", build: newPair, window: 1500 * time.Millisecond, power: true},
		{name: "pen, holder loses power", build: pen, window: 1500 * time.Millisecond, power: true},
		{name: "pen, 5 % loss, holder cut off", build: pen, loss: 50, window: 3 * time.Second},
		{name: "pen, 5 % loss, standby cut off", build: pen, loss: 50, window: 3 * time.Second, standby: true},
	}
}

func newFastPens(l *lab.Lab, bin string) (programs, error) {
	nodes, gateway := l.Nodes[:2], l.Nodes[2].Addr.String()
	c, err := l.NewCluster(bin, "timing fast", "gateway "+gateway)
	for _, n := range nodes {
		err = errors.Join(err, edit(filepath.Join(n.Dir, "pen.cfg"), " "+gateway+"\n", "\n")) // from peers
	}
	return pens{c, nodes}, err
}

// measurePairs runs each case o.rounds times, and prints a table.
func measurePairs(ctx context.Context, o options, out, progress io.Writer) error {
	fmt.Fprint(out, "| case | median gap, ms | longest | rounds with two holders | needless releases |\n| --- | ---: | ---: | ---: | ---: |\n")
	for _, c := range pairCases(o.bin) {
		if !o.faults.MatchString(c.name) {
			continue
		}
		all, releases, err := c.measure(ctx, o.rounds, progress)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		gaps := values(all, func(s sample) float64 { return ms(s.Gap) })
		doubles := slices.DeleteFunc(all, func(s sample) bool { return s.Overlap == 0 })
		fmt.Fprintf(out, "| %s | %.0f | %.0f | %d | %d |\n", c.name, rank(gaps, 0.5), rank(gaps, 1), len(doubles), releases)
	}
	return nil
}

// measure also counts how often the node that was spared gave the address up while it was alone.
func (c pairCase) measure(ctx context.Context, rounds int, progress io.Writer) (all []sample, releases int, err error) {
	l, err := lab.New(lab.Config{})
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	t := trial{contender: contender{window: c.window, recovery: 2500 * time.Millisecond}, lab: l, nodes: l.Nodes[:2]}
	if t.cluster, err = c.build(l); err != nil {
		return nil, 0, err
	}
	if err := errors.Join(t.cluster.start(t.nodes[0]), t.cluster.start(t.nodes[1]), t.cluster.rest(ctx), l.LoseBetweenNodes(c.loss)); err != nil {
		return nil, 0, err
	}
	if t.watch, err = l.Watch(clients); err != nil {
		return nil, 0, err
	}
	if !wait.Sleep(ctx, t.contender.recovery) {
		return nil, 0, ctx.Err()
	}
	for round := range rounds {
		s, err := t.befall(ctx, c.fault(l, func(line string) {
			releases++
			fmt.Fprint(progress, line)
		}))
		if err != nil {
			return nil, 0, fmt.Errorf("round %d: %w", round+1, err)
		}
		all = append(all, s)
		fmt.Fprintf(progress, "%s, round %d: %s\n", c.name, round+1, s)
	}
	return all, releases, nil
}

// fault returns the fault for one round. onRelease gets each line of the survivor's log that says
// that it gave the address up.
func (c pairCase) fault(l *lab.Lab, onRelease func(line string)) fault {
	hit, spared := l.Nodes[0], l.Nodes[1]
	var survivor *lab.Process
	var before string
	do := func(p programs, holder *lab.Node) error {
		if (holder == hit) == c.standby {
			hit, spared = spared, hit
		}
		survivor = p.proxy(spared)
		if before = survivor.Log(); c.power {
			return hit.PowerOff()
		}
		return l.Partition(lab.Side{Nodes: []*lab.Node{hit}}, lab.Side{Nodes: []*lab.Node{spared, l.Nodes[2]}})
	}
	undo := func(*lab.Node) error {
		for line := range strings.Lines(survivor.Log()) {
			if strings.Contains(line, "the addresses are not held any more") && !strings.Contains(before, line) {
				onRelease(line)
			}
		}
		if c.power {
			return hit.PowerOn()
		}
		return l.Heal()
	}
	return fault{do: do, undo: undo}
}
