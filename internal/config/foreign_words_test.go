package config

import (
	"regexp"
	"strings"
	"testing"
)

func TestWordsOfOtherProgramsLeadToOurs(t *testing.T) {
	for line, want := range map[string][]string{
		"bind *:80":             {`1:1: unknown keyword "bind": write ` + "`listen"},
		"mode http":             {"write `http`"},
		"option httpchk GET /":  {"`health http PATH`"},
		"option dontlognull":    {"pen --import"},
		"gzip on;":              {"write `compress`"},
		"encode zstd gzip":      {"write `compress`"},
		"compression algo gzip": {"write `compress`"},
		"ip_hash;":              {"`balance hash`"},
		"listen 443 ssl;":       {"`ssl_certificate FILE`"},
		"timeout connect 5s":    {"`timeout SECONDS`"},
		"server a 10.0.0.1:80 check inter 2s rise 2": {"1:22: \"check\" for server: add the line `health tcp`", "`health_interval", "`health_rise"},
		"server ssl 10.0.0.1:80 max x send-proxy":    {`max "x"`, "`proxy_out v1`"},
	} {
		r := newParser(InFile)
		r.pos = Pos{File: "conf", Line: 1}
		r.line(line)
		for i, e := range r.errs {
			if i < len(want) && !strings.Contains(e.Error(), want[i]) || e.Hint != "" {
				t.Errorf("%s: got %q, want %q", line, e, want)
			}
		}
		if len(r.errs) != len(want) {
			t.Errorf("%s: got %q, want %q", line, r.errs.Error(), want)
		}
	}
}

func TestPointersNameKeywords(t *testing.T) {
	for foreign, advice := range foreignWords {
		for _, m := range regexp.MustCompile("`(\\w+)[^`]*`").FindAllStringSubmatch(advice, -1) {
			if k := lookup(m[1], InFile); k == nil || k.Contexts&InFile == 0 {
				t.Errorf("%s leads to %s, which no file can have", foreign, m[1])
			}
		}
		if k := lookup(foreign, InFile); k != nil && k.Contexts&InFile != 0 {
			t.Errorf("%s is our own keyword", foreign)
		}
	}
}
