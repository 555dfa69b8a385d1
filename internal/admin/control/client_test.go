package control

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// original answers each connection after a single read, as the original does.
func original(t *testing.T, reply func(c net.Conn, read string)) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			buf := make([]byte, 4095)
			n, _ := c.Read(buf)
			reply(c, string(buf[:n]))
			c.Close()
		}
	}()
	return l.Addr().String()
}

func TestAskJoinsWords(t *testing.T) {
	addr := original(t, func(c net.Conn, read string) { io.WriteString(c, read+"|") })
	got, err := Ask(t.Context(), addr, "server", "0", "", "max 3")
	if want := "server 0  max 3\x00|"; string(got) != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}

// The end of the stream looks the same when a process dies before it has done what it
// was asked for.
func TestAskNoticesAReplyThatWasCut(t *testing.T) {
	handler := func(_ context.Context, _ Peer, line string, w io.Writer) {
		if line == "pid" {
			io.WriteString(w, "7\n")
		}
	}
	for _, c := range []struct {
		name  string
		reply func(times int, read string) string // with "!": and then the process is gone
		want  error
	}{
		{"whole, and empty", func(int, string) string { return "\x00" }, nil},
		{"the original, silent", func(_ int, read string) string { return map[string]string{"pid\x00": "7\n"}[read] }, nil},
		{"the process died", func(int, string) string { return "!" }, errReplyIncomplete},
		{"it died, and was started again", func(n int, _ string) string { return []string{"", "7\n\x00"}[min(n, 1)] }, errReplyIncomplete},
		{"a long reply that ends", func(n int, _ string) string { return []string{"0 addr", "7\n\x00"}[min(n, 1)] }, errReplyIncomplete},
		{"not let in", func(int, string) string { return "" }, errReplyIncomplete},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			go func() {
				for n := 0; ; n++ {
					conn, err := l.Accept()
					if err != nil {
						return
					}
					buf := make([]byte, 4095)
					m, _ := conn.Read(buf)
					text, gone := strings.CutSuffix(c.reply(n, string(buf[:m])), "!")
					if gone {
						l.Close()
					}
					io.WriteString(conn, text)
					conn.Close()
				}
			}()
			_, err = Ask(t.Context(), l.Addr().String(), "server 0 max 777")
			if !errors.Is(err, c.want) {
				t.Errorf("got %v, want %v", err, c.want)
			}
			if errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%v: that would mean that nobody got the command", err)
			}
		})
	}
	s := start(t, "127.0.0.1:0", Options{Handler: handler})
	if got, err := Ask(t.Context(), s.Addr(), "server 0 max 7"); len(got) > 0 || err != nil {
		t.Errorf("a server of ours that has nothing to say: got %q, %v", got, err)
	}
}

func TestAskRefusesWhatIsNoLine(t *testing.T) {
	for _, words := range [][]string{{"mode\nexit"}, {"a", "b\r"}, {"\x00"}, {strings.Repeat("x", MaxLine+1)}} {
		if _, err := Ask(t.Context(), "127.0.0.1:1", words...); err == nil || strings.Contains(err.Error(), "connecting") {
			t.Errorf("%.20q: %v", words, err)
		}
	}
}

func TestAskAddresses(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1:88":    "tcp 10.0.0.1:88",
		"::1:8888":       "tcp [::1]:8888",
		"[fe80::1]:8888": "tcp [fe80::1]:8888",
		"8888":           "tcp localhost:8888",
		"www:pen":        "tcp www:pen",
		"127.1:8888":     "tcp 127.0.0.1:8888",
		"127.0.01:8888":  "tcp 127.0.0.1:8888",
		"0:8888":         "tcp 0.0.0.0:8888",
		"/run/ctl":       "unix /run/ctl",
		"ctl":            "no port given",
		"":               "no port given",
		"host:":          "no port given",
	} {
		network, addr, err := dialable(text)
		got := network + " " + addr
		if err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestAskHasTheOriginalsErrors(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	// Nobody listens at the port of a client, and no other test gets it meanwhile.
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for addr, want := range map[string]string{
		c.LocalAddr().String(): "error connecting to server",
		"/nonexistent/ctl":     "error connecting to server",
		"host.invalid.:8888":   "getaddrinfo: ",
	} {
		if _, err := Ask(t.Context(), addr, "mode"); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", addr, err, want)
		}
	}
}

func TestAskGivesUpOnSilence(t *testing.T) {
	hang := make(chan struct{})
	defer close(hang)
	addr := original(t, func(c net.Conn, _ string) { io.WriteString(c, "begin"); <-hang })
	var got bytes.Buffer
	err := Client{Addr: addr, Timeout: time.Second}.Copy(t.Context(), &got, "mode") // it bounds the connect and "begin", too
	if err == nil || !strings.Contains(err.Error(), "no reply") || got.String() != "begin" {
		t.Errorf("got %q, %v", got.String(), err)
	}
}

func TestAskWaitsWhileDataArrives(t *testing.T) {
	addr := original(t, func(c net.Conn, _ string) {
		for range 20 {
			io.WriteString(c, "x")
			time.Sleep(20 * time.Millisecond)
		}
	})
	var got bytes.Buffer
	err := Client{Addr: addr, Timeout: 200 * time.Millisecond}.Copy(t.Context(), &got, "mode")
	if got.Len() != 20 || err != nil {
		t.Errorf("got %q, %v", got.String(), err)
	}
}

func TestAskEndsWithItsContext(t *testing.T) {
	hang := make(chan struct{})
	defer close(hang)
	addr := original(t, func(net.Conn, string) { <-hang })
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := Ask(ctx, addr, "mode"); !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestReplyIsBounded(t *testing.T) {
	l := limitedBuffer{max: 5}
	if _, err := io.WriteString(&l, "12345"); err != nil {
		t.Error(err)
	}
	if _, err := io.WriteString(&l, "6"); err == nil || l.buf.String() != "12345" {
		t.Errorf("got %q, %v", l.buf.String(), err)
	}
}
