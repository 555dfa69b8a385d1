package requestkey

import (
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"pen/state"
	"pen/test/tier"
)

var (
	room   = state.KeySource{Name: "room"}
	tenant = state.KeySource{InHeader: true, Name: "X-Tenant"}
)

func head(target, fields string) []byte {
	return []byte("GET " + target + " HTTP/1.1\r\nHost: a\r\n" + fields + "\r\n")
}

// keyOf returns what Of must return for a decoded value.
func keyOf(value string) netip.Addr {
	if value == "" {
		return netip.Addr{}
	}
	return state.KeyClient([]byte(value))
}

func TestKeyInAQuery(t *testing.T) {
	long := strings.Repeat("x", 1000)
	for target, want := range map[string]string{
		"/?room=a": "a", "/ws?x=1&room=a&y=2": "a", "http://h/?room=a": "a", "/?room=a#b": "a", "/?room=a&room=b": "a", "/?r%6Fom=a": "a",
		"/?room=a%20b": "a b", "/?room=a+b": "a b", "/?room=a%2Bb": "a+b", "/?room=%c3%A4": "ä", "/?room=a=b?c;d": "a=b?c;d",
		"/?room=5%": "5%", "/?room=%4": "%4", "/?room=%zz%41": "%zzA", "/?room=%2541": "%41", "/?" + long + "=1&room=" + long: long,
		"/": "", "/room=a": "", "/?room": "", "/?room=&room=a": "", "/?Room=a": "", "/?bedroom=a": "", "/?rooms=a": "", "/#?room=a": "", "/?a=1;room=a": "",
	} {
		if got := Of(room, head(target, "Referer: /?room=other\r\n")); got != keyOf(want) {
			t.Errorf("%.40s: got %v, want the key of %.40q", target, got, want)
		}
	}
}

func TestKeyInAHeader(t *testing.T) {
	for fields, want := range map[string]string{
		"X-Tenant: a\r\n": "a", "x-tenant:\ta b \r\n": "a b", "X-Tenant: A+%20\r\n": "A+%20", "X-Tenant: a\r\nX-Tenant: b\r\n": "a",
		"": "", "X-Tenant:\r\n": "", "X-Tenants: a\r\n": "",
	} {
		if got := Of(tenant, head("/?X-Tenant=other", fields)); got != keyOf(want) {
			t.Errorf("%q: got %v, want the key of %q", fields, got, want)
		}
	}
}

func TestFindingAKeyAllocatesNothing(t *testing.T) {
	request := head("/ws?user=ann&room=a%20b", "X-Tenant: a\r\n")
	if n := tier.AllocsPerRun(t, 100, func() { Of(room, request); Of(tenant, request) }); n != 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

// FuzzQuery compares with net/url, where that accepts the query.
func FuzzQuery(f *testing.F) {
	for _, query := range []string{"room=a", "a&&room=%41+b&room=c", "r%6fom==", "room=%4", "%"} {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		got := Of(room, head("/?"+query, ""))
		if values, err := url.ParseQuery(query); err == nil && !strings.ContainsAny(query, " #") && got != keyOf(values.Get("room")) {
			t.Errorf("%q: got %v, want the key of %q", query, got, values.Get("room"))
		}
	})
}
