package config

import (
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
