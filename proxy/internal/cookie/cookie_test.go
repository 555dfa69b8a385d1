package cookie

import (
	"net/netip"
	"strings"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

// shop has a server for each name, and a gap for "-".
func shop(names ...string) *state.Service {
	sv := &state.Service{Name: "shop", Servers: make([]state.Server, len(names))}
	sv.HTTP.Cookie = "route"
	for i, name := range names {
		if name != "-" {
			sv.Servers[i] = state.Server{Name: name, Port: 80, IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}
		}
	}
	return sv
}

func pair(t *Table, server int) string {
	text, _, _ := strings.Cut(t.Field(server, false), ";")
	return text
}

func head(fields string) []byte { return []byte("GET / HTTP/1.1\r\n" + fields + "\r\n\r\n") }

// Browsers keep their cookies across an upgrade, and nodes of two versions must agree.
func TestValuesStay(t *testing.T) {
	table := New(shop("", "web2"), nil)
	for got, want := range map[string]string{
		table.Field(0, false):              "route=af2976102821257b; Path=/; HttpOnly; SameSite=Lax",
		table.Field(1, true):               "route=a23be4d85ccac1d9; Path=/; HttpOnly; SameSite=Lax; Secure",
		table.Field(state.Emergency, true): "",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestServerOfARequest(t *testing.T) {
	before, other := New(shop("", "", "web3", ""), nil), shop("")
	other.Name = "blog"
	now := New(shop("web1", "-", "", "", "web3"), nil)
	for fields, want := range map[string]int{
		"Cookie: " + pair(before, 3):                         3,
		"cookie:a=b;" + pair(before, 3) + " ; c":             3,
		"Cookie: route=x\r\nCookie: route=; " + pair(now, 2): 2,
		"Cookie: " + pair(before, 0):                         0, // it has got a name
		"Cookie: " + pair(before, 2):                         4, // its name has another number
		"Cookie: " + pair(before, 1):                         state.None,
		"Cookie: " + pair(New(other, nil), 0):                state.None,
		"Cookie: x" + pair(now, 2):                           state.None,
		"Cookie: " + pair(now, 2) + "0":                      state.None,
		"Cookie2: " + pair(now, 2):                           state.None,
		"Cookie: route=2":                                    state.None,
	} {
		request, got := head(fields), 0
		if n := tier.AllocsPerRun(t, 1, func() { got = now.Server(request) }); got != want || n != 0 {
			t.Errorf("%q: server %d with %v allocations, want %d with none", fields, got, n, want)
		}
	}
}

func TestAttributes(t *testing.T) {
	for a, want := range map[state.CookieAttributes]string{
		{SameSite: "None"}: "; Path=/; HttpOnly; SameSite=None; Secure",
		{SameSite: state.SameSiteUnset, Secure: true}: "; Path=/; HttpOnly; Secure",
		{Domain: "a.test", Path: "/a", MaxAge: 60}:    "; Path=/a; Domain=a.test; Max-Age=60; HttpOnly; SameSite=Lax",
	} {
		sv := shop("")
		sv.HTTP.CookieAttributes = a
		if got := New(sv, nil).Field(0, false); got != "route=af2976102821257b"+want {
			t.Errorf("%v: got %q, want the same value and %q", a, got, want)
		}
	}
}

func FuzzServer(f *testing.F) {
	table := New(shop("a", "b"), nil)
	f.Add("Cookie: a=b; " + pair(table, 1))
	f.Fuzz(func(t *testing.T, fields string) {
		if i := table.Server(head(fields)); i != state.None && !strings.Contains(fields, pair(table, i)) && !strings.Contains(fields, pair(New(shop("", ""), nil), i)) {
			t.Errorf("%q names server %d", fields, i)
		}
	})
}

func TestOnlyASharedCookieOfTheFollowedServiceIsValid(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(followed *state.Service)
		shared bool
	}{
		"same scope":   {func(s *state.Service) { s.HTTP.CookieAttributes.Path = "/" }, true},
		"one way":      {func(s *state.Service) { s.Follow = "" }, false},
		"other path":   {func(s *state.Service) { s.HTTP.CookieAttributes.Path = "/a" }, false},
		"other domain": {func(s *state.Service) { s.HTTP.CookieAttributes.Domain = "a.test" }, false},
	} {
		followed, login := shop("web1", "web2", "", "web4"), shop("web2", "web1", "")
		login.Name, login.Follow, followed.Follow = "login", "shop", "login"
		tt.change(followed)
		for server, want := range []int{1, 0, state.None, state.None} {
			if !tt.shared {
				want = state.None
			}
			if got := New(login, followed).Server(head("Cookie: " + pair(New(followed, login), server))); got != want {
				t.Errorf("%s, the cookie of server %d: got %d, want %d", name, server, got, want)
			}
		}
	}
}
