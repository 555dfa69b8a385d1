package outage_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/node/outage"
	"pen/state"
)

const siteIsDead = "site: service site would have no working server: dead"

type change struct{ name, before, after, want string }

func judge(t *testing.T, changes []change) {
	dir := certificateDir(t)
	for _, c := range changes {
		t.Run(c.name, func(t *testing.T) {
			got, _ := find(t, outage.Change{Before: viewOf(t, dir, c.before), After: viewOf(t, dir, c.after)})
			if got != c.want {
				t.Errorf("got\n%s\nwant\n%s", got, c.want)
			}
		})
	}
}

func TestServers(t *testing.T) {
	const blue = "service front;listen 8080;http;route * blue;service blue;server b 10.0.0.1:80;service green;server g 10.0.0.2:80"
	const auth = plain + ";auth forward login /verify;service login;server l 10.0.0.3:80"
	const divert = plain + ";divert header X-Canary 1 canary;service canary;server c 10.0.0.3:80"
	const reads = plain + ";divert method GET HEAD cache;service cache;server c 10.0.0.3:80"
	const behindProxy = "acl cdn permit 192.0.2.0/24;" + plain + ";redirect https;client_from X-Forwarded-For cdn"
	judge(t, []change{
		{"wrong check", plain, edit(plain, "/health", "/helth"), siteIsDead},
		{"wrong ports", plain, edit(plain, ":80", ":81"), siteIsDead},
		{"one wrong port", plain, edit(plain, "1:80", "1:81"), ""},
		{"all move", plain, edit(plain, "10.0.0.", "10.0.1."), ""},
		{"all in maint", plain, edit(plain, ":80", ":80 state maint"), siteIsDead},
		{"no weights", plain, plain + ";weight", siteIsDead},
		{"the backup stays", plain + ";server b 10.0.0.3:80 backup", edit(plain, servers, "server b 10.0.0.3:80 backup"), ""},
		{"the dead one stays", edit(plain, "2:80", "2:81"), edit(plain, servers, "server web2 10.0.0.2:81"), siteIsDead},
		{"only the emergency server stays", plain, edit(plain, servers, "emergency 10.0.0.3:80"), siteIsDead},
		{"from dead to dead", edit(plain, ":80", ":81"), edit(plain, ":80", ":82"), ""},
		{"a dead site is removed", edit(plain, ":80", ":81"), "", "unsure site: port 8080 would close"},
		{"repair", edit(plain, "/health", "/helth"), plain, ""},
		{"rename", plain, edit(plain, "service site", "service www"), ""},
		{"rename with a mistake", edit(plain, "service site", "service www"), edit(plain, "/health", "/helth"), siteIsDead},
		{"split with a mistake", plain, edit(split, "/health", "/helth"), siteIsDead},
		{"switch", blue, edit(blue, "* blue", "* green"), ""},
		{"switch to dead servers", blue, edit(blue, "* blue", "* green", "2:80", "2:81"), "green: service green would have no working server: dead"},
		{"a spare service breaks", blue, edit(blue, "2:80", "2:81"), ""},
		{"a new route to dead servers", split, edit(split, "site;service", "site;route new.test new;service new;server n 10.0.0.9:81;service"), ""},
		{"respond is removed", edit(plain, ":80", ":81") + ";respond 200", edit(plain, ":80", ":81"), siteIsDead},
		{"maintenance hides a mistake", plain, edit(plain, "/health", "/helth") + ";maintenance", ""},
		{"in maintenance", plain + ";maintenance", edit(plain, "/health", "/helth"), ""},
		{"auth forward", auth, edit(auth, "3:80", "3:81", "login", "sso"), "sso: service sso would have no working server: dead"},
		{"auth forward is removed", auth, plain, ""},
		{"divert", divert, edit(divert, "3:80", "3:81", "canary", "next"), "next: service next would have no working server: dead"},
		{"divert is removed", divert, plain, ""},
		{"beside a divert of GET", reads, edit(reads, "/health", "/helth"), siteIsDead},
		{"behind a proxy", behindProxy, edit(behindProxy, "/health", "/helth"), siteIsDead},
		{"new servers cannot be tried", plain, edit(plain, ":80", ":99"), "unsure site: service site may have no working server: not checked"},
		{"old servers cannot be tried", edit(plain, ":80", ":99"), edit(plain, ":80", ":81"), "unsure " + siteIsDead},
		{"untried servers are removed", edit(plain, ":80", ":99"), "", "unsure site: port 8080 would close"},
	})
}

func TestListeners(t *testing.T) {
	const ports = "service site;listen 8080 8081-8083;" + servers
	at := func(address string) string { return edit(relay, "8080", address) }
	judge(t, []change{
		{"another port", plain, edit(plain, "8080", "8090"), "site: port 8080 would close"},
		{"another protocol", relay + ";protocol udp", relay, "site: UDP port 8080 would close"},
		{"a range grows", ports, edit(ports, "8083", "8085"), ""},
		{"a range shrinks", ports, edit(ports, "8081-8083", "8081"), "site: port 8082-8083 would close"},
		{"a range is split", ports, relay + ";service rest;listen 8081-8083;" + servers, ""},
		{"a part of a range is dead", ports, relay + ";service rest;listen 8081-8083;server r 10.0.0.1:81", "rest: service rest would have no working server: dead"},
		{"more addresses", at("192.0.2.1:8080"), relay, ""},
		{"all IPv4 addresses", at("192.0.2.1:8080"), at("0.0.0.0:8080"), ""},
		{"fewer addresses", relay, at("192.0.2.1:8080"), "site: port 8080 of some addresses would close"},
		{"IPv6 is lost", at("[2001:db8::1]:8080"), at("0.0.0.0:8080"), "site: [2001:db8::1]:8080 would close"},
		{"another socket", at("/run/a.sock"), at("/run/b.sock"), "site: /run/a.sock would close"},
		{"a redirect closes", redirect + secure, secure, "plain: port 8080 would close"},
		{"a redirect to routes closes", redirect + many, many, "plain: port 8080 would close"},
		{"a redirect to dead servers closes", redirect + edit(secure, ":80", ":81"), edit(secure, ":80", ":81"), "unsure plain: port 8080 would close"},
		{"a redirect to another machine closes", redirect, "", "plain: port 8080 would close"},
		{"TLS on the plain port", plain, plain + ";ssl_certificate www.pem", "site: port 8080 would need TLS, which its clients do not use"},
		{"TLS on a relay", relay, relay + ";ssl_certificate www.pem", ""},
		{"http on a relay", relay, relay + ";http", ""},
		{"TLS is removed", secure, edit(secure, "ssl_certificate www.pem;", ""), "site: port 8443 would no longer speak TLS"},
		{"TLS is removed from a relay", relay + ";ssl_certificate www.pem", relay, "site: port 8080 would no longer speak TLS"},
		{"TLS moves to a server in a later slot", edit(secure, servers, "server 1 address 10.0.0.1 port 80"), "service site;listen 8443;server 1 address 10.0.0.1 port 443", ""},
		{"TLS is replaced by routes for other names", relay + ";ssl_certificate www.pem", "service front;listen 8080;route shop.test site;service site;" + servers, "front: www.test would match nothing at port 8080"},
		{"TLS moves to the servers", secure, "service site;listen 8443;server v 10.0.0.1:443", ""},
	})
}

func TestABarePortStandsForTheVirtualAddresses(t *testing.T) {
	before := viewOf(t, "/", relay)
	after := viewOf(t, "/", edit(relay, "8080", "192.0.2.1:8080"))
	for virtual, want := range map[string]string{
		"192.0.2.1":           "",
		"192.0.2.1 192.0.2.2": "site: port 8080 of some addresses would close",
	} {
		c := outage.Change{Before: before, After: after}
		for word := range strings.FieldsSeq(virtual) {
			c.Virtual = append(c.Virtual, netip.MustParseAddr(word))
		}
		if got, _ := find(t, c); got != want {
			t.Errorf("with %s: got %q, want %q", virtual, got, want)
		}
	}
}

func TestRoutes(t *testing.T) {
	caught := edit(many, "shop;service site", "shop;route * unknown;service site") + unknown
	bySNI := edit(split, "http;route", "route")
	withoutTLS := edit(many, "http;ssl", "route @nontls shop;ssl")
	judge(t, []change{
		{"wrong name", split, edit(split, "www.test", "ww.test"), "front: www.test would match nothing at port 8080"},
		{"wrong name by SNI", bySNI, edit(bySNI, "www.test", "ww.test"), "front: www.test would match nothing at port 8080"},
		{"wrong name before a catch-all", caught, edit(caught, "route www", "route ww"), "front: www.test would get status 404 from service unknown"},
		{"the catch-all is removed", caught, many, ""},
		{"wildcard", many, edit(many, "route www.test site;route shop.test shop", "route *.test site"), ""},
		{"a wildcard is narrowed", edit(split, "www.test", "*.test"), split, "front: *.test would match nothing at port 8080"},
		{"a path is narrowed", split, edit(split, "www.test", "www.test=/"), "front: www.test would match nothing at port 8080"},
		{"wrong exact path", edit(split, "www.test", "www.test=/a"), edit(split, "www.test", "www.test=/b"), "front: www.test=/a would match nothing at port 8080"},
		{"wrong suffix", edit(split, "www.test", "*/*.php"), edit(split, "www.test", "*/*.pph"), "front: */*.php would match nothing at port 8080"},
		{"a path is widened", edit(split, "www.test", "www.test/a/b"), edit(split, "www.test", "www.test/a"), ""},
		{"http is removed", split, bySNI, "front: www.test would match nothing at port 8080"},
		{"http is added", bySNI, split, ""},
		{"@nontls is removed", withoutTLS, edit(withoutTLS, "route @nontls shop;", ""), "front: port 8443 would need TLS, which its clients do not use"},
		{"first routes", plain, split, ""},
		{"first routes with a catch-all", plain, edit(split, "site;service", "site;route * unknown;service") + unknown, ""},
		{"first routes with a wrong name", secure, edit(secure, "www.pem;", "www.pem;route ww.test app;service app;"), "site: www.test would match nothing at port 8443"},
		{"own servers are removed", edit(split, "http;route", "http;server own 10.0.0.9:80;route"), split, "front: a request without a route would match nothing at port 8080"},
		{"join", split, plain, ""},
		{"respond with an error", plain, plain + ";respond 503", "site: a request without a route would get status 503 from service site"},
		{"a route answers with an error", split, edit(split, "route www.test site", "route www.test respond 404"), "front: www.test would get status 404 from service front"},
		{"a route redirects", split, edit(split, "route www.test site", "route www.test redirect to https://example.com/"), ""},
		{"an answer is removed", edit(split, "http;route", "http;route old.test respond 200;route"), split, "front: old.test would match nothing at port 8080"},
		{"a refusal is removed", edit(split, "http;route", "http;route old.test respond 410;route"), split, ""},
		{"an answer moves into its route", edit(split, "http;route", "http;route old.test old;route") + ";service old;respond 200", edit(split, "http;route", "http;route old.test respond 200;route"), ""},
		{"redirect to", plain, plain + ";redirect to https://example.com/", ""},
		{"add HTTPS", plain, redirect + secure, ""},
		{"add HTTPS with a mistake", plain, redirect + edit(secure, "/health", "/helth"), siteIsDead},
		{"add HTTPS and routes", plain, redirect + caught, ""},
		{"add HTTPS without the name", split, redirect + edit(many, "route www.test site;", ""), "front: www.test would match nothing at port 8443"},
		{"add HTTPS without the certificate", split, redirect + edit(many, "www.pem ", ""), "front: www.test would have no certificate at port 8443"},
		{"HTTPS is elsewhere", plain, redirect, ""},
		{"HTTPS is given up at the plain port", redirect + secure, edit(plain, "site", "plain") + ";" + secure, ""},
		{"the same with a wrong name", redirect + many, edit(redirect, "redirect https 8443", "route ww.test site") + many, "plain: shop.test and www.test would match nothing at port 8080"},
	})
}

func TestCertificates(t *testing.T) {
	const lost = "front: shop.test would have no certificate at port 8443"
	star := edit(many, "www.pem shop.pem", "star.pem")
	byPath := edit(many, "route www.test site;route shop.test shop", "route */app site")
	byDomain := edit(byPath, "*/app", "*.test/app")
	byPartial := edit(byPath, "*/app", "sh*/app")
	refusing := byPath
	for i := range 20 {
		refusing = edit(refusing, "route */app", fmt.Sprintf("route */a%d respond 404;route */app", i))
	}
	judge(t, []change{
		{"one is left out", many, edit(many, " shop.pem", ""), lost},
		{"one for both", many, edit(many, "www.pem shop.pem", "both.pem"), ""},
		{"to a wildcard", many, star, ""},
		{"from a wildcard", star, many, ""},
		{"from a wildcard, one forgotten", star, edit(many, " shop.pem", ""), lost},
		{"a wildcard without routes", edit(secure, "www.pem", "star.pem"), secure, "site: *.test would have no certificate at port 8443"},
		{"an unused name", edit(many, "route shop.test shop;", ""), edit(many, "route shop.test shop;", "", " shop.pem", ""), ""},
		{"a name that only a path serves", byPath, edit(byPath, " shop.pem", ""), lost},
		{"a name that only a domain's path serves", byDomain, edit(byDomain, " shop.pem", ""), lost},
		{"a name that only a partial name's path serves", byPartial, edit(byPartial, " shop.pem", ""), lost},
		{"a name that only a partial name's exact path serves", edit(byPartial, "*/app", "*=/app"), edit(byPartial, "*/app", "*=/app", " shop.pem", ""), lost},
		{"a name that another wildcard does not serve", edit(byPartial, "sh*/", "ww*/"), edit(byPartial, "sh*/", "ww*/", " shop.pem", ""), ""},
		{"a name that is served after many refused paths", refusing, edit(refusing, " shop.pem", ""), lost},
		{"a name that has had none", edit(many, " shop.pem", ""), edit(many, " shop.pem", "", "web2", "web3"), ""},
		{"to an expired one", secure, edit(secure, "www.pem", "expired.pem"), "site: www.test would have no certificate at port 8443"},
		{"to one that is not valid yet", secure, edit(secure, "www.pem", "future.pem"), "site: www.test would have no certificate at port 8443"},
		{"to one from a CA whose clock is ahead", secure, edit(secure, "www.pem", "fresh.pem"), ""},
		{"from an expired one", edit(secure, "www.pem", "expired.pem"), edit(secure, "www.pem", "shop.pem"), ""},
		{"to an unreadable one", secure, edit(secure, "www.pem", "absent.pem"), ""},
		{"to acme", many, account + edit(many, " shop.pem", ";acme shop.test"), ""},
		{"to acme with a wrong name", many, account + edit(many, " shop.pem", ";acme shpo.test"), lost},
		{"from acme before the issue", account + edit(many, " shop.pem", ";acme shop.test"), edit(many, " shop.pem", ""), ""},
		{"to passthrough", many, edit(many, " shop.pem", "", "test shop", "test shop passthrough", "3:80", "3:443"), ""},
	})
}

func TestAllReasonsComeAtOnce(t *testing.T) {
	var routes strings.Builder
	for i := range 7 {
		fmt.Fprintf(&routes, "route n%d.test site;", i)
	}
	judge(t, []change{{
		"three mistakes",
		redirect + edit(many, "route www", routes.String()+"route www"),
		edit(many, "/health", "/helth"),
		"plain: port 8080 would close\n" +
			"front: n0.test, n1.test, n2.test, n3.test, n4.test and 2 more would match nothing at port 8443\n" +
			siteIsDead,
	}})
}

func TestOnlyWhatChangesIsTried(t *testing.T) {
	dir := certificateDir(t)
	for after, want := range map[string]string{
		many: "",
		edit(many, "service site", "service www", "test site", "test www", "web1", "a"):      "",
		edit(many, "/health 200", "/health 200;health_interval 9;health_rise 5;tracking 60"): "",
		edit(many, "web2 10.0.0.2:80", "web2 10.0.0.2:80;server web3 10.0.0.9:81"):           "",
		edit(many, "www.pem shop.pem", "star.pem"):                                           "",

		edit(many, ";server web2 10.0.0.2:80", ""):                 "new site",
		edit(many, "2:80", "2:80 health_port 9"):                   "new site",
		edit(many, "/health 200", "/health 204"):                   "new site",
		edit(many, "/health 200", "/health 200;health_header A b"): "new site",
		many + ";ssl_servers insecure":                             "new shop",
		many + ";proxy_out v2":                                     "new shop",
		many + ";source 192.0.2.1":                                 "new shop",
		many + ";timeout 9":                                        "new shop",

		edit(many, "/health", "/helth", "3:80", "4:80"): "new shop site, old site, new site",
		edit(many, " shop.pem", ""):                     "old shop",
	} {
		if _, got := find(t, outage.Change{Before: viewOf(t, dir, many), After: viewOf(t, dir, after)}); got != want {
			t.Errorf("%s:\ngot the rounds %q, want %q", after, got, want)
		}
	}
}

// With `health_all_down serve`, servers that fail their checks get clients only while there is no emergency
// server.
func TestANewEmergencyServerIsTriedIfItMakesChecksCount(t *testing.T) {
	for policy, want := range map[string]string{"serve": "new site", "refuse": ""} {
		before := plain + ";health_all_down " + policy
		c := outage.Change{Before: viewOf(t, "/", before), After: viewOf(t, "/", before+";emergency 10.0.0.3:80")}
		if _, got := find(t, c); got != want {
			t.Errorf("%s: got the rounds %q, want %q", policy, got, want)
		}
	}
}

func TestNewContentsOfAFileAreTried(t *testing.T) {
	view := viewOf(t, "/", relay+";health redis;ssl_servers verify",
		state.Set{Service: "site", Option: state.OptHealthPasswordFile, Value: state.Text("stored:password")},
		state.Set{Service: "site", Option: state.OptServerTLSCAFile, Value: state.Text("stored:ca")},
	)
	with := func(changed string) *state.View {
		files := &state.Files{Data: map[string][]byte{"password": {1}, "ca": {1}, "other": {1}}}
		files.Data[changed] = []byte{2}
		return view.WithFiles(files)
	}
	for file, want := range map[string]string{"password": "new site", "ca": "new site", "other": ""} {
		if _, got := find(t, outage.Change{Before: with("none"), After: with(file)}); got != want {
			t.Errorf("%s: got the rounds %q, want %q", file, got, want)
		}
	}
}

func TestTheSecondTryDecides(t *testing.T) {
	passed, dead, late := outage.Result{}, outage.Result{Failure: "dead"}, outage.Result{Failure: "late", Unsure: true}
	c := outage.Change{Before: viewOf(t, "/", plain), After: viewOf(t, "/", edit(plain, ":80", ":81"))}
	for _, row := range []struct {
		first, second outage.Result
		want          string
	}{
		{dead, passed, ""},
		{late, passed, ""},
		{late, dead, siteIsDead},
		{dead, late, siteIsDead},
		{outage.Result{Failure: "early", Unsure: true}, late, "unsure site: service site may have no working server: late"},
	} {
		results := []outage.Result{row.first, passed, row.second}
		got := outage.Find(t.Context(), c, func(context.Context, outage.Side, []string) []outage.Result {
			next := results[:1]
			results = results[1:]
			return next
		})
		if textOf(got) != row.want {
			t.Errorf("%+v, then %+v: got %q, want %q", row.first, row.second, textOf(got), row.want)
		}
	}
}

func TestARoundEndsAfterNineSeconds(t *testing.T) {
	c := outage.Change{Before: viewOf(t, "/", plain), After: viewOf(t, "/", edit(plain, ":80", ":81"))}
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		outage.Find(t.Context(), c, func(ctx context.Context, _ outage.Side, _ []string) []outage.Result {
			<-ctx.Done()
			return []outage.Result{{}}
		})
		if got := time.Since(began); got != 9*time.Second {
			t.Errorf("got %v, want 9 s", got)
		}
	})
}
