//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"pen/test/chaos/topology"
)

// startGap is the time between two topologies, whose start takes the most CPU time.
const startGap = 6 * time.Second

// topologyPlans gives each topology a seed of its own, so that it can be repeated alone.
func (o options) topologyPlans() (plans []*topology.Plan) {
	for i := range o.topologies {
		plans = append(plans, topology.Draw(o.seed+uint64(i), (o.faults+o.topologies-1)/o.topologies))
	}
	return plans
}

func (o options) runTopologies(ctx context.Context, say func(string, ...any)) (err error) {
	if o.logs == "" {
		if o.logs, err = os.MkdirTemp("", "pen-chaos-"); err != nil {
			return err
		}
		defer os.Remove(o.logs) // if it is empty
	}
	var tally topology.Tally
	var group errgroup.Group
	group.SetLimit(max(o.parallel, 1))
	began := time.Now()
	for i, p := range o.topologyPlans() {
		if i > 0 && ctx.Err() == nil {
			time.Sleep(startGap)
		}
		group.Go(func() error {
			if ctx.Err() != nil {
				return nil
			}
			wrong, void := p.Run(ctx, o.bin, o.logs, &tally)
			say("%s  seed %d: %v", clock(time.Now()), p.Seed, p.Topology)
			for _, line := range void {
				say("void: %s", line)
			}
			if len(wrong) == 0 {
				return nil
			}
			say("VIOLATIONS (replay: -topologies 1 -seed %d -faults %d)\n%s", p.Seed, p.Faults(), strings.Join(wrong, "\n"))
			return fmt.Errorf("violations; the logs of the nodes are in %s", o.logs)
		})
	}
	err = group.Wait()
	text := outing{began, time.Since(began), o.seed, version(ctx, o.bin), thisMachine(), 0}.header() + tally.Markdown()
	say("%s", text)
	if o.markdown != "" && ctx.Err() == nil {
		err = errors.Join(err, writeReport(o.markdown, markTopologies, text))
	}
	return errors.Join(err, tally.Undecided(), ctx.Err())
}
