package acme

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rfc8555 "github.com/mholt/acmez/v3/acme"

	"pen/state"
)

var oldSecret, newSecret = bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32)

func apply(t *testing.T, m *state.Machine, ops ...state.Op) {
	t.Helper()
	if r := m.Apply(state.Command{Ops: ops}); r.Err != nil {
		t.Fatal(r.Err)
	}
}

func listen(service string, port uint16) state.Op {
	addr := netip.AddrPortFrom(netip.IPv6Unspecified(), port)
	return state.Set{Service: service, Option: state.OptListen, Value: state.Bind(state.Listen{Text: addr.String(), Addr: addr})}
}

// newSite returns a state with the name a.test. Its orders fail before they reach any network.
func newSite(t *testing.T) *state.Machine {
	m := state.New()
	apply(t, m, state.SetLevel{Level: 4}, listen("", 443), state.Set{Option: state.OptACME, Value: state.Text("a.test")},
		state.Set{Option: state.OptACMEServer, Value: state.Text("https://127.0.0.1:1/dir")},
		state.Set{Option: state.OptACMECAFile, Value: state.Text("absent.pem")})
	return m
}

func newManager(m *state.Machine, secrets ...[]byte) *Manager {
	return New(Config{
		State: m, Secrets: secrets, Log: slog.New(slog.DiscardHandler), Leads: func() bool { return true },
		Stored: func() *state.Files { return nil },
		Commit: func(_ context.Context, o state.Op) error { return m.Apply(state.Command{Ops: []state.Op{o}}).Err },
	})
}

func runFor(t *testing.T, m *Manager, d time.Duration) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	m.Run(ctx)
}

func TestTheBackoffOutlivesLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := newSite(t)
		for range 60 { // a new leader every minute
			runFor(t, newManager(site), time.Minute)
		}
		s := newManager(site).Status(site.View(), "a.test")
		if wait := time.Until(s.Next); s.Failures != 4 || wait != 2*time.Minute+10*time.Second || !strings.Contains(s.Error, "absent.pem") {
			t.Errorf("after an hour: got %+v, next in %v; want 4 failures, next in 2m10s", s, wait)
		}
		apply(t, site, state.Set{Option: state.OptACMECAFile, Value: state.Text("other.pem")})
		runFor(t, newManager(site), time.Second)
		if s := newManager(site).Status(site.View(), "a.test"); s.Failures != 1 || !strings.Contains(s.Error, "other.pem") {
			t.Errorf("after a change of the settings: got %+v, want a first attempt with them", s)
		}
	})
}

func TestAStateThatCanNotBeChangedSlowsAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, commits := newManager(newSite(t)), 0
		m.Commit = func(context.Context, state.Op) error { commits++; return errors.New("disk full") }
		if runFor(t, m, time.Hour); commits != 20 {
			t.Errorf("got %d attempts in an hour, want 20", commits)
		}
	})
}

func TestOnlyTheLeaderWorks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := newSite(t)
		m := newManager(site)
		m.Leads = func() bool { return false }
		if runFor(t, m, time.Minute); len(site.View().Certificates()) > 0 {
			t.Errorf("got %v, want no record", site.View().Certificates())
		}
	})
}

func TestKeysFollowTheClusterKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := newSite(t)
		var first []byte
		for _, step := range []struct {
			leader  [][]byte
			readers [3]bool // standalone, old, new
		}{
			{nil, [3]bool{true, true, true}},
			{[][]byte{oldSecret}, [3]bool{false, true, false}},
			{[][]byte{newSecret, oldSecret}, [3]bool{false, true, true}},
			{[][]byte{newSecret}, [3]bool{false, false, true}},
		} {
			m := newManager(site, step.leader...)
			runFor(t, m, time.Second)
			key := site.View().Certificate(state.ACMEAccount).Key
			got := [3]bool{noSecret.canOpen(key), newKeyring([][]byte{oldSecret}).canOpen(key), newKeyring([][]byte{newSecret}).canOpen(key)}
			plain, _ := m.keys.unseal(key)
			if first == nil {
				first = plain
			}
			if got != step.readers || !bytes.Equal(plain, first) {
				t.Errorf("leader with %x: got readers %v, want %v, and the same key", step.leader, got, step.readers)
			}
		}
	})
}

func TestTheCertificateOfARemovedNameStaysUntilItExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		site := newSite(t)
		apply(t, site, state.PutCertificate{Name: "gone.test", Version: 1, Expires: state.At(time.Now().Add(90 * time.Second))})
		for _, want := range []uint64{1, 0} {
			if runFor(t, newManager(site), time.Minute); site.View().Certificate("gone.test").Version != want {
				t.Errorf("got %+v, want version %d", site.View().Certificate("gone.test"), want)
			}
		}
	})
}

func TestRestore(t *testing.T) {
	with := func(secret []byte, issued state.Time) *state.View {
		site := newSite(t)
		if secret != nil {
			key := newKeyring([][]byte{secret}).seal([]byte("key"))
			apply(t, site, state.PutCertificate{Name: "a.test", Version: 1, Key: key, Issued: issued})
		}
		return site.View()
	}
	for _, c := range []struct {
		name               string
		have, backup       *state.View
		ops, undecryptable int
	}{
		{"into an empty state", with(nil, 0), with(newSecret, 5), 1, 0},
		{"newer", with(newSecret, 4), with(newSecret, 5), 1, 0},
		{"older", with(newSecret, 6), with(newSecret, 5), 0, 0},
		{"older, but the present one is unreadable", with(oldSecret, 6), with(newSecret, 5), 1, 0},
		{"newer, under another key", with(newSecret, 4), with(oldSecret, 5), 0, 1},
	} {
		if ops, n := newManager(nil, newSecret).Restore(c.have, c.backup); len(ops) != c.ops || n != c.undecryptable {
			t.Errorf("%s: got %v and %d undecryptable, want %d operations and %d", c.name, ops, n, c.ops, c.undecryptable)
		}
	}
}

func TestRenewalTime(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, 1+n, 0, 0, 0, 0, time.UTC) }
	leaf := &x509.Certificate{NotBefore: day(0), NotAfter: day(90)}
	suggested := func(n int) *rfc8555.RenewalInfo {
		info := &rfc8555.RenewalInfo{SelectedTime: day(n)}
		info.SuggestedWindow.Start, info.SuggestedWindow.End = day(n-1), day(n+1)
		return info
	}
	for _, c := range []struct {
		name      string
		info      *rfc8555.RenewalInfo
		now, want int
	}{
		{"no information", nil, 0, 60},
		{"a failed request for it", &rfc8555.RenewalInfo{}, 0, 60},
		{"suggested", suggested(50), 0, 50},
		{"suggested after the expiry", suggested(95), 0, 81},
		{"suggested in the past", suggested(-5), 0, 9},
		{"this clock is a year ahead", nil, 365, 374},
	} {
		if got := firstRenewalTime(leaf, c.info, day(c.now)); !got.Equal(day(c.want)) {
			t.Errorf("%s: got %v, want %v", c.name, got, day(c.want))
		}
	}
}

func TestMethods(t *testing.T) {
	for _, c := range []struct {
		plainPort uint16 // 0: there is no such service
		last      string
		want      []string
	}{
		{0, http01, []string{tlsALPN01}},
		{80, "", []string{http01, tlsALPN01}},
		{80, tlsALPN01, []string{tlsALPN01, http01}},
		{8080, "", []string{tlsALPN01, http01}},
		{8080, http01, []string{http01, tlsALPN01}},
	} {
		site := newSite(t)
		if c.plainPort != 0 {
			apply(t, site, state.AddService{Service: "plain"}, listen("plain", c.plainPort), state.Set{Service: "plain", Option: state.OptHTTP, Value: state.Bool(true)})
		}
		if got := methods(site.View(), state.Certificate{Name: "a.test", Method: c.last}); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}

func TestPort80MayBeAFurtherPort(t *testing.T) {
	site := newSite(t)
	apply(t, site, state.AddService{Service: "plain"}, listen("plain", 8080), state.Set{Service: "plain", Option: state.OptHTTP, Value: state.Bool(true)},
		state.Set{Service: "plain", Option: state.OptFurtherPorts, Value: state.Text("80")})
	if got := methods(site.View(), state.Certificate{Name: "a.test"}); got[0] != http01 {
		t.Errorf("got %v, want %s first", got, http01)
	}
}

// FuzzStoredAndDownloaded feeds the same bytes to all that reads a backup's or a CA's.
func FuzzStoredAndDownloaded(f *testing.F) {
	k := newKeyring([][]byte{newSecret})
	valid, err := k.generate()
	if err != nil {
		f.Fatal(err)
	}
	key, _ := k.open(valid)
	f.Add(valid)
	f.Add([]byte("null"))
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nMAA=\n-----END CERTIFICATE-----\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if again := k.reseal(b); k.canOpen(again) != k.canOpen(b) || k.isStale(again) {
			t.Errorf("resealing %q gives %q", b, again)
		}
		if _, _, err := checkChain(b, "a.test", key); err == nil {
			t.Errorf("%q passes for a certificate of a key that has none", b)
		}
	})
}
