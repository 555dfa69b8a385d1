package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fullGreeting is that of a MySQL without TLS.
const fullGreeting = "\x47\x00\x00\x00\x0a8.0\x00\x01\x00\x00\x00abcdefgh\x00\x01\x82\x21\x02\x00\x08\x00\x15" +
	"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00ijklmnopqrst\x00mysql_native_password\x00"

func TestParsePassword(t *testing.T) {
	for contents, want := range map[string]Password{
		"a b": "a b", " a \n": " a ", "a\r\n": "a", "": "", "\n": "", "a\nb\n": "", "a\x00": "",
		"\ufeffa\r\n": "a", "\xff\xfea\x00\r\x00\n\x00": "a", "\ufeff": "", "caf\xe9": "caf\xe9",
	} {
		if got, err := ParsePassword([]byte(contents)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q, %v, want %q", contents, string(got), err, string(want))
		}
	}
}

// TestPasswordIsNotInTheReason: reasons are logged and replicated.
func TestPasswordIsNotInTheReason(t *testing.T) {
	const password = "hunter2hunter2"
	for _, c := range []struct{ check, says, want string }{
		{"redis", "-ERR unknown command 'AUTH', with args beginning with: 'hunter2hun' \r\n", `Redis says "ERR unknown command "`},
		{"redis", "*2\r\n$4\r\nAUTH\r\n$14\r\n" + password + "\r\n", "the answer is not Redis"},
		{"redis", "-ERR bad " + password + "\r\n", `Redis says "ERR bad (password)"`},
		{"postgres", "NR\x00\x00\x00\x08\x00\x00\x00\x03E\x00\x00\x00\x1cC28P01\x00M" + password + "\x00\x00", `the check cannot log in: "(password)"`},
		{"postgres", "NR\x00\x00\x00\x08\x00\x00\x00\x03p\x00\x00\x00\x13" + password + "\x00", "the answer is not PostgreSQL"},
		{"mysql", fullGreeting + "\x17\x00\x00\x02\xff\x15\x04#28000" + password, `the check cannot log in: "(password)"`},
	} {
		s := scripted(script{says: c.says, keeps: true})
		s.Login.Password = password
		if got, _ := result(t, s, c.check); !strings.HasPrefix(got, c.want) || strings.Contains(got, "hunter2") {
			t.Errorf("%s, %q: got %q, want %q", c.check, c.says, got, c.want)
		}
	}
	if got := fmt.Sprintf("%v %+v", Password(password), Login{Password: password}); strings.Contains(got, password) {
		t.Errorf("got %s", got)
	}
}

func TestPostgreSQLChecksTheNamedDatabase(t *testing.T) {
	for database, want := range map[string]string{"": "postgres", "app": "app"} {
		if got := postgresStart(Login{Database: database}); !strings.Contains(got, "\x00database\x00"+want+"\x00") {
			t.Errorf("got %q, want the database %s", got, want)
		}
	}
	pgBouncer := scripted(script{says: "NE\x00\x00\x00\x28C08P01\x00Mno such database: postgres\x00\x00", keeps: true})
	if got, _ := result(t, pgBouncer, "postgres primary"); !strings.HasSuffix(got, `"no such database: postgres" (see health_database)`) {
		t.Errorf("got %q", got)
	}
}

// watched runs a monitor of one server for a while, and returns it and its last result.
func watched(t *testing.T, check string, s *Server, d time.Duration) (*Monitor[int], *atomic.Pointer[Result]) {
	last := &atomic.Pointer[Result]{}
	m := NewMonitor(func(_ int, r Result) { last.Store(&r) })
	m.Set(map[int]Plan{0: {Check: must(check), Server: s, Interval: time.Second, Timeout: time.Second, Rise: 1, Fall: 2}})
	go m.Run(t.Context())
	time.Sleep(d)
	return m, last
}

// TestDelayedLoginsDoNotPileUp: MySQL's connection_control delays each refused login a second
// longer than the one before, and keeps its connection slot meanwhile.
func TestDelayedLoginsDoNotPileUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var refused, slots, most atomic.Int64
		s := &Server{Dial: func(context.Context, string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			most.Store(max(most.Load(), slots.Add(1)))
			go func() {
				defer theirs.Close()
				defer slots.Add(-1)
				io.WriteString(theirs, greeting)
				theirs.Read(make([]byte, 512))
				select {
				case <-time.After(time.Duration(max(refused.Add(1)-3, 0)) * time.Second):
					io.WriteString(theirs, "\x0a\x00\x00\x02\xff\x15\x04#28000x")
				case <-t.Context().Done():
				}
			}()
			return ours, nil
		}}
		m, last := watched(t, "mysql", s, time.Hour)
		if r := last.Load(); most.Load() > 2 || !r.Down || !strings.Contains(r.Err.Error(), "connection_control") {
			t.Errorf("got %d slots at once and %+v, want 2 at most and the cause", most.Load(), r)
		}
		before := refused.Load()
		if err := m.Try(t.Context(), 0, must("mysql"), s); !errors.Is(err, errLoginUnanswered) || refused.Load() != before {
			t.Errorf("a try during the pause: got %v and %d logins", err, refused.Load()-before)
		}
		refused.Store(-1000) // the account has been created
		time.Sleep(time.Duration(before) * time.Second)
		if r := last.Load(); r.Down {
			t.Errorf("after the last delay: got %+v", r)
		}
	})
}

// TestAbandonedLoginsStayBelowMaxConnectErrors, which is 100: the account has a method that the
// driver lacks.
func TestAbandonedLoginsStayBelowMaxConnectErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, logins := scripted(script{says: fullGreeting + "\x08\x00\x00\x02\xfedialog\x00", keeps: true}), atomic.Int64{}
		dial := s.Dial
		s.Dial = func(ctx context.Context, network string) (net.Conn, error) { logins.Add(1); return dial(ctx, network) }
		s.Login.Password = "secret"
		_, last := watched(t, "mysql", s, time.Hour)
		if r := last.Load(); logins.Load() != 7 || !errors.Is(r.Err, ErrMismatch) {
			t.Errorf("got %d logins and %+v, want 7 and a mismatch", logins.Load(), r)
		}
	})
}

// TestTryFinishesItsLogin after the caller has left.
func TestTryFinishesItsLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		s := &Server{Dial: func(context.Context, string) (net.Conn, error) { return ours, nil }}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if err := NewMonitor(func(int, Result) {}).Try(ctx, 0, must("mysql"), s); err == nil || err.Error() != "no answer in 0.1 s" {
			t.Errorf("got %v", err)
		}
		time.Sleep(time.Second)
		io.WriteString(theirs, greeting)
		login := make([]byte, 512)
		if n, err := theirs.Read(login); !strings.Contains(string(login[:n]), "pen\x00") {
			t.Errorf("got %q, %v, want a login", login[:n], err)
		}
	})
}

// TestWithheldPasswordKeepsOnlyAServerThatHasPassed: a new one may be a replica.
func TestWithheldPasswordKeepsOnlyAServerThatHasPassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withheld := scripted(script{says: "-NOAUTH\r\n", keeps: true})
		withheld.Login.Withheld = "not in this node's file"
		_, last := watched(t, "redis primary", withheld, time.Minute)
		if r := last.Load(); !r.Down || !strings.Contains(r.Err.Error(), withheld.Login.Withheld) {
			t.Errorf("a new server: got %+v", r)
		}
		m, last := watched(t, "tcp", withheld, time.Minute)
		m.Set(map[int]Plan{0: {Check: must("redis primary"), Server: withheld, Interval: time.Second, Timeout: time.Second, Rise: 1, Fall: 2}})
		time.Sleep(time.Minute)
		if r := last.Load(); r.Down || m.Figures().Unable < 60 {
			t.Errorf("a server that has passed: got %+v and %+v", r, m.Figures())
		}
	})
}

// lateInterrupt is a connection on which a deadline in the past takes effect late, as when the
// goroutine that sets it has to wait for a processor.
type lateInterrupt struct{ net.Conn }

func (c lateInterrupt) SetDeadline(at time.Time) error {
	if !at.IsZero() && at.Before(time.Now()) {
		time.Sleep(2 * time.Millisecond)
	}
	return c.Conn.SetDeadline(at)
}

// Read returns late too, so that a context with the same deadline has ended by then.
func (c lateInterrupt) Read(b []byte) (int, error) {
	defer time.Sleep(time.Millisecond)
	return c.Conn.Read(b)
}

func TestTimeoutOfACheckDoesNotEndItsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Second) }) // for the last interrupt
		s, logins := scripted(script{says: greeting, keeps: true}), atomic.Int64{}
		dial := s.Dial
		s.Dial = func(ctx context.Context, network string) (net.Conn, error) {
			logins.Add(1)
			c, err := dial(ctx, network)
			return lateInterrupt{c}, err
		}
		if watched(t, "mysql", s, shortestLoginPause); logins.Load() != 1 {
			t.Errorf("got %d logins, want 1", logins.Load())
		}
	})
}
