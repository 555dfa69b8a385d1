//go:build linux

package deploy

import (
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// guideBlock returns the first block of that language below a heading.
func guideBlock(t *testing.T, page, heading, language string) string {
	return first(t, "(?ms)^#+ "+heading+"$.*?^```"+language+"\n(.*?)^```$", docsPage(t, page))
}

// inEtc runs commands beside site.conf, and returns all that they print.
func (o *operator) inEtc(commands string) string {
	o.t.Helper()
	return o.nodes[0].inside("exec 2>&1; set -e; cd /etc/pen; " + commands)
}

func (o *operator) applyExample(text string) {
	o.t.Helper()
	must(o.t, os.WriteFile(o.nodes[0].at("etc/site.conf"), []byte(text), 0o644))
	// The example replaces another site, whose port may close.
	if out := o.inEtc("penctl apply site.conf anyway"); strings.Contains(out, "site.conf:") {
		o.t.Errorf("the example has a warning:\n%s", out)
	}
}

// aroundTakeover runs check before and after the holder is killed.
func (o *operator) aroundTakeover(check func()) {
	check()
	holder := o.holder(o.nodes...)
	holder.kill()
	o.nodes = o.others(holder)
	o.holder(o.nodes...)
	check()
}

func (o *operator) startWebServers(servers string) {
	o.startServer("nginx", "-p", o.Dir, "-e", "stderr", "-c", rig.WriteFile(o.t, o.Dir, "nginx.conf",
		"daemon off; master_process off; pid nginx.pid; events {} http { access_log off; "+servers+" }"))
}

func TestGuideToPathsAndPasswords(t *testing.T) {
	rig.Slow(t)
	needPrograms(t, "htpasswd", "nginx")
	o := gettingStarted(t)
	curl := append(o.withCertificate(), "-iw", "status %{http_code}")
	gets := func(args string, want ...string) {
		t.Helper()
		o.clientGets(slices.Concat(curl, strings.Fields(args)), want...)
	}
	const plain, secure = "http://www.example.com", " https://www.example.com"
	o.startWebServers("server { listen 10.0.1.1:8080; add_header Set-Cookie a=1; add_header Set-Cookie b=2; return 302 http://www.example.com/a; }")
	o.inEtc("htpasswd -Bbc users.htpasswd ann secret-1; htpasswd -b users.htpasswd bob secret-2")
	o.applyExample(guideBlock(t, "protecting.md", "Restrict a path", "pen") + guideBlock(t, "protecting.md", "Ask for a password", "pen") +
		"service old\nlisten 81\nhttp\nserver a 10.0.1.1:8080\n" + guideBlock(t, "http.md", "Edit a response's header", "pen"))
	gets("-u ann:secret-1"+secure, "status 200")
	o.inEtc(guideBlock(t, "protecting.md", "Ask for a password", "sh"))
	if out := o.inEtc("head -c 30 users.htpasswd >cut; ! penctl replace users.htpasswd=cut"); !strings.Contains(out, "line 1: the hash is damaged") {
		t.Errorf("a damaged file: got %q", out)
	}
	o.aroundTakeover(func() {
		gets(plain, "status 200")
		gets(plain+"/ADMIN", "status 403")
		gets(plain+"/.git/config", "status 403")
		gets(plain+"/login?[1-11]", "status 429")
		gets("-u bob:secret-2"+secure, "status 200")
		gets("-u ann:secret-1"+secure, "status 401")
		gets(secure+"/webhook", "status 200")
		gets(plain+":81", "Location: https://www.example.com/a", "a=1; Secure", "b=2; Secure")
	})
	out := o.inEtc("penctl rollback; penctl events; penctl config; penctl revisions; penctl facts") + o.nodes[0].pen.Log()
	if !strings.Contains(out, "users.htpasswd admits these users again: ann") {
		t.Errorf("the rollback does not name ann:\n%s", out)
	}
	for _, secret := range []string{"secret-", "$2y$", "$apr1$"} {
		if strings.Contains(out, secret) {
			t.Errorf("%s appears in:\n%s", secret, out)
		}
	}
	gets("-u ann:secret-1"+secure, "status 200")
}

// providerSettings are those of oauth2-proxy that the guide leaves to its reader.
const providerSettings = `
provider = "keycloak"
login_url = "http://10.0.0.10:81/authorize"
redeem_url = "http://10.0.1.1:8081/token"
validate_url = "http://10.0.1.1:8081/user"
client_id = "pen"
client_secret = "secret"
cookie_secret = "0123456789abcdef0123456789abcdef"
email_domains = ["example.com"]
`

// Chromium signs in through oauth2-proxy. nginx is the application, and an identity provider that takes
// everybody for ann.
func TestGuideToSingleSignOn(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	for _, program := range []string{"oauth2-proxy", "chromium"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip("needs ", program)
		}
	}
	needPrograms(t, "nginx")
	o := gettingStarted(t)
	curl := append(o.withCertificate(), "-w", "status %{http_code}")
	for _, name := range []string{"Email", "User", "Groups", "Preferred-Username"} {
		curl = append(curl, "-H", "X-Auth-Request-"+name+": root")
	}
	gets := func(args, want string) {
		t.Helper()
		o.clientGets(slices.Concat(curl, strings.Fields(args)), want)
	}
	o.startWebServers(`
	server {
		listen 10.0.1.1:8080;
		return 200 "$request_uri for $http_x_auth_request_email of $http_x_auth_request_groups ($http_x_auth_request_user, $http_x_auth_request_preferred_username).";
	}
	server {
		listen 10.0.1.1:8081;
		location /authorize { return 302 https://www.example.com/oauth2/callback?code=1&state=$arg_state; }
		location /token { return 200 '{"access_token": "token"}'; }
		location /user { return 200 '{"email": "ann@example.com", "groups": ["staff"]}'; }
	}`)
	gateway := o.startServer("oauth2-proxy", "--config", rig.WriteFile(t, o.Dir, "sso.cfg", guideBlock(t, "protecting.md", "Single sign-on", "toml")+providerSettings))
	// The second site is a copy of the first, but lacks the route for /oauth2.
	site := guideBlock(t, "protecting.md", "Single sign-on", "pen")
	shop := "service shop\n" + first(t, "(?s)service app\n(.*?\n)\n", []byte(site))
	o.applyExample(strings.Replace(site, "route ", "route shop.example.com shop\nroute ", 1) + shop + "service provider\nlisten 81\nserver a 10.0.1.1:8081\n")
	const signedIn = " for ann@example.com of staff (, )."
	o.aroundTakeover(func() {
		gets("https://www.example.com/", "status 302")
		gets("-H Host:shop.example.com https://www.example.com/oauth2/?page=orders", "status 302")
		gets("--location --cookie /dev/null https://www.example.com/forged", "/forged"+signedIn)
		o.clientGets([]string{
			"env", "HOME=" + o.Dir, // it writes there despite its own directory
			"chromium", "--headless", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--no-proxy-server", "--ignore-certificate-errors",
			"--host-resolver-rules=MAP * 10.0.0.10", "--user-data-dir=" + o.Dir + "/browser", "--dump-dom", "https://www.example.com/report?a=1",
		}, "/report?a=1"+signedIn)
	})
	gateway.Kill()
	gets("https://www.example.com/", "status 503")
}

// oauth2-proxy hands the visitor's page to the provider in the parameter state, and returns there.
func TestGuideToOneGatewayForSeveralSites(t *testing.T) {
	rig.Slow(t)
	if _, err := exec.LookPath("oauth2-proxy"); err != nil {
		t.Skip("needs oauth2-proxy")
	}
	const page, heading = "protecting.md", "One gateway for several sites"
	o := gettingStarted(t)
	curl := append(o.withCertificate(), "--insecure", "-w", "%{redirect_url}", "https://wiki.example.com/report")
	settings := guideBlock(t, page, "Single sign-on", "toml") + guideBlock(t, page, heading, "toml") + providerSettings
	o.startServer("oauth2-proxy", "--config", rig.WriteFile(t, o.Dir, "sso.cfg", settings))
	o.applyExample(guideBlock(t, page, heading, "pen"))
	o.clientGets(curl, "redirect_uri="+url.QueryEscape("https://auth.example.com/oauth2/callback"), url.QueryEscape(":https://wiki.example.com/report"))
}
