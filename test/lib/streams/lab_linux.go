package streams

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// The ports of InLab, on every address of the servers' machine.
const (
	PlainPort = 7000
	TLSPort   = 7001 // for TLS that passes the proxy unopened
	WebPort   = 7002 // see Server.ServeWeb
)

// InLab starts a server on the servers' machine of a lab. The caller closes it. Lab.Dial is the
// Dialer for its clients.
func InLab(l *lab.Lab) (*Server, error) {
	text, err := rig.NewCertificate()
	if err != nil {
		return nil, err
	}
	certificate, err := tls.X509KeyPair([]byte(text), []byte(text))
	if err != nil {
		return nil, err
	}
	s := &Server{}
	serveTLS := func(ln net.Listener) {
		s.Serve(tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{certificate}}))
	}
	// Without keep-alive probes, so that an idle connection is silent.
	config := net.ListenConfig{KeepAlive: -1}
	config.SetMultipathTCP(false)
	err = l.OnServers(func() error {
		for port, serve := range map[int]func(net.Listener){PlainPort: s.Serve, TLSPort: serveTLS, WebPort: s.ServeWeb} {
			ln, err := config.Listen(context.Background(), "tcp", fmt.Sprintf(":%d", port))
			if err != nil {
				return err
			}
			serve(ln)
		}
		return nil
	})
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("start the server of streams: %w", err)
	}
	return s, nil
}
