package txtrecord

import (
	"context"
	"net"
	"testing"

	"github.com/miekg/dns"
)

// resolverThatAnswers gives one code for every question.
func resolverThatAnswers(rcode int) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			conn := &dns.Conn{Conn: server}
			if query, err := conn.ReadMsg(); err == nil {
				conn.WriteMsg(new(dns.Msg).SetRcode(query, rcode))
			}
		}()
		return client, nil
	}}
}

func TestAFailingResolverDoesNotRuleOutAnAlias(t *testing.T) {
	const name = "_acme-challenge.a.test."
	for rcode, fails := range map[int]bool{dns.RcodeServerFailure: true, dns.RcodeNameError: false, dns.RcodeRefused: false} {
		got, err := Finder{Resolver: resolverThatAnswers(rcode)}.Locate(t.Context(), name, true)
		if (err != nil) != fails || !fails && got != name {
			t.Errorf("%s: got %s and %v, want an error: %t", dns.RcodeToString[rcode], got, err, fails)
		}
	}
}
