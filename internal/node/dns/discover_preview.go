package dns

import (
	"cmp"
	"context"
	"sync"
	"time"

	"pen/state"
)

// previewTimeout bounds the lookups of Preview.
const previewTimeout = 2 * time.Second

// Preview looks up the `discover` lines of after that before lacks, which have no servers until a change is
// committed. It returns the operations that would give them theirs, and commits nothing. failed has an error
// for each service with a line whose lookup has failed. Before Run, the Discoverer asks DNS nothing, so a
// line gets no servers.
func (d *Discoverer) Preview(ctx context.Context, before, after *state.View) (ops []state.Op, failed map[string]error) {
	if !d.started.Load() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	failed = map[string]error{}
	var mu sync.Mutex // guards the results
	var lookups sync.WaitGroup
	for _, s := range after.Services {
		old := before.Service(s.Name)
		for _, line := range s.Discoveries {
			if old != nil && old.Discoveries[line.Name] == line {
				continue
			}
			lookups.Go(func() {
				hosts, err := d.records.lookup(ctx, s, line, new(int))
				found := answerOf(hosts, d.node, after, s, line)
				mu.Lock()
				defer mu.Unlock()
				if len(found.targets) == 0 {
					failed[s.Name] = cmp.Or(err, found.err)
					return
				}
				for _, t := range planSlots(s, line, found, nil, d.now()).changes {
					ops = append(ops, state.SetTarget{Service: s.Name, Target: t})
				}
			})
		}
	}
	lookups.Wait()
	return ops, failed
}
