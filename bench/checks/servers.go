//go:build linux

package main

import (
	"fmt"
	"net"
	"strconv"
	"sync"
)

// website is a server that answers each request with its address, unless it hangs: then it accepts,
// and answers when it is back.
type website struct {
	net.Listener
	mu    sync.Mutex // guards hangs
	cond  *sync.Cond
	hangs bool
}

func newWebsite(at string) (*website, error) {
	ln, err := net.Listen("tcp", at)
	if err != nil {
		return nil, err
	}
	w := &website{Listener: ln}
	w.cond = sync.NewCond(&w.mu)
	go w.serve()
	return w, nil
}

func (w *website) serve() {
	for {
		c, err := w.Accept()
		if err != nil {
			return
		}
		go w.answer(c)
	}
}

func (w *website) answer(c net.Conn) {
	defer c.Close()
	var request [1024]byte
	if n, err := c.Read(request[:]); n == 0 || err != nil {
		return
	}
	w.mu.Lock()
	for w.hangs {
		w.cond.Wait()
	}
	w.mu.Unlock()
	name := w.Addr().String()
	fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%s", len(name), name)
}

// hang has the server hang, or answer again.
func (w *website) hang(on bool) {
	w.mu.Lock()
	w.hangs = on
	w.mu.Unlock()
	w.cond.Broadcast()
}

// port is that of the server.
func (w *website) port() string { return strconv.Itoa(w.Addr().(*net.TCPAddr).Port) }
