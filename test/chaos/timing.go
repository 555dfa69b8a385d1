//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

// slowHeartbeat is that of `timing vm`, the longest that nodes are given.
const slowHeartbeat = 500 * ms

var timingLine = regexp.MustCompile(`(?m)^timing \w+$`)

// retime gives node after node a longer or a shorter timing, and at the end the usual one, so that
// other faults meet nodes that differ.
func (p *play) retime(s strike, _ int) (func() error, error) {
	other := [...]string{"vm", "fast"}[s.draw%2]
	p.world.setFast(other == "fast")
	return func() error { return p.spreadTiming("lan", s.draw>>32) }, p.spreadTiming(other, s.draw>>1)
}

func (p *play) spreadTiming(timing string, draw uint64) error {
	return p.spread(func(file string) string { return timingLine.ReplaceAllString(file, "timing "+timing) }, draw)
}

// spread changes the nodes' files and has them reload, in an order that is drawn. One that is dead,
// frozen or cut off may fail to.
func (p *play) spread(change func(file string) string, draw uint64) error {
	var reloads sync.WaitGroup
	defer reloads.Wait()
	for i := range p.Nodes {
		n := (i + int(draw%6)) % len(p.Nodes)
		if err := p.edit(n, change); err != nil {
			return err
		}
		reloads.Go(func() { p.ask(context.Background(), n, "reload") })
		time.Sleep(time.Duration(draw>>(4+8*i)%256) * ms)
	}
	return nil
}

// edit replaces a node's file in one step: the node may be starting.
func (p *play) edit(n int, change func(file string) string) error {
	file := filepath.Join(p.Nodes[n].Dir, "pen.cfg")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := os.WriteFile(file+".new", []byte(change(string(text))), 0o644); err != nil {
		return err
	}
	return os.Rename(file+".new", file)
}

// restoreTiming ends such a round: a reload has to bring every node back to the usual timing. They
// are restarted, too, since a process keeps some of its longest timers, and later rounds have the
// usual limit.
func (p *play) restoreTiming() error {
	defer p.world.setFast(false)
	for _, n := range p.all() {
		reloading := p.persist([]int{n}, "reload")
		got, err := p.ask(context.Background(), n, "timing")
		if err := errors.Join(reloading, err); err != nil {
			return err
		}
		if got = strings.TrimSpace(got); got != "lan" {
			return fmt.Errorf("%s has read `timing lan` and runs with %q", p.Nodes[n].Name, got)
		}
	}
	_, err := p.roll(strike{}, 0)
	return err
}

// allowSlowTiming gives the judges as many slow heartbeats as they have usual ones, until undo is
// called.
func (p *play) allowSlowTiming() (undo func()) {
	set := func(limit time.Duration) {
		p.judge.limit = limit
		if p.six != nil {
			p.six.judge.limit = limit
		}
	}
	usual := p.judge.limit
	set(usual + holdTime/heartbeat*(slowHeartbeat-heartbeat))
	return func() { set(usual) }
}
