package load

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"time"
)

const (
	host        = "www.example.com"
	messageSize = 64
	// dnsQuestion is a query for the host's address, without the identifier.
	dnsQuestion = "\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x03www\x07example\x03com\x00\x00\x01\x00\x01"

	browserHeaders = "User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0\r\n" +
		"Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8\r\n" +
		"Accept-Language: en-US,en;q=0.5\r\nAccept-Encoding: gzip, deflate, br, zstd\r\n" +
		"Referer: https://www.example.com/shop/list\r\n" +
		"Sec-Fetch-Dest: document\r\nSec-Fetch-Mode: navigate\r\nSec-Fetch-Site: same-origin\r\n"
)

var browserPaths = []string{"/shop/list", "/api/cart", "/static/css", "/static/img"}

func (t *target) dial() (net.Conn, error) {
	t.dialed.Add(1)
	i, network := rand.N(t.Sources), t.network.As4()
	source := net.IPv4(network[0], network[1], byte(i/250), byte(1+i%250))
	if t.Protocol == UDP {
		return (&net.Dialer{LocalAddr: &net.UDPAddr{IP: source}}).Dial("udp", t.addr.String())
	}
	return (&net.Dialer{LocalAddr: &net.TCPAddr{IP: source}, KeepAlive: -1}).Dial("tcp", t.addr.String())
}

func tlsConfig() *tls.Config {
	return &tls.Config{InsecureSkipVerify: true, ServerName: host, MinVersion: tls.VersionTLS13, CurvePreferences: []tls.CurveID{tls.X25519}}
}

// A client makes one operation at a time.
type client struct {
	*target
	conn    net.Conn // nil between connections
	reader  *bufio.Reader
	age     int // of the connection, in operations
	cookies string
	answer  [512]byte
}

func newClient(t *target) *client {
	// A random age keeps the clients from reconnecting all at once.
	return &client{target: t, reader: bufio.NewReader(nil), age: rand.N(max(t.Life, 1))}
}

func (c *client) connect() (err error) {
	if c.conn, err = c.dial(); err != nil {
		return err
	}
	if c.TLS {
		c.conn = tls.Client(c.conn, tlsConfig())
	}
	c.reader.Reset(c.conn)
	if c.Protocol == WebSocket {
		return c.upgrade()
	}
	return nil
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
	}
	c.conn, c.age, c.cookies = nil, 0, ""
}

func (c *client) operate() (err error) {
	if c.conn == nil {
		if err := c.connect(); err != nil {
			return err
		}
	}
	switch {
	case c.Protocol == TCP:
		err = c.roundTrip()
	case c.Protocol == UDP:
		err = c.query()
	case c.Compresses():
		err = c.requestText()
	default:
		err = c.request()
	}
	lost := c.Protocol == UDP && os.IsTimeout(err)
	if lost {
		c.lost.Add(1)
		err = nil
	}
	if c.age++; c.age == c.Life || lost { // a late reply must not answer the next query
		c.close()
	}
	return err
}

func (c *client) roundTrip() error {
	if _, err := c.conn.Write(filler[:messageSize]); err != nil {
		return err
	}
	if _, err := io.ReadFull(c.reader, c.answer[:messageSize]); err != nil {
		return err
	}
	return expect(c.answer[:messageSize], filler[:messageSize])
}

func (c *client) query() error {
	query := append(binary.BigEndian.AppendUint16(nil, uint16(rand.Uint32())), dnsQuestion...)
	c.conn.SetDeadline(time.Now().Add(time.Second))
	if _, err := c.conn.Write(query); err != nil {
		return err
	}
	n, err := c.conn.Read(c.answer[:])
	if err != nil {
		return err
	}
	markAsResponse(query)
	return expect(c.answer[:n], query)
}

func expect(got, want []byte) error {
	if !bytes.Equal(got, want) {
		return fmt.Errorf("wrong answer: got %q, want %q", got, want)
	}
	return nil
}

func (c *client) request() error {
	method, path, headers := "GET", "", ""
	if c.Browser {
		path = browserPaths[c.age%len(browserPaths)]
		headers = browserHeaders + "Cookie: session=0123456789abcdef0123456789abcdef" + c.cookies + "\r\n"
	}
	query := ""
	if c.Keys > 0 {
		query = fmt.Sprintf("?room=document-%d", rand.N(c.Keys))
	}
	if c.Password {
		headers += "Authorization: Basic YW5uOnNlY3JldA==\r\n"
	}
	if c.Up > 0 {
		method = "POST"
		headers += fmt.Sprintf("Content-Length: %d\r\n", c.Up)
	}
	_, err := fmt.Fprintf(c.conn, "%s %s/%d%s HTTP/1.1\r\nHost: %s\r\n%s\r\n", method, path, c.Down, query, host, headers)
	if err == nil && c.Up > 0 {
		_, err = c.conn.Write(filler[:c.Up])
	}
	if err != nil {
		return err
	}
	m, err := readMessage(c.reader)
	if err != nil {
		return err
	}
	if !strings.HasPrefix(m.line, "HTTP/1.1 200") || m.length != c.Down {
		return fmt.Errorf("wrong answer: %q with %d bytes", m.line, m.length)
	}
	if m.cookie != "" {
		c.cookies += "; " + m.cookie
	}
	if m.last {
		c.close()
	}
	return nil
}
