package htpasswd

import (
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

//go:embed testdata/users
var sample string

const password = "open: sésame"

func parsed(t *testing.T, text string) *File {
	t.Helper()
	f, err := Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func basic(name, password string) []byte {
	return base64.StdEncoding.AppendEncode([]byte("basic "), []byte(name+":"+password))
}

func TestEachHashOfHtpasswd(t *testing.T) {
	f, q := parsed(t, "\ufeff"+strings.ReplaceAll(sample, "\n", ":a comment\r\n\r\n")), NewQueue(make(Workers, 1))
	for _, name := range []string{"m", "B", "2", "5", "2r", "5r"} {
		for _, c := range [][3]string{{name, "", ""}, {name, password, name}, {name, password + "x", ""}, {"nobody", password, ""}} {
			if got, err := q.Check(t.Context(), f, netip.Addr{}, basic(c[0], c[1])); got != c[2] || err != nil {
				t.Errorf("%s with %q: got %q, %v, want %q", c[0], c[1], got, err, c[2])
			}
		}
		if got, _ := f.Recall(basic(name, password)); got != name {
			t.Errorf("%s is not remembered", name)
		}
	}
}

func TestJoinedFilesWithByteOrderMarks(t *testing.T) {
	f := parsed(t, "\ufeff"+strings.ReplaceAll(sample, "\n", "\n\ufeff"))
	if added, _ := parsed(t, sample).Since(f); len(added) > 0 {
		t.Errorf("these users are locked out: %q", added)
	}
}

func TestMalformedCredentialsAreNotHashed(t *testing.T) {
	f := parsed(t, sample)
	for _, value := range []string{"", "Basic", "Basic bQ==", "Basic bTp4!", "Bearer bTp4", string(basic("m", strings.Repeat("x", 256)))} {
		if user, worthHashing := f.Recall([]byte(value)); user != "" || worthHashing {
			t.Errorf("%q: got %q, %t", value, user, worthHashing)
		}
	}
}

func TestBadLinesAreNamedButNotQuoted(t *testing.T) {
	hash := parsed(t, sample).users["B"].hash
	for _, line := range []string{"secret", "a:secret", "a:", ":" + hash, "a:{SHA}secret=", "a:" + hash[:59], "a:$2y$15" + hash[6:], "first:" + hash, "\x00a:" + hash} {
		_, err := Parse([]byte("first:" + hash + "\n" + line))
		if text := fmt.Sprint(err); !strings.HasPrefix(text, "line 2: ") || strings.Contains(text, "secret") || strings.Contains(text, "$") {
			t.Errorf("%q: got %v", line, err)
		}
	}
}

func TestALockedUserLocksOutNobodyElse(t *testing.T) {
	old := parsed(t, sample)
	hash, q := old.users["m"].hash, NewQueue(make(Workers, 1))
	old.verify(t.Context(), basic("m", password))
	for _, lock := range []string{"!" + hash, "*" + hash, "!", "*"} {
		f := parsed(t, "other:"+hash+"\nm:"+lock)
		f.Inherit(old)
		for name, want := range map[string]string{"m": "", "other": "other"} {
			if got, err := q.Check(t.Context(), f, netip.Addr{}, basic(name, password)); got != want || err != nil {
				t.Errorf("%s beside m:%.2s: got %q, %v, want %q", name, lock, got, err, want)
			}
		}
		if _, err := Parse([]byte("m:" + lock + "\nm:" + hash)); err == nil {
			t.Errorf("a second line has unlocked m:%.2s", lock)
		}
	}
}

func TestACancelledCheckRemembersNothing(t *testing.T) {
	f, right := parsed(t, sample), basic("m", password)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	for _, c := range []struct {
		ctx  context.Context
		want string
	}{{cancelled, ""}, {t.Context(), "m"}} {
		proven := f.verify(c.ctx, right)
		if recalled, _ := f.Recall(right); proven != c.want || recalled != c.want {
			t.Errorf("got %q, and %q from memory; want %q", proven, recalled, c.want)
		}
	}
}

func TestMemoryEndsWithTheUsersLine(t *testing.T) {
	old := parsed(t, strings.ReplaceAll(sample, "\n", "\r"))
	hash := old.users["m"].hash
	next := parsed(t, fmt.Sprintf("m:%s\nB:%[1]s\nnew:%[1]s", hash))
	for name, want := range map[string]string{"m": "m", "B": "", "2": ""} {
		old.verify(t.Context(), basic(name, password))
		next.Inherit(old)
		if got, _ := next.Recall(basic(name, password)); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
	if got := fmt.Sprint(next.Since(old)); got != "[new] [B]" {
		t.Errorf("got %s, want [new] [B]", got)
	}
}

// A tool that bans guessers by the log must not ban a user whose password is merely not hashed yet.
func TestOnlyAPasswordThatDiffersFromTheRememberedOneIsContradicted(t *testing.T) {
	f := parsed(t, sample)
	f.Inherit(nil) // as at the first reading
	if _, err := NewQueue(make(Workers, 1)).Check(t.Context(), f, netip.Addr{}, basic("m", password)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, password string
		want           bool
	}{
		{"m", "guess", true},
		{"m", password, false},
		{"B", password, false},
		{"nobody", password, false},
	} {
		if got := f.Contradicts(basic(c.name, c.password)); got != c.want {
			t.Errorf("%s with %q: got %t, want %t", c.name, c.password, got, c.want)
		}
	}
}

func TestAFloodWaitsBehindItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, workers := parsed(t, sample), make(Workers, 1)
		flooded, other := NewQueue(workers), NewQueue(workers)
		ctx, cancel := context.WithCancel(t.Context())
		var crowded, admitted atomic.Int32
		start := func(q *Queue, client, name string) {
			go func() {
				if user, err := q.Check(ctx, f, netip.MustParseAddr(client), basic(name, password)); errors.Is(err, ErrCrowded) {
					crowded.Add(1)
				} else if user != "" {
					admitted.Add(1)
				}
			}()
			synctest.Wait()
		}
		workers <- struct{}{}
		for i := range 300 {
			start(flooded, fmt.Sprint("2001:db8::", i), "nobody")
		}
		start(flooded, "192.0.2.1", "m")
		start(other, "2001:db8::1", "B")
		for range 2 { // each time, the checks that are waiting for a worker run
			go func() { workers <- struct{}{} }()
			synctest.Wait()
			<-workers
			synctest.Wait()
		}
		if crowded.Load() != 95 || admitted.Load() != 2 || flooded.waiting != 204 {
			t.Errorf("%d crowded, %d admitted and %d waiting, want 95, 2 and 204", crowded.Load(), admitted.Load(), flooded.waiting)
		}
		cancel()
		if synctest.Wait(); flooded.waiting != 0 || len(flooded.clients) != 0 {
			t.Errorf("%d checks of %d clients are left", flooded.waiting, len(flooded.clients))
		}
	})
}

func FuzzFile(f *testing.F) {
	for line := range strings.Lines(sample) {
		f.Add([]byte(line), basic(line[:1], "wrong"))
	}
	f.Fuzz(func(t *testing.T, text, authorization []byte) {
		file, err := Parse(text)
		if err != nil {
			return
		}
		if user, _ := NewQueue(make(Workers, 1)).Check(t.Context(), file, netip.Addr{}, authorization); user != "" {
			t.Errorf("%q is admitted without the password", user)
		}
	})
}
