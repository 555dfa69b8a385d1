package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestLinesWithoutNumbers(t *testing.T) {
	for short, long := range map[string]string{
		"server a 10.0.0.1:80 weight 2 backup":     "server 0 address 10.0.0.1 port 80 weight 2 name a backup",
		"server a [::1]:80\nserver b /run/b":       "server 0 address ::1 port 80 name a\nserver 1 address /run/b name b",
		"server a 10.0.0.1\nlisten 81":             "server 0 address 10.0.0.1 port 81 name a\nlisten 81",
		"server a www1:80\nserver 0 www6:80":       "server 1 address www1 port 80 name a\nserver 0 address www6 port 80",
		"service s server a address www1 port 80":  "service s server 0 address www1 port 80 name a",
		"server a www1:80\nserver a max 3":         "server 0 address www1 port 80 name a max 3",
		"server a www1:80\ndiscover d slots 0-4":   "server 5 address www1 port 80 name a\ndiscover d slots 0-4",
		"discover d:80 max 3\nserver 7 [::1]:8080": "discover d port 80 slots 8-107 max 3\nserver 7 address ::1 port 8080",
	} {
		if d := Differences(plan(t, read(t, long)).View, plan(t, read(t, short)).View); len(d) > 0 {
			t.Errorf("%q: %v", short, d)
		}
	}
}

func TestMistakesInLinesWithoutNumbers(t *testing.T) {
	for text, want := range map[string]string{
		"server a www1:80\nserver a www6:80":        "defined twice",
		"server a weight 2":                         "no server a",
		"server a 2001:db8::1":                      "needs brackets",
		"server a www1:80:5":                        "expected HOST:PORT",
		"server a www1:99999":                       `port "99999"`,
		"server a www1:80 port 81":                  "port given twice",
		"server all www1:80":                        "reserved",
		"discover d:0":                              `port "0"`,
		"discover d slots 0-4095\nserver a www1:80": "in use",
		"sticky cookie":                             "the name of the cookie",
		"balance prio machine":                      "only for balance hash",
	} {
		statements, err := ParseReader("pen.conf", strings.NewReader(text))
		if err == nil {
			_, err = planner().Plan(t.Context(), statements)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestOnlyTheFirstSurplusServerIsPlanned(t *testing.T) {
	for _, format := range []string{"server s%d 10.0.0.1:80\n", "discover s%d.test:80\n"} {
		var text strings.Builder
		text.WriteString("discover all.test:80 slots 0-4095\n")
		for i := range 5 {
			fmt.Fprintf(&text, format, i)
		}
		_, err := Planner{}.Plan(t.Context(), read(t, text.String()))
		if errs, _ := errors.AsType[Errors](err); len(errs) != 1 || errs[0].Line != 2 {
			t.Errorf("got %v, want one error, in line 2", err)
		}
	}
}
