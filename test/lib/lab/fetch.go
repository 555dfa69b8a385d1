//go:build linux

package lab

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"time"
)

// Fetch is one request of a client. It tells the server that has answered, and
// the node that the request went through.
func (l *Lab) Fetch(client int) (server string, node *Node, err error) { return l.FetchAt(VIP, client) }

// FetchAt is Fetch from another address, of either family.
func (l *Lab) FetchAt(to netip.Addr, client int) (server string, node *Node, err error) {
	var answer []byte
	err = l.clients.do(func() (err error) {
		answer, err = fetch(to, client, time.Second)
		return err
	})
	if err != nil {
		return "", nil, fmt.Errorf("client %s: %w", ClientAddr(client), err)
	}
	return l.readAnswer(client, answer)
}

// readAnswer returns the server and the node that an answer names.
func (l *Lab) readAnswer(client int, answer []byte) (server string, node *Node, err error) {
	_, body, _ := strings.Cut(string(answer), "\r\n\r\n")
	name, from, ok := strings.Cut(strings.TrimSpace(body), " ")
	if !ok {
		return "", nil, fmt.Errorf("client %s: answer %q is not a server's", ClientAddr(client), answer)
	}
	for i, n := range l.Nodes {
		if host(back, firstNode+i).String() == from {
			return name, n, nil
		}
	}
	return "", nil, fmt.Errorf("client %s: %s came from %s, which is no node", ClientAddr(client), name, from)
}

func fetch(to netip.Addr, client int, patience time.Duration) ([]byte, error) {
	from := ClientAddr(client)
	if to.Is6() {
		from = ClientAddr6(client)
	}
	d := net.Dialer{Timeout: patience, LocalAddr: &net.TCPAddr{IP: from.AsSlice()}}
	c, err := d.Dial("tcp", netip.AddrPortFrom(to, Port).String())
	if err != nil {
		return nil, err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	if _, err := c.Write(request); err != nil {
		return nil, err
	}
	answer, err := io.ReadAll(io.LimitReader(c, 4096))
	if len(answer) == 0 && err == nil {
		err = errors.New("no answer, only the end")
	}
	return answer, err
}
