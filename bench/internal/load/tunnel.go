package load

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
)

// The key and its digest are the example of RFC 6455.
const (
	upgradeFields   = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
	upgradeRequest  = "GET / HTTP/1.1\r\nHost: " + host + "\r\n" + upgradeFields + "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n"
	upgradeResponse = "HTTP/1.1 101 Switching Protocols\r\n" + upgradeFields + "Sec-WebSocket-Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=\r\n\r\n"
)

func (c *client) upgrade() error {
	if _, err := io.WriteString(c.conn, upgradeRequest); err != nil {
		return err
	}
	m, err := readMessage(c.reader)
	if err == nil && !strings.HasPrefix(m.line, "HTTP/1.1 101") {
		return fmt.Errorf("wrong answer: %q to an upgrade", m.line)
	}
	return err
}

// respondInTunnel accepts an upgrade. No proxy looks at what follows, so that is not framed.
func respondInTunnel(c net.Conn) {
	if _, err := readMessage(bufio.NewReader(c)); err == nil {
		io.WriteString(c, upgradeResponse)
		respond(c)
	}
}
