package acl

import (
	"bytes"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/test/lib/rig"
)

var somewhere = map[netip.Prefix]string{
	netip.MustParsePrefix("10.0.0.0/8"):      "SE",
	netip.MustParsePrefix("10.64.0.0/10"):    "NO",
	netip.MustParsePrefix("10.64.1.2/32"):    "DE",
	netip.MustParsePrefix("192.0.2.0/24"):    "",
	netip.MustParsePrefix("2001:db8::/32"):   "FR",
	netip.MustParsePrefix("2001:db8:1::/48"): "SE",
	netip.MustParsePrefix("2000::/16"):       "NO",
}

// known is a database of somewhere.
func known(t testing.TB) *Countries {
	g, err := parseDatabase(rig.Countries(time.Unix(1e9, 0), somewhere))
	if err != nil {
		t.Fatal(err)
	}
	a := &Countries{log: slog.New(slog.DiscardHandler)}
	a.db.Store(g)
	return a
}

func TestCountriesOfAddresses(t *testing.T) {
	g := known(t)
	for addr, want := range map[string]string{
		"10.0.0.1": "SE", "10.64.0.1": "NO", "10.127.255.255": "NO", "10.128.0.0": "SE", "10.64.1.2": "DE", "10.64.1.3": "NO",
		"11.0.0.0": "", "9.255.255.255": "", "192.0.2.1": "",
		"2001:db8::1": "FR", "2001:db8:1::1": "SE", "2001:db8:2::1": "FR", "2000::1": "NO", "2002::1": "", "::1": "",
	} {
		if got := g.Country(netip.MustParseAddr(addr)).String(); got != want {
			t.Errorf("%s: got %q, want %q", addr, got, want)
		}
	}
	var none *Countries
	if got := none.Country(netip.MustParseAddr("10.0.0.1")); got != 0 {
		t.Errorf("no database: got %v", got)
	}
	if got := (&Countries{}).Country(netip.MustParseAddr("10.0.0.1")); got != 0 {
		t.Errorf("nothing read: got %v", got)
	}
	if allocs := testing.AllocsPerRun(100, func() { g.Country(netip.MustParseAddr("10.64.1.2")) }); allocs > 0 {
		t.Errorf("a look-up allocates %v times", allocs)
	}
}

func write(t testing.TB, name string, raw []byte) {
	t.Helper()
	if err := errors.Join(os.WriteFile(name+".new", raw, 0o644), os.Rename(name+".new", name)); err != nil {
		t.Fatal(err)
	}
}

func TestAFileOfCountriesIsReadAgainWhenItChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "countries.mmdb")
		made := rig.Countries(time.Unix(1e9, 0), somewhere)
		write(t, file, made)
		var log bytes.Buffer
		g, addr := NewCountries(slog.New(slog.NewTextHandler(&log, nil))), netip.MustParseAddr("10.0.0.1")
		if err := errors.Join(g.Prepare(file), g.SetFile(file)); err != nil {
			t.Fatal(err)
		}
		go g.Watch(t.Context())
		is := func(when, want string) {
			t.Helper()
			time.Sleep(checkEvery)
			synctest.Wait()
			if got := g.Country(addr).String(); got != want {
				t.Errorf("%s: got %q, want %q", when, got, want)
			}
		}
		is("as it is", "SE")
		write(t, file, rig.Countries(time.Unix(2e9, 0), map[netip.Prefix]string{netip.MustParsePrefix("10.0.0.0/24"): "DK"}))
		is("another one", "DK")
		if !strings.Contains(log.String(), "GeoIP database reloaded") {
			t.Errorf("the log says nothing of it:\n%s", &log)
		}
		write(t, file, made[:len(made)/2])
		is("half of one", "DK")
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		is("none", "DK")
		if got := strings.Count(log.String(), "GeoIP database not usable"); got != 2 || g.failures.Load() != 2 {
			t.Errorf("%d warnings and %d failures, want 2 and 2:\n%s", got, g.failures.Load(), &log)
		}
		is("still none", "DK")
		if got := g.failures.Load(); got != 2 {
			t.Errorf("a file that has not changed was read again: %d failures", got)
		}
		write(t, file, made)
		is("the first one again", "SE")
		if err := g.SetFile(""); err != nil {
			t.Fatal(err)
		}
		is("no file wanted", "")
	})
}

// A node that learns the name of the file from the state has not prepared it. The last network of this
// database has no country.
func TestADatabaseIsLoadedWithoutBeingPrepared(t *testing.T) {
	file := filepath.Join(t.TempDir(), "countries.mmdb")
	write(t, file, rig.Countries(time.Unix(1e9, 0), map[netip.Prefix]string{
		netip.MustParsePrefix("10.0.0.0/8"):   "SE",
		netip.MustParsePrefix("192.0.2.0/24"): "",
	}))
	g := NewCountries(slog.New(slog.DiscardHandler))
	if err := g.SetFile(file); err != nil {
		t.Fatal(err)
	}
	if got := g.Country(netip.MustParseAddr("10.0.0.1")).String(); got != "SE" {
		t.Errorf("got the country %q, want SE", got)
	}
	if got, want := g.Stats(), (CountryStats{Known: true, Reads: 1}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDatabasesWithoutCountriesAreRefused(t *testing.T) {
	for _, c := range []struct {
		name string
		raw  []byte
		want string
	}{
		{"empty file", nil, "is not a MaxMind database"},
		{"no record", rig.Countries(time.Now(), nil), "has no countries"},
		{"records of something else", rig.Countries(time.Now(), map[netip.Prefix]string{netip.MustParsePrefix("10.0.0.0/8"): ""}), "has no countries"},
		{"names for codes", rig.Countries(time.Now(), map[netip.Prefix]string{netip.MustParsePrefix("10.0.0.0/8"): "Sweden"}), "has no countries"},
	} {
		if _, err := parseDatabase(c.raw); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}

func TestALargeWrongFileIsRefusedUnread(t *testing.T) {
	file := filepath.Join(t.TempDir(), "site.tar")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, 64<<20)); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := CheckCountries(file)
	runtime.ReadMemStats(&after)
	if err == nil || !strings.Contains(err.Error(), "is not a MaxMind database") {
		t.Errorf("got %v, want that it is no database", err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 8<<20 {
		t.Errorf("%d bytes were allocated, want far fewer than the file has", allocated)
	}
}

// FuzzCountries: whatever is in a file, it is refused or it answers.
func FuzzCountries(f *testing.F) {
	made := rig.Countries(time.Unix(1e9, 0), somewhere)
	f.Add(made)
	f.Add(made[:len(made)-1])
	f.Add(bytes.Replace(made, []byte("iso_code"), []byte("iso_kode"), 1))
	f.Fuzz(func(_ *testing.T, raw []byte) {
		g, err := parseDatabase(raw)
		if err != nil {
			return
		}
		a := &Countries{log: slog.New(slog.DiscardHandler)}
		a.db.Store(g)
		for _, addr := range []string{"0.0.0.0", "10.64.1.2", "255.255.255.255", "::", "2001:db8::1", "ffff::"} {
			_ = a.Country(netip.MustParseAddr(addr)).String()
		}
	})
}
