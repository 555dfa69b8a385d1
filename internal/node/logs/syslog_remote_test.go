package logs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/base/spool"
	"pen/internal/config"
	"pen/test/lib/poll"
)

const receiverPatience = 10 * time.Second

// scriptedNames answers each lookup with the next text that the test sends: addresses, or an empty
// text for a failure.
type scriptedNames chan string

func (n scriptedNames) lookup(ctx context.Context, _ string, _ []netip.Addr) (all []netip.Addr, err error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case answer := <-n:
		if answer == "" {
			return nil, errors.New("no such host")
		}
		for text := range strings.FieldsSeq(answer) {
			all = append(all, netip.MustParseAddr(text))
		}
		return all, nil
	}
}

// answer reports whether a lookup was waiting. It needs a bubble.
func (n scriptedNames) answer(text string) bool {
	synctest.Wait()
	defer synctest.Wait()
	select {
	case n <- text:
		return true
	default:
		return false
	}
}

func remoteLog(t *testing.T, receiver string) (*Clients, scriptedNames) {
	t.Helper()
	names := make(scriptedNames)
	c := NewClients(slog.New(slog.DiscardHandler), io.Discard, func(string) error { return nil })
	c.lookup = names.lookup
	if err := c.OpenAtStart(t.Context(), &config.Local{AccessLog: "syslog udp://" + receiver}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c, names
}

func listenForSyslog(t *testing.T, address string) net.PacketConn {
	t.Helper()
	conn, err := net.ListenPacket("udp", address)
	if err != nil {
		t.Skipf("this machine lacks the address: %v", err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

var rfc5424 = regexp.MustCompile(`(?s)^<14>1 \d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}Z [!-~]+ pen \d+ access - (.*)$`)

func expectMessage(t *testing.T, conn net.PacketConn, want string) {
	t.Helper()
	buf := make([]byte, 2*spool.MaxLine)
	conn.SetReadDeadline(time.Now().Add(receiverPatience))
	n, _, err := conn.ReadFrom(buf)
	if m := rfc5424.FindSubmatch(buf[:n]); m == nil || string(m[1]) != want {
		t.Fatalf("got %q, %v, want the message %q", buf[:n], err, want)
	}
}

func expectCounts(t *testing.T, c *Clients, written, lost uint64) {
	t.Helper()
	counts := &c.access.counts
	poll.Until(t, receiverPatience, func() bool { return counts.Written.Load() == written && counts.Lost.Load() == lost }, func() string {
		return fmt.Sprintf("%d written and %d lost, want %d and %d", counts.Written.Load(), counts.Lost.Load(), written, lost)
	})
}

func TestRemoteSyslogSendsOneDatagramForEachLine(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			conn := listenForSyslog(t, address)
			c, _ := remoteLog(t, conn.LocalAddr().String())
			longest := strings.Repeat("x", spool.MaxLine-1)
			c.access.put([]byte("a=%s\n" + longest + "\n" + longest + "y\nb=2\n"))
			for _, want := range []string{"a=%s", longest, "b=2"} {
				expectMessage(t, conn, want)
			}
			expectCounts(t, c, 3, 1)
		})
	}
}

func TestRemoteSyslogReachesAReceiverThatReturns(t *testing.T) {
	conn := listenForSyslog(t, "127.0.0.1:0")
	address := conn.LocalAddr().String()
	conn.Close()
	c, _ := remoteLog(t, address)
	c.access.put([]byte("unheard\n"))
	expectCounts(t, c, 1, 0)
	conn = listenForSyslog(t, address)
	c.access.put([]byte("heard\n"))
	expectMessage(t, conn, "heard")
}

func TestRemoteSyslogFollowsItsName(t *testing.T) {
	first := listenForSyslog(t, "127.0.0.1:0")
	_, port, _ := net.SplitHostPort(first.LocalAddr().String())
	second := listenForSyslog(t, "127.0.0.2:"+port)
	c, names := remoteLog(t, "logs.test:"+port)
	reopen := func(answer string) {
		for range 2 { // the second lookup begins when the first one has taken effect
			if err := c.Reopen(t.Context()); err != nil {
				t.Fatal(err)
			}
			select {
			case names <- answer:
			case <-time.After(receiverPatience):
				t.Fatal("no lookup after a reopen")
			}
		}
	}
	names <- ""
	c.access.put([]byte("no address\nyet\n"))
	expectCounts(t, c, 0, 2)
	for _, step := range []struct {
		answer string
		to     net.PacketConn
	}{{"127.0.0.1", first}, {"", first}, {"127.0.0.2 127.0.0.1", first}, {"127.0.0.2", second}} {
		reopen(step.answer)
		c.access.put([]byte("after " + step.answer + "\n"))
		expectMessage(t, step.to, "after "+step.answer)
	}
	expectCounts(t, c, 4, 2)
}

func TestRemoteSyslogResolvesEachMinuteOnceItHasAnAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, names := remoteLog(t, "logs.test:514")
		for i, step := range []struct {
			answer string
			pause  time.Duration
		}{{"", 2 * time.Second}, {"", 2 * time.Second}, {"127.0.0.1", time.Minute}, {"", time.Minute}, {"127.0.0.1", time.Minute}} {
			if !names.answer(step.answer) {
				t.Fatalf("lookup %d is late", i)
			}
			time.Sleep(step.pause - time.Second)
			if names.answer(step.answer) {
				t.Fatalf("lookup %d is followed by another within %v", i, step.pause)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestRemoteSyslogKeepsLinesDuringTheFirstLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := remoteLog(t, "logs.test:514")
		c.access.put([]byte("early\n"))
		time.Sleep(5 * time.Second)
		if lost := c.access.counts.Lost.Load(); lost != 0 {
			t.Errorf("%d lines are lost while the lookup runs", lost)
		}
		c.Close()
		c.running.Wait() // the lookup hangs until it is cancelled
		if lost := c.access.counts.Lost.Load(); lost != 1 {
			t.Errorf("%d lines are lost at the end, want 1", lost)
		}
	})
}

func TestHeaderHostname(t *testing.T) {
	for name, want := range map[string]string{"lb1.test": "lb1.test", "": "-", "a b": "-", "bücher": "-", strings.Repeat("a", 256): "-"} {
		if got := headerHostname(name); got != want {
			t.Errorf("%q: got %q, want %q", name, got, want)
		}
	}
}
