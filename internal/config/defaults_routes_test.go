package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestDefaultRoutesAreForListenersWithHTTP(t *testing.T) {
	const text = `listen 8000
http
defaults
route */a shop
route */b shop
service plain
listen 8001
http
service own
route */a plain
no route */b
http
listen 8002
service mail
listen 8003
service undone
listen 8004
http
no http
service shop
http
`
	first := planned(t, text)
	for _, p := range []*Plan{first, planned(t, writtenPlan(t, first))} {
		for name, want := range map[string][]string{
			"plain": {"route */a shop", "route */b shop"}, "own": {"route */a plain"}, "default": nil, "mail": nil, "undone": nil, "shop": nil,
		} {
			equal(t, name, routeLines(p.View.Service(name)), want)
		}
	}
}

func TestCheckOfDefaultRoutes(t *testing.T) {
	const web = "service web\nlisten 8080\n"
	for text, want := range map[string]string{
		web + "http\nservice other\nlisten 8081\nhttp\n":       "",
		web + "server 0 address 10.0.0.2 port 80\n":            "2 error: defaults: route */a has no effect: no service that follows has listen and http",
		web + "http\nredirect https\n":                         "6 error: service web: route */a of defaults bypasses the redirect to HTTPS",
		web + "http\nredirect to https://a.test$path\n":        "6 error: service web: route */a of defaults bypasses the redirect",
		web + "http\nroute * up\nservice up\nredirect https\n": "6 error: service web: route */a of defaults bypasses the redirect",
		web + "http\nredirect to http://a.test$path\n":         "",
		web + "http\nredirect https\nroute */a shop\n":         "",
	} {
		statements := read(t, "defaults\nroute */a shop\n"+text+shopService)
		got := ""
		for _, f := range (Checker{}).Examine(plan(t, statements), statements) {
			got += fmt.Sprintf("%d %s: %s\n", f.Line, f.Severity, f.What)
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
