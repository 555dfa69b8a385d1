package health

import (
	"context"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"strings"

	"golang.org/x/net/dns/dnsmessage"
)

// dns asks for the addresses of a name, over the protocol of the service.
type dns struct{ name dnsmessage.Name }

func (d dns) talk(_ context.Context, c *conn, _ *Server) error {
	id := uint16(rand.Uint32())
	question, err := d.question(id)
	if err != nil {
		return err
	}
	if !c.datagrams {
		question = append(binary.BigEndian.AppendUint16(nil, uint16(len(question))), question...)
	}
	_, _ = c.Write(question)
	answer, err := readDNS(c)
	if err != nil {
		return err
	}
	return d.evaluate(c, id, answer)
}

func (d dns) question(id uint16) ([]byte, error) {
	m := dnsmessage.Message{
		ID: id, RecursionDesired: true,
		Questions: []dnsmessage.Question{{Name: d.name, Type: dnsmessage.TypeA, Class: dnsmessage.ClassINET}},
	}
	return m.Pack()
}

// readDNS reads an answer: a datagram, or as many bytes as its first two say.
func readDNS(c *conn) ([]byte, error) {
	if c.datagrams {
		b := make([]byte, maxDatagram)
		n, err := c.Read(b)
		return b[:n], err
	}
	var length [2]byte
	if _, err := io.ReadFull(c, length[:]); err != nil {
		return nil, err
	}
	b := make([]byte, binary.BigEndian.Uint16(length[:]))
	_, err := io.ReadFull(c, b)
	return b, err
}

// evaluate examines only the header: a name server may answer with a referral or another name's
// address.
func (d dns) evaluate(c *conn, id uint16, answer []byte) error {
	var p dnsmessage.Parser
	h, err := p.Start(answer)
	if err != nil || !h.Response || h.ID != id {
		return c.notProtocol("DNS")
	}
	switch h.RCode {
	case dnsmessage.RCodeSuccess:
		return nil
	case dnsmessage.RCodeNameError:
		return failed("it does not know the name %s (NXDOMAIN)", d.name)
	case dnsmessage.RCodeServerFailure:
		return failed("SERVFAIL for %s", d.name)
	case dnsmessage.RCodeRefused:
		return failed("REFUSED for %s", d.name)
	}
	return failed("%s for %s", strings.TrimPrefix(h.RCode.String(), "RCode"), d.name)
}
