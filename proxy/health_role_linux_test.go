package proxy

import (
	"strings"
	"sync/atomic"
	"testing"
)

// redisLike answers the redis checks with a role that can be changed, and echoes anything else.
type redisLike struct {
	at    string
	role  atomic.Pointer[string] // empty: it is loading
	asked atomic.Int64
	heard atomic.Pointer[string] // the last AUTH
}

func newRedisLike(t testing.TB) *redisLike {
	r := &redisLike{}
	r.become("master")
	r.at = startServer(t, loopback, func(c duplex) {
		for b := make([]byte, 512); ; {
			n, err := c.Read(b)
			if err != nil {
				return
			}
			answer, role := string(b[:n]), *r.role.Load()
			switch {
			case strings.Contains(answer, "AUTH"):
				r.heard.Store(new(answer))
				answer = "+OK\r\n"
			case strings.Contains(answer, "PING"):
				r.asked.Add(1)
				if answer = "+PONG\r\n"; role == "" {
					answer = "-LOADING\r\n"
				}
			case strings.Contains(answer, "ROLE"):
				answer = "*3\r\n$0\r\n" + role + "\r\n"
			}
			c.Write([]byte(answer))
		}
	})
	return r
}

func (r *redisLike) become(role string) { r.role.Store(&role) }

// isAskedAgain waits for some more checks.
func (r *redisLike) isAskedAgain(t testing.TB) {
	t.Helper()
	n := r.asked.Load()
	eventually(t, "more checks", func() bool { return r.asked.Load() > n+3 })
}

const loading = `Redis says "LOADING"`

// TestReplicatedReasonTellsAReplicaFromADeadServer: other nodes show the one as sound.
func TestReplicatedReasonTellsAReplicaFromADeadServer(t *testing.T) {
	a := newRedisLike(t)
	s := newTestProxy(t, Options{}, a.at)
	a.become("slave")
	s.checked("redis primary")
	s.saysDown(0, "a replica, not the primary")
	a.become("")
	s.saysDown(0, loading)
	a.become("slave")
	s.saysDown(0, "a replica, not the primary")
}
