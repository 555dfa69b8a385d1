package importer

import (
	"fmt"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestLimitsAreKeptOrReported(t *testing.T) {
	const second = "listen v; bind :81; server a 10.0.0.1:80; "
	for _, c := range []translation{
		{"server behind two ports", "bind :81; server b 10.0.0.2:80 maxconn 2", []string{"warning: maxconn of servers"}},
		{"frontend with two ports", "bind :81; maxconn 20", []string{"warning: maxconn"}},
		{"process with one service", "maxconn 500; global; maxconn 300", []string{"conn_max 300\n", "!conn_max 500", "!warning"}},
		{"process with two", second + "global; maxconn 300", []string{"warning: maxconn"}},
		{"process with room", "maxconn 100; " + second + "maxconn 200; global; maxconn 300", []string{"!warning"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode tcp; listen w; bind :80; server a 10.0.0.1:80; ", "")
	}
}

// What does not fit into pen is one warning that names the bound, and pen takes the rest.
func TestBoundsOfPen(t *testing.T) {
	repeat := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, format, 1000+i)
		}
		return b.String()
	}
	const (
		front   = "backend a\nserver s 10.0.0.1:80\nbackend b\nserver s 10.0.0.2:80\nfrontend f\nbind :80\ndefault_backend a\n"
		byName  = "use_backend b if { hdr(host) -i h%d.example.com }\n"
		byPath  = "use_backend a if { path_beg /p%d/ }\n"
		section = "listen l%[1]d\nbind :%[1]d\nserver s 10.0.0.1:80\n"
	)
	for _, c := range []struct {
		name, text, keyword string
		lines               int
		warning             string
	}{
		{"many names", front + repeat(1000, byName), "route", 1001, ""},
		{"names times paths", front + repeat(100, byPath) + repeat(100, byName), "route", state.MaxRoutes, "at most 10000 routes"},
		{"all services", repeat(state.MaxServices, section), "listen", state.MaxServices, ""},
		{"too many services", repeat(state.MaxServices+5, section), "listen", state.MaxServices, "256 services"},
		{"too many servers", "listen l\nbind :80\n" + repeat(5000, "server s%[1]d 10.0.0.1:%[1]d\n"), "server", state.MaxServers, "at most 4096 servers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			file, notes, complete := translated(t, parseSource(t, "haproxy.cfg", "defaults\nmode http\n"+c.text))
			if got := strings.Count(file, "\n"+c.keyword+" "); got != c.lines {
				t.Errorf("got %d lines of %s, want %d", got, c.keyword, c.lines)
			}
			if complete != (c.warning == "") || strings.Count(notes, "warning") > 1 || !strings.Contains(notes, c.warning) {
				t.Errorf("want one warning at most, with %q:\n%.1000s", c.warning, notes)
			}
			statements, err := config.ParseReader("pen.conf", strings.NewReader(unresolved.ReplaceAllString(file, "")))
			if err == nil {
				_, err = config.Planner{}.Plan(t.Context(), statements)
			}
			if err != nil {
				t.Errorf("pen does not take it: %.1000v", err)
			}
		})
	}
}
