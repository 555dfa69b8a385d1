package dnssearch

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
)

// nameServer answers for names under prod.test as it is told, and has an address for all others.
func nameServer(a, aaaa string) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		if a == "unreachable" {
			return nil, errors.New("network is unreachable")
		}
		client, server := net.Pipe()
		go func() {
			defer func() { _ = server.Close() }()
			var m dnsmessage.Message
			query := make([]byte, 512)
			if n, err := server.Read(query); err != nil || m.Unpack(query[2:n]) != nil {
				return
			}
			q, how := m.Questions[0], "address"
			if strings.HasSuffix(q.Name.String(), ".prod.test.") {
				how = map[dnsmessage.Type]string{dnsmessage.TypeA: a, dnsmessage.TypeAAAA: aaaa}[q.Type]
			}
			m.Response, m.RecursionAvailable, m.Additionals = true, how != "referral", nil
			m.RCode = map[string]dnsmessage.RCode{"no name": 3, "failure": 2, "refusal": 5, "not implemented": 4}[how]
			if how == "address" && q.Type == dnsmessage.TypeA {
				m.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: &dnsmessage.AResource{A: [4]byte{10, 0, 0, 1}}}}
			}
			if b, _ := m.Pack(); how != "silence" {
				_, _ = io.WriteString(server, string(binary.BigEndian.AppendUint16(nil, uint16(len(b))))+string(b))
			}
		}()
		return client, nil
	}}
}

func TestOnlyANegativeAnswerAdvancesTheSearch(t *testing.T) {
	for _, c := range []struct {
		a, aaaa  string
		advances bool
	}{
		{"no name", "no name", true},
		{"no record", "no record", true},
		{"no name", "silence", true},
		{"no record", "failure", false},
		{"failure", "no record", false},
		{"refusal", "refusal", false},
		{"not implemented", "no record", false},
		{"referral", "referral", false},
		{"silence", "silence", false},
		{"unreachable", "unreachable", false},
	} {
		// The search list is the machine's, so these are the steps of package net with one.
		s := New(nameServer(c.a, c.aaaa))
		_, first := s.LookupNetIP(t.Context(), "ip", "db.prod.test.")
		got, err := s.LookupNetIP(t.Context(), "ip", "db.staging.test.")
		if err != nil {
			err = s.Explain(cmp.Or(first, err))
		}
		failed, _ := errors.AsType[*net.DNSError](err)
		if c.advances && len(got) != 1 || !c.advances && (failed == nil || failed.IsNotFound || failed.Name != "db.prod.test.") {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}

func FuzzSearchHears(f *testing.F) {
	f.Add([]byte("\x00\x01\x81\x83\x00\x00\x00\x00\x00\x00\x00\x00"))
	f.Fuzz(func(t *testing.T, response []byte) {
		s, q := &Search{}, dnsmessage.Question{Name: dnsmessage.MustNewName("a."), Type: dnsmessage.TypeA}
		_ = s.ask(q)
		if s.hear(1, q.Type, response); !s.undecided() && response[3]&15 != 0 && response[3]&15 != 3 {
			t.Errorf("%q passes for an answer", response)
		}
	})
}
