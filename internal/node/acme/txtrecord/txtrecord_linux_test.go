package txtrecord

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pen/internal/base/wait"
	"pen/test/lib/rig"
)

const (
	record = "_acme-challenge.a.test."

	zoneA = `@ NS down.test.
@ NS ns1.test.
@ NS ns2.test.
_acme-challenge TXT foreign
_acme-challenge.chain CNAME Link
link CNAME end.b.test.
_acme-challenge.loop CNAME _acme-challenge.loop
_acme-challenge.own NS ns3.test.
*.wild CNAME cdn.b.test.
www CNAME @`
)

// servers are name servers by name. They share a key, but no changes.
type servers struct {
	Finder
	key   Key
	binds map[string]*rig.BIND
}

// newServers starts ns1 and ns2 for a.test and b.test, and ns3 for a zone below. Questions to the
// machine's resolver go to ns1.
func newServers(t *testing.T) *servers {
	key, addresses := rig.NewTSIGKey(t), map[string]string{}
	s := &servers{key: parsed(t, key), binds: map[string]*rig.BIND{}}
	upper := map[string]string{"a.test": zoneA, "b.test": "@ NS ns1.test."}
	for name, zones := range map[string]map[string]string{"ns1": upper, "ns2": upper, "ns3": {"_acme-challenge.own.a.test": "@ NS ns3.test."}} {
		addr := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(rig.NewPort(t)-10000)) // the reservation itself takes the UDP port
		s.binds[name] = rig.NewBIND(t, rig.BINDConfig{Addr: addr, Zones: zones, Key: key, Policy: "update-policy { grant pen subdomain a.test. TXT; };"})
		addresses[name+".test.:53"] = addr.String()
	}
	s.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if addresses[address] == "" {
			return nil, errors.New("unreachable")
		}
		return new(net.Dialer).DialContext(ctx, network, addresses[address])
	}
	s.Resolver = &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return s.Dial(ctx, network, "ns1.test.:53")
	}}
	return s
}

func (s *servers) updater(name string) Updater { return Updater{name + ".test.:53", s.key, s.Dial} }

func parsed(t *testing.T, text string) Key {
	key, err := ParseKey(text)
	wantError(t, err, "")
	return key
}

// wantError checks that err has a text, or for the empty one that it is nil.
func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func TestWithBIND(t *testing.T) {
	s, ctx := newServers(t), t.Context()
	t.Run("other values stay", func(t *testing.T) {
		u := s.updater("ns1")
		wantError(t, errors.Join(u.Add(ctx, record, "a"), u.Add(ctx, record, "b"), u.Add(ctx, record, "a"), u.Remove(ctx, record, "a"), u.Remove(ctx, record, "a")), "")
		if got, want := s.binds["ns1"].TXT(t, record), []string{"b", "foreign"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
	t.Run("refusals", func(t *testing.T) {
		u := s.updater("ns1")
		wantError(t, u.Add(ctx, "end.b.test.", "v"), "update end.b.test. at ns1.test.:53: the server answers REFUSED")
		wantError(t, u.Add(ctx, "c.test.", "v"), "for the zone of c.test.: the server answers REFUSED")
		u.Key = parsed(t, bindKey)
		wantError(t, u.Add(ctx, record, "v"), "does not accept the key pen. (BADSIG)")
		u.Key.name = "other."
		wantError(t, u.Add(ctx, record, "v"), "does not accept the key other. (BADKEY)")
	})
	t.Run("aliases", func(t *testing.T) {
		for _, resolverOnly := range []bool{false, true} {
			for _, host := range []string{"", "absent.", "www.", "wild.", "x.wild.", "own.", "chain."} {
				name := "_acme-challenge." + host + "a.test."
				want := name
				if host == "chain." {
					want = "end.b.test."
				}
				if got, err := s.Locate(ctx, name, resolverOnly); got != want || err != nil {
					t.Errorf("%s, resolver only %t: got %s and %v, want %s", name, resolverOnly, got, err, want)
				}
			}
		}
		_, err := s.Locate(ctx, "_acme-challenge.loop.a.test.", false)
		wantError(t, err, "loop or chain")
	})
	t.Run("every server that answers needs the value", func(t *testing.T) {
		wantError(t, s.updater("ns1").Add(ctx, record, "new"), "")
		wantError(t, s.check(ctx, record, "new"), "ns2.test. still lacks")
		wantError(t, s.updater("ns2").Add(ctx, record, "new"), "")
		wantError(t, s.Await(ctx, record, "new"), "")
		if got, err := s.TTL(ctx, record); got == 0 || err != nil {
			t.Errorf("got the TTL %v and %v, want that of the record", got, err)
		}
		blocked := Finder{s.Resolver, func(context.Context, string, string) (net.Conn, error) { return nil, os.ErrPermission }}
		wantError(t, blocked.check(ctx, record, "new"), "no name server of "+record+" answers")
	})
	t.Run("the wait ends with its context", func(t *testing.T) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		rounds := 0
		counting := Finder{s.Resolver, func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == "ns1.test.:53" && network == "udp" {
				if rounds++; rounds == 2 {
					cancel()
				}
			}
			return s.Dial(ctx, network, address)
		}}
		wantError(t, counting.Await(ctx, record, "never"), "still lacks")
	})
	t.Run("the record is a zone of its own", func(t *testing.T) {
		const own = "_acme-challenge.own.a.test."
		wantError(t, s.check(ctx, own, "v"), "ns3.test. still lacks")
		wantError(t, s.updater("ns3").Add(ctx, own, "v"), "")
		wantError(t, s.check(ctx, own, "v"), "")
	})
}

func TestHook(t *testing.T) {
	h := Hook{filepath.Join(t.TempDir(), "hook"), wait.NewMutex()}
	wantError(t, rig.WriteProgram(h.File, []byte("#!/bin/sh\necho \"$# $*\"; [ \"$3\" = good ]\n")), "")
	wantError(t, h.Add(t.Context(), record, "good"), "")
	wantError(t, h.Add(t.Context(), record, "-v_1"), "exit status 1: 3 present "+record+" -v_1")
	wantError(t, h.Remove(t.Context(), record, "v"), "3 cleanup "+record+" v")
	for _, name := range []string{"-a.test.", "$a.test.", `a\;b.test.`, "a b.test."} {
		wantError(t, h.Add(t.Context(), name, "good"), "not passed to a program")
	}
}
