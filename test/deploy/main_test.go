//go:build linux

package deploy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// TestMain is also the programs that the tests need on the nodes.
func TestMain(m *testing.M) {
	var err error
	switch args := os.Args[1:]; {
	case len(args) > 2 && args[0] == "caged":
		err = caged(args[1], args[2:])
	case len(args) == 2 && args[0] == "serve":
		err = serve(args[1])
	case len(args) > 2 && args[0] == "status":
		err = status(args[1], args[2], args[3:]...)
	case len(args) > 1 && args[0] == "get":
		err = get(args[1:]...)
	default:
		os.Exit(rig.Main(m))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// self is the test's program, for the roles of TestMain.
func self(t testing.TB) string {
	t.Helper()
	path, err := os.Executable()
	must(t, err)
	return path
}

// status answers HTTP requests with its own address: with 200 if dir has a file named as the path,
// else with 503. With a file of certificate and key it talks TLS.
func status(addr, dir string, pem ...string) error {
	server := http.Server{Addr: addr, ReadHeaderTimeout: patience, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := os.Stat(filepath.Join(dir, filepath.Base(r.URL.Path))); err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprintln(w, addr)
	})}
	if len(pem) > 0 {
		return server.ListenAndServeTLS(pem[0], pem[0])
	}
	return server.ListenAndServe()
}

// serve answers every line with its own address.
func serve(addr string) error {
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	fmt.Println("serving")
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			c.SetDeadline(time.Now().Add(5 * time.Second))
			if _, err := bufio.NewReader(c).ReadString('\n'); err == nil {
				fmt.Fprintln(c, addr)
			}
		}()
	}
}

// get asks once and prints the answer. An address to ask from may follow; behind "tls:" it
// asks over TLS.
func get(addr ...string) error {
	to, secure := strings.CutPrefix(addr[0], "tls:")
	d := net.Dialer{Timeout: time.Second}
	if len(addr) > 1 {
		d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(addr[1])}
	}
	c, err := d.Dial("tcp", to)
	if err != nil {
		return err
	}
	if secure {
		c = tls.Client(c, &tls.Config{InsecureSkipVerify: true})
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(2 * time.Second))
	fmt.Fprint(c, "GET / HTTP/1.0\r\n\r\n")
	answer, err := io.ReadAll(io.LimitReader(c, 4096))
	if err == nil && len(answer) == 0 {
		err = io.ErrUnexpectedEOF
	}
	fmt.Printf("%s", answer)
	return err
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
