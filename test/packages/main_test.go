//go:build linux

package packages

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// TestMain is also the server and the clients on the machines of the tests.
func TestMain(m *testing.M) {
	switch {
	case len(os.Args) == 3 && os.Args[1] == "serve":
		serve(os.Args[2])
	case len(os.Args) == 3 && os.Args[1] == "clients":
		clients(os.Args[2])
	case len(os.Args) == 2 && os.Args[1] == "sshd":
		sshd()
	case len(os.Args) == 4 && os.Args[1] == "ssh":
		ssh(os.Args[2], os.Args[3])
	case len(os.Args) == 3 && os.Args[1] == "ask":
		c, err := net.Dial("tcp", os.Args[2])
		if err == nil {
			err = ask(c)
		}
		if err != nil {
			fmt.Println(err)
			os.Exit(1)
		}
	default:
		code := rig.Main(m)
		if os.Getenv("PEN_PACKAGES") == "" {
			os.RemoveAll(made.dir)
		}
		os.Exit(code)
	}
}

// serve is a web server that says ok.
func serve(addr string) {
	fmt.Println(http.ListenAndServe(addr, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintln(w, "ok")
	})))
	os.Exit(1)
}

// clients come one after the other until TERM, and report whether some were served, how many could
// not connect and how many lost their connection. One more stays connected until HUP, and asks
// whenever another has come. Their process is told in /run/clients.
func clients(addr string) {
	stop, leave := make(chan os.Signal, 1), make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	signal.Notify(leave, syscall.SIGHUP)
	loyal, err := net.Dial("tcp", addr)
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	served, refused, cut := 0, 0, 0
	for tick := time.NewTicker(5 * time.Millisecond); ; {
		select {
		case <-stop:
			fmt.Printf("served %v, refused %d, cut %d\n", served > 0, refused, cut)
			return
		case <-leave:
			loyal.Close()
			loyal, leave = nil, nil
		case <-tick.C:
		}
		if c, err := net.DialTimeout("tcp", addr, 10*time.Second); err != nil {
			refused++
		} else {
			if ask(c) == nil {
				served++
			} else {
				cut++
			}
			c.Close()
		}
		if loyal != nil && cut == 0 && ask(loyal) != nil {
			cut++
		}
		if served == 1 {
			_ = os.WriteFile("/run/clients", []byte(strconv.Itoa(os.Getpid())), 0o644)
		}
	}
}

func ask(c net.Conn) error {
	c.SetDeadline(time.Now().Add(10 * time.Second))
	if _, err := io.WriteString(c, "GET / HTTP/1.1\r\nHost: www\r\n\r\n"); err != nil {
		return err
	}
	answer, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, answer.Body)
	return errors.Join(err, answer.Body.Close())
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
