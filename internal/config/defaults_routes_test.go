package config

import (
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
