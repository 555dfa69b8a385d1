package policy_test

import (
	"strings"
	"testing"

	"pen/proxy/internal/policy"
)

func TestRoutingFollowsASample(t *testing.T) {
	const (
		ends    = "ssl_certificate /a.pem; "
		app     = "; service app; " + server
		byName  = "route a.test app" + app
		passing = ends + "route a.test app passthrough"
	)
	plain := policy.Sample{Name: "a.test", Path: "/"}
	secure := policy.Sample{Name: "a.test", Path: "/", TLS: true}
	other := policy.Sample{Name: "b.test", Path: "/", TLS: true}
	proxied := policy.Sample{Name: "a.test", Path: "/", ProxiedHTTPS: true}
	type outcome struct {
		fate            policy.Fate
		service         string
		status          int
		routed, endsTLS bool
	}
	own, routed := outcome{fate: policy.Forwarded, service: "front"}, outcome{fate: policy.Forwarded, service: "app", routed: true}
	unmatched := outcome{fate: policy.Unmatched, service: "front"}
	opened := func(o outcome) outcome {
		o.endsTLS = true
		return o
	}
	answer := func(fate policy.Fate, status int) outcome {
		return outcome{fate: fate, service: "front", status: status}
	}
	for _, c := range []struct {
		lines  string
		sample policy.Sample
		want   outcome
	}{
		{server, plain, own},
		{"protocol udp; " + server, secure, own},
		{"dummy", plain, answer(policy.Answered, 0)},
		{byName, secure, routed},
		{byName, other, unmatched},
		{byName, plain, unmatched},
		{"route @nontls app" + app, plain, routed},

		{ends + server, plain, answer(policy.NeedsTLS, 0)},
		{ends + byName, secure, opened(routed)},
		{ends + "route @nontls app" + app, plain, routed},
		{passing + app, secure, routed},
		{server + "; " + passing + app, other, opened(own)},
		{"http; maintenance; " + passing + app, secure, answer(policy.InMaintenance, 0)},

		{"http; " + server, plain, own},
		{"http; " + server, policy.Sample{Name: "::1", Path: "/"}, own},
		{"http; " + server, secure, answer(policy.LacksTLS, 0)},
		{"http; " + byName, plain, routed},
		{"http; " + ends + byName, secure, opened(routed)},
		{"http; " + ends + byName, other, opened(answer(policy.Unmatched, 404))},
		{"http; maintenance; " + server, plain, answer(policy.InMaintenance, 503)},
		{"http; respond 200", plain, answer(policy.Answered, 200)},
		{"http; respond 400", plain, answer(policy.Refused, 400)},
		{"http; route a.test respond 410", plain, outcome{fate: policy.Refused, service: "front", status: 410, routed: true}},
		{"http; redirect https; " + server, plain, answer(policy.SentToHTTPS, 301)},
		{"http; redirect https; " + server, proxied, answer(policy.SentToHTTPS, 301)},
		{"http; redirect https; client_from X-Forwarded-For cdn; " + server, plain, answer(policy.SentToHTTPS, 301)},
		{"http; redirect https; client_from X-Forwarded-For cdn; " + server, proxied, own},
		{"http; divert method PUT app; " + server + app, policy.Sample{Name: "a.test", Path: "/", Method: "PUT"}, outcome{fate: policy.Forwarded, service: "app"}},
		{"http; divert header A 1 app; " + server + app, policy.Sample{Name: "a.test", Path: "/", Field: "A: 1"}, outcome{fate: policy.Forwarded, service: "app"}},
	} {
		view := emptySite(t).plan(strings.TrimSuffix(preamble, "http\n")+strings.ReplaceAll(c.lines, "; ", "\n"), nil)
		o := policy.NewRouting(view).Follow(view.Service("front"), c.sample)
		if got := (outcome{o.Fate, o.Service.Name, o.Status, o.Routed, o.EndsTLS}); got != c.want {
			t.Errorf("%s, %+v: got %+v, want %+v", c.lines, c.sample, got, c.want)
		}
	}
}
