package health

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// socketServer is a server at an address of this machine, to which is connected without waiting.
func socketServer(t *testing.T, at net.Addr) *Server {
	return &Server{Address: at.String(), Open: func(bool) (*Socket, error) {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
		if err != nil {
			t.Fatal(err)
		}
		to := at.(*net.TCPAddr)
		if err := unix.Connect(fd, &unix.SockaddrInet4{Port: to.Port, Addr: [4]byte(to.IP.To4())}); err != nil && err != unix.EINPROGRESS {
			unix.Close(fd)
			return nil, err
		}
		return &Socket{FD: fd, Close: func() { unix.Close(fd) }}, nil
	}}
}

// ask makes a check as the monitor does. A server that says no more is given up after two seconds,
// which nobody waits for.
func ask(t *testing.T, check *Check, s *Server, all int) string {
	t.Helper()
	x, err := check.begin(s)
	if err != nil {
		return err.Error()
	}
	if x == nil {
		t.Fatalf("%s is not made in this way", check)
	}
	defer x.Close()
	r := bufio.NewReader(nil)
	for done := false; !done; {
		if x.connected && len(x.out) == 0 && len(x.in) == all && all >= 0 {
			err = x.timeoutError(r, 2*time.Second)
			break
		}
		events := int16(unix.POLLIN)
		if !x.connected || len(x.out) > 0 {
			events = unix.POLLOUT
		}
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(x.FD), Events: events}}, 10_000); err != nil && err != unix.EINTR {
			t.Fatal(err)
		}
		done, err = x.proceed(r, 2*time.Second)
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// TestPlainChecks: checks that are made together come to what those come to that have a goroutine.
func TestPlainChecks(t *testing.T) {
	for _, c := range said {
		if !strings.HasPrefix(c.check, "http ") {
			continue
		}
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if client, err := ln.Accept(); err == nil {
				c.serve(client)
			}
		}()
		all := -1
		if c.keeps {
			all = len(c.says)
		}
		check, _ := ParseText(c.check)
		if got := ask(t, check, socketServer(t, ln.Addr()), all); got != c.want && (c.want == "" || !strings.HasPrefix(got, c.want)) {
			t.Errorf("%s, %.60q: got %q, want %q", c.check, c.says, got, c.want)
		}
		ln.Close()
	}
}

// TestPlainConnects: a port that is open, one that is not, and one behind which nobody accepts.
func TestPlainConnects(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"tcp", "http /"} {
		check, _ := ParseText(text)
		if text == "tcp" {
			if got := ask(t, check, socketServer(t, ln.Addr()), -1); got != "" {
				t.Errorf("a connect to an open port: %s", got)
			}
			ln.Close()
		}
		if got := ask(t, check, socketServer(t, ln.Addr()), -1); got != "connection refused" {
			t.Errorf("%s of a closed port: %q", text, got)
		}
	}
	x := &exchange{}
	if got := x.timeoutError(nil, time.Second).Error(); got != "no answer in 1 s" {
		t.Errorf("nobody answers: %q", got)
	}
}

// A script under xinetd answers without reading the request, and its exit resets the connection.
func TestTheStatusOfAScriptCountsDespiteItsReset(t *testing.T) {
	check, _ := ParseText("http / 200")
	for status, want := range map[string]string{"200 OK": "", "503 Replica": "HTTP 503 instead of 200"} {
		// On a real network, the reset may be there before the check has seen its connect succeed.
		for _, sawConnect := range []bool{true, false} {
			ln, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			socket, err := socketServer(t, ln.Addr()).Open(true)
			if err != nil {
				t.Fatal(err)
			}
			script, err := ln.AcceptTCP()
			if err != nil {
				t.Fatal(err)
			}
			io.WriteString(script, "HTTP/1.1 "+status+"\r\nContent-Type: text/plain\r\n\r\nsome text\r\n")
			_ = script.SetLinger(0)
			script.Close()

			request := check.talk.(httpRequest)
			x := &exchange{Socket: socket, http: &request, connected: sawConnect}
			defer x.Close()
			for done := false; !done; {
				_, _ = unix.Poll([]unix.PollFd{{Fd: int32(x.FD)}}, 10_000) // waits for the reset
				done, err = x.proceed(bufio.NewReader(nil), 0)
			}
			got := ""
			if err != nil {
				got = err.Error()
			}
			if got != want {
				t.Errorf("%s, connect seen: %t: got %q, want %q", status, sawConnect, got, want)
			}
		}
	}
}
