package doctor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
	"pen/internal/base/wait"
	"pen/vip"
)

// When the addresses move, the new holder sends a few gratuitous ARP or neighbour advertisement
// frames. Only other machines can see whether the switch forwards all of them. So all nodes listen,
// each announces one of its own addresses, and the counts are compared.

// listenTimeout is the timeout after which a node stops counting if the result is not collected.
const listenTimeout = 5 * time.Second

// announcementListener counts received announcements for a doctor run, one run at a time.
type announcementListener struct {
	mu      sync.Mutex // guards what follows
	counter *vip.AnnouncementCounter
	timer   *time.Timer
}

func (l *announcementListener) begin(on []vip.Address) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counter != nil {
		return errors.New("another announcement test is running: try again in a few seconds")
	}
	c, err := vip.CountAnnouncements(on)
	if err != nil {
		return err
	}
	l.counter = c
	l.timer = time.AfterFunc(listenTimeout, func() { _, _ = l.end() })
	return nil
}

// end stops counting and returns the counts as JSON.
func (l *announcementListener) end() ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counter == nil {
		return nil, errors.New("nobody has listened")
	}
	l.timer.Stop()
	heard := l.counter.Heard()
	l.counter.Close()
	l.counter = nil
	return json.Marshal(heard)
}

// probes returns, as JSON, how many probes for the virtual addresses have arrived since begin.
func (l *announcementListener) probes() ([]byte, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counter == nil {
		return nil, errors.New("nobody has listened")
	}
	return json.Marshal(l.counter.Probes())
}

func (d *Doctor) vips() (all []vip.Address) {
	for _, v := range d.Local().VIPs {
		all = append(all, vip.Address(v))
	}
	return all
}

func (d *Doctor) announce() ([]byte, error) {
	sent, err := vip.TryAnnouncing(d.vips())
	if err != nil {
		return nil, err
	}
	return json.Marshal(sent)
}

// trial is what one node has announced and heard.
type trial struct {
	name string
	ask  func(context.Context, string) ([]byte, error)
	sent []vip.Announced
	got  map[netip.Addr]int
	err  error
}

// tryAnnouncements tests that each node receives the announcements of the others.
func (d *Doctor) tryAnnouncements(ctx context.Context) (r Report) {
	if l := d.Local(); len(l.VIPs) == 0 || !l.Announce.ByARP() {
		return r
	}
	var all []*trial
	s := d.status()
	for i := range s.Members {
		if m := &s.Members[i]; m.Alive && m.Role != cluster.RoleWitness && m.Role != cluster.RoleAbsent {
			all = append(all, &trial{name: label(m), ask: d.queryFunc(m)})
		}
	}
	if len(all) < 2 {
		return r
	}
	ask := func(what string, result func(*trial) any) {
		var asking sync.WaitGroup
		for _, t := range all {
			if t.err != nil {
				continue
			}
			asking.Go(func() {
				b, err := t.ask(ctx, what)
				if to := result(t); err == nil && to != nil {
					err = json.Unmarshal(b, to)
				}
				t.err = err
			})
		}
		asking.Wait()
	}
	ask(askListen, func(*trial) any { return nil })
	ask(askAnnounce, func(t *trial) any { return &t.sent })
	if s.Voters == 2 && s.Quorum && d.Local().Fallback() {
		r.Checks++
		found, err := d.arpSuppression(ctx, &s)
		r.add(d.nodeName(), "arp suppression", found, err)
	}
	wait.Sleep(ctx, probeTimeout/4) // a busy node has not read the last frame yet
	ask(askHeard, func(t *trial) any { return &t.got })
	for _, t := range all {
		r.Checks++
		if t.err != nil {
			r.add(t.name, "announcements", nil, t.err)
			continue
		}
		r.add(t.name, "announcements", t.compare(all), nil)
	}
	return r
}

func (d *Doctor) queryFunc(m *cluster.MemberStatus) func(context.Context, string) ([]byte, error) {
	if m.Self {
		return d.Answer
	}
	return func(ctx context.Context, what string) ([]byte, error) {
		return d.Cluster.Query(ctx, m.ID.String(), what)
	}
}

// compare reports the other node that received the fewest of t's announcements, if any were lost.
func (t *trial) compare(all []*trial) []facts.Problem {
	worst, by, sent := -1, "", 0
	for _, a := range t.sent {
		for _, o := range all {
			if o == t || o.err != nil {
				continue
			}
			if got := o.got[a.Addr]; got < a.Count && (worst < 0 || got < worst) {
				worst, by, sent = got, o.name, a.Count
			}
		}
	}
	if worst < 0 {
		return nil
	}
	return []facts.Problem{{
		Text: fmt.Sprintf("%s hears %d of %d announcements of this node (gratuitous ARP)", by, worst, sent),
		Why:  "when the addresses move here, clients keep sending to the previous holder until their ARP entries expire",
		Fix:  "on the switch: no limit below 15 packets a second for ARP at this port (dynamic ARP inspection, storm control, port security); in a cloud: let the address move",
	}}
}
