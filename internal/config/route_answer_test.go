package config

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

func TestAnswersInRoutesAreReadAndWritten(t *testing.T) {
	lines := []string{
		"route */a nocase respond 404",
		"route */healthz respond 200 all  is\\nwell, strip nocase",
		"route a.test redirect to https://www.a.test$path 301",
		"route b.test redirect",
		"route b.test/b redirect strip /to",
		"route c.test respond",
		"route c.test/c respond nocase",
		"route d.test nocase",
	}
	first := planned(t, "listen 80\nhttp\n"+strings.Join(lines, "\n")+
		"\nservice redirect\nrespond 200\nservice respond\nrespond 200\nservice nocase\nrespond 200\n")
	site := first.View.Services[0]
	equal(t, "routes", routeLines(site), lines)
	equal(t, "written and read", planned(t, writtenPlan(t, first)).View.Services[0].Routes, site.Routes)
	for pattern, r := range site.Routes {
		need := state.RequiredLevel([]state.Op{state.SetRoute{Pattern: pattern, To: r.To, Answer: r.Answer}})
		isAnswer := pattern[0] == '*' || pattern == "a.test"
		equal(t, pattern+" is an answer", r.Answer != "", isAnswer)
		equal(t, pattern+" needs the new level", need == state.RouteAnswerLevel, isAnswer)
	}
}

func TestMistypedAnswersInRoutes(t *testing.T) {
	for line, want := range map[string]string{
		"route a.test redirect https":               "a route takes only `redirect to URL`",
		"route a.test redirect https://b.test/ 301": "write to URL",
		"route a.test redirect to":                  "write to URL",
		"route a.test redirect to /$path":           "begins with a slash",
		"route a.test redirect to /a 200":           "is not 301",
		"route a.test respond ok":                   "not a status",
		"route a.test respond 204 ok":               "has no body",
		"route a.test respond 200 \\q":              "respond: ",
		"route a.test nocase respond 200":           "it has no path",
		"route @nontls respond 200":                 "no request",
		"route */" + strings.Repeat("a", 250) + " respond 200 " + strings.Repeat("a", 3790): "4000 bytes together",
	} {
		if _, err := ParseReader("pen.conf", strings.NewReader(line)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.60s: got %.200v, want %q", line, err, want)
		}
	}
}

func TestCheckOfAnswersInRoutes(t *testing.T) {
	const own = "server a 10.0.0.1:80\n"
	for _, c := range [][2]string{
		{"http\nroute a.test respond 200\n", ""},
		{"http\nroute a.test respond 200\n" + own, ""},
		{"http\nroute * respond 404\nroute a.test shop\n" + shopService, ""},
		{"route a.test respond 200\n", "error: route a.test: an answer needs http"},
		{"http\nroute a.test respond 200 \"a b\"\n", "warning: route a.test: the quotes are sent"},
		{"http\nroute a.test respond 200 a #b\n", `warning: route: "#b" begins a comment`},
		{"http\nroute a.test respond 403 unless client office\n", "error: route a.test takes no condition"},
		{"http\nroute * respond 200\nhealth tcp\n" + own, "route * answers all clients"},
		{"http\nroute a.test respond 403\nroute a.test shop\n" + shopService, "error: route a.test is set twice"},
		{"http\nroute */admin respond 403 secret\nroute a.test shop\n" + shopService, "error: route a.test lets requests bypass route */admin respond 403: add `route a.test/admin respond 403`"},
		{"http\nroute */admin nocase respond 403\nroute a.test shop\n" + shopService, "add `route a.test/admin nocase respond 403`"},
		{"http\nroute */admin respond 403\nroute a.test/admin respond 404\nroute a.test shop\n" + shopService, ""},
		{"http\nroute */admin respond 403\nroute a.test redirect to https://b.test$path\n" + own, ""},
		{"http\nroute */ping respond 200\nroute a.test shop\n" + shopService, ""},
		{"http\nroute * shop\n" + shopService + "listen 81\nhttp\nroute */admin respond 403 secret\n", "error: route * skips route */admin of service shop, since a client takes only one: add `route */admin respond 403 (hidden)`"},
		{"http\nroute * shop\nroute */admin respond 403\n" + shopService + "listen 81\nhttp\nroute */admin respond 403\n", ""},
	} {
		statements := read(t, "listen 8080\n"+c[0])
		got := ""
		for _, f := range (Checker{}).Examine(plan(t, statements), statements) {
			got += fmt.Sprintf("%s: %s\n", f.Severity, f.What)
		}
		if !strings.Contains(got, c[1]) || (c[1] == "") != (got == "") {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
}

func TestPublicWordsOfRoutes(t *testing.T) {
	for line, want := range map[string]string{
		"route */a shop nocase strip /b":                "route */a shop nocase strip /b",
		"route */a respond strip /b":                    "route */a respond strip /b",
		"route */a respond 200 S S":                     "route */a respond 200 (hidden)",
		"route */a nocase respond 200 S":                "route */a nocase respond 200 (hidden)",
		"route */a respnd 200 S":                        "route */a respnd (hidden)",
		"route a.test redirect to https://b.test/?S":    "route a.test redirect to https://b.test/?(hidden)",
		"route a.test redirect to https://S@b.test 301": "route a.test redirect to https://(hidden) 301",
	} {
		equal(t, line, Public(line), want)
	}
}
