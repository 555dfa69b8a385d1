package load

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path"
	"strings"
)

// Serve answers the clients of a protocol. It returns only with an error.
func Serve(p Protocol, at netip.AddrPort) error {
	if p == UDP {
		return serveDNS(at)
	}
	ln, err := net.Listen("tcp", at.String())
	if err != nil {
		return err
	}
	defer ln.Close()
	switch p {
	case GRPC:
		s := http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(echoCall)}
		s.Protocols.SetUnencryptedHTTP2(true)
		return s.Serve(ln)
	case TCP:
		return accept(ln, echo)
	case WebSocket:
		return accept(ln, respondInTunnel)
	default:
		return accept(ln, respond)
	}
}

func accept(ln net.Listener, handle func(net.Conn)) error {
	for {
		c, err := ln.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			handle(c)
		}()
	}
}

// echo avoids io.Copy, which would splice through a pipe.
func echo(c net.Conn) {
	for b := make([]byte, 256); ; {
		n, err := c.Read(b)
		if err != nil {
			return
		}
		c.Write(b[:n])
	}
}

// respond answers each request with as many bytes as the last element of its path says.
func respond(c net.Conn) {
	const head = "HTTP/1.1 200 OK\r\nServer: app\r\nContent-Type: text/html\r\nX-Powered-By: app\r\nContent-Length: %d\r\n%s\r\n"
	for r := bufio.NewReader(c); ; {
		m, err := readMessage(r)
		if err != nil {
			return
		}
		resource, _, _ := strings.Cut(m.line, " HTTP/")
		resource, _, _ = strings.Cut(resource, "?")
		size, err := parseSize(path.Base(resource))
		if err != nil {
			return
		}
		closing := ""
		if m.last { // a proxy that shares no connections passes its client's wish on
			closing = "Connection: close\r\n"
		}
		response := net.Buffers{fmt.Appendf(nil, head, size, closing), filler[:size]}
		response.WriteTo(c)
		if m.last {
			return
		}
	}
}

func echoCall(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body) // the client notices a short answer
	w.Header().Set("Content-Type", "application/grpc")
	w.Header()["Content-Length"], w.Header()["Date"] = nil, nil // gRPC servers send neither
	w.Write(body)
	w.Header().Set(http.TrailerPrefix+"Grpc-Status", "0")
}

func serveDNS(at netip.AddrPort) error {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetReadBuffer(4 << 20)
	for b := make([]byte, 2048); ; {
		n, from, err := c.ReadFromUDPAddrPort(b)
		if err != nil {
			return err
		}
		markAsResponse(b)
		c.WriteToUDPAddrPort(b[:n], from)
	}
}

func markAsResponse(query []byte) { query[2] |= 0x80 }
