//go:build linux

package deploy

import (
	"bufio"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// A redisWriter appends numbers to the list "orders". Like a pool, it keeps its connection while that works.
type redisWriter struct {
	next int

	mu           sync.Mutex // guards acknowledged
	acknowledged []string
}

func (w *redisWriter) run(ctx context.Context, s *site) {
	pace := time.NewTicker(20 * time.Millisecond)
	defer pace.Stop()
	for ctx.Err() == nil {
		<-pace.C
		w.session(ctx, s, pace.C)
	}
}

func (w *redisWriter) session(ctx context.Context, s *site, pace <-chan time.Time) {
	c, err := s.ClientHost().DialFrom(ctx, "tcp", lab.ClientAddr(1), netip.AddrPortFrom(lab.VIP, 6379))
	if err != nil {
		return
	}
	defer c.Close()
	replies := bufio.NewReader(c)
	for ctx.Err() == nil {
		<-pace
		w.next++
		c.SetDeadline(time.Now().Add(patience))
		fmt.Fprintf(c, "RPUSH orders %d\r\n", w.next)
		reply, err := replies.ReadString('\n')
		if err != nil || reply[0] != ':' {
			return
		}
		w.mu.Lock()
		w.acknowledged = append(w.acknowledged, fmt.Sprint(w.next))
		w.mu.Unlock()
	}
}

func (w *redisWriter) written() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.acknowledged)
}

func (w *redisWriter) awaitWrites(t *testing.T) {
	t.Helper()
	before := len(w.written())
	poll.Until(t, patience, func() bool { return len(w.written()) >= before+10 }, "no writes are acknowledged")
}

func TestRecipeForRedis(t *testing.T) {
	rig.Slow(t)
	s := newRecipeSite(t, "Redis with Sentinel", "redis-server", "redis-cli")
	hosts := []string{"10.0.1.1", "10.0.1.2", "10.0.1.3"}
	redis := func(host string, command ...string) string {
		out, _ := s.nodes[0].Run(t.Context(), append([]string{"redis-cli", "-h", host}, command...)...)
		return out // a failure is not the awaited reply
	}
	for _, host := range hosts {
		text := fmt.Sprintf("bind %[1]s\nbind-source-addr %[1]s\ndbfilename %[1]s.rdb\nprotected-mode no\nsave \"\"\nrepl-diskless-sync-delay 0\n", host)
		if host != hosts[0] {
			text += "replicaof 10.0.1.1 6379\n"
		}
		s.startServer("redis-server", rig.WriteFile(t, s.Dir, host+".conf", text))
	}
	poll.Until(t, patience, func() bool {
		return strings.Count(redis(hosts[0], "info", "replication"), "state=online") == 2
	}, "the primary lacks its replicas")
	s.startServer("redis-server", rig.WriteFile(t, s.Dir, "sentinel.conf", "protected-mode no\nsentinel monitor mymaster 10.0.1.1 6379 1\n"), "--sentinel")
	s.startWithoutWarnings()

	var w redisWriter
	var writing sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	defer writing.Wait()
	defer stop()
	writing.Go(func() { w.run(ctx, s) })
	w.awaitWrites(t)

	standby := s.others(s.holder(s.nodes...))[0]
	for line := range strings.Lines(recipeCommands(t, "Redis with Sentinel")) {
		switch {
		case strings.Contains(line, "have caught up"):
			poll.Until(t, patience, func() bool {
				first, second := redis(hosts[1], "llen", "orders"), redis(hosts[2], "llen", "orders")
				return first == second && first == redis(hosts[0], "llen", "orders")
			}, "the replicas stay behind")
		case strings.Contains(line, "is a replica"):
			// After a pause of the machine, Sentinel does nothing for 30 seconds.
			poll.Until(t, 4*patience, func() bool { return strings.HasPrefix(redis(hosts[0], "role"), "slave") }, "r1 stays a primary")
		case strings.HasPrefix(line, "redis-cli"): // refused until Sentinel has heard from the replicas
			standby.until("OK", func() (string, error) { return standby.tries(line) })
		default:
			standby.types(line)
		}
	}
	w.awaitWrites(t)
	stop()
	writing.Wait()

	kept := strings.Fields(redis("10.0.0.10", "lrange", "orders", "0", "-1"))
	lost := slices.DeleteFunc(w.written(), func(n string) bool { return slices.Contains(kept, n) })
	if len(lost) > 0 {
		t.Errorf("%d of %d acknowledged writes are lost: %v", len(lost), len(w.written()), lost)
	}
	standby.says("a_replica", "server", "r1")
}
