package route

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pen/state"
)

func TestGroupsFindWhatAListInOrderOfPrecedenceWould(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func(most int) string {
		var b strings.Builder
		for range random.IntN(most + 1) {
			b.WriteByte("aAb/"[random.IntN(4)])
		}
		return b.String()
	}
	for range 100 {
		var routes []pathRoute
		for i := range 1 + random.IntN(150) {
			r := pathRoute{Service: fmt.Sprint(i)}
			r.Path = state.ParsePath([]string{"/" + text(3), "=/" + text(3), "/" + text(2) + "*" + text(2)}[random.IntN(3)])
			r.NoCase = random.IntN(3) == 0
			routes = append(routes, r)
		}
		all := newPaths(routes) // which sorts them
		for range 100 {
			path := []byte("/" + text(5))
			var wider *pathRoute
			if w := &routes[random.IntN(len(routes))]; w.NoCase && w.Matches(path) {
				wider = &pathRoute{Path: w.Path, Strip: len(w.Stripped())}
			}
			got, want := "none", "none"
			if i := slices.IndexFunc(routes, func(r pathRoute) bool {
				return r.Matches(path) || (wider != nil && r.takesFrom(wider, path))
			}); i >= 0 {
				want = routes[i].Service
			}
			if r := all.best(path, wider); r != nil {
				got = r.Service
			}
			if got != want {
				t.Fatalf("%s in %+v: got route %s, want %s", path, routes, got, want)
			}
		}
	}
}

func BenchmarkPaths(b *testing.B) {
	for _, n := range []int{3, 100, 9900} {
		routes := state.Routes{}
		for i := range n {
			routes[fmt.Sprintf("a.test/page%d", i)] = state.Route{To: "b"}
		}
		table, host, path := New(routes), []byte("a.test"), []byte("/page2/index.html")
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				table.Find(host, path)
			}
		})
	}
}
