//go:build linux

package process

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/rig"
)

// openSite starts a node with this configuration, and opens its page. It returns the address of that.
func openSite(d *daemon, page *browser, conf string) (web string) {
	web = "127.0.0.1:" + strconv.Itoa(rig.NewPort(d.t))
	d.start("--web", web, "-F", rig.WriteFile(d.t, d.dir, "conf", d.expand([]string{conf})[0]))
	page.open("http://" + web + "/")
	return web
}

func (d *daemon) getMany(n, want int) {
	d.t.Helper()
	for range n {
		if got := d.get(); got != want {
			d.t.Fatalf("a client gets %d, want %d", got, want)
		}
	}
}

// rowOf is an expression for a service's row in the overview.
func rowOf(service string) string {
	return fmt.Sprintf(`$("rows").kept?.get(%q)?.innerText`, service)
}

// colourOf is an expression for the colour of a service's state.
func colourOf(service string) string {
	return fmt.Sprintf(`$("rows").kept?.get(%q)?.querySelector(".how span").className`, service)
}

func TestThePageFindsAServerThatExpectsTLS(t *testing.T) {
	t.Parallel()
	page, d := newBrowser(t), place(t)
	webServer(t, d.backendAddr(0), issue(t, nil, siteName, oneYear).listener, nil)
	web := openSite(d, page, "listen {listen}\nhttp\nhealth tcp\nserver web1 {a}\n")
	page.await(`$("now").className`, "good")
	d.getMany(3, http.StatusBadRequest)
	page.await(`$("now").innerText`, "expects TLS") // before anybody has run `doctor`
	page.await(`$("now").className`, "bad")
	page.await(rowOf("default"), "not served")
	page.photograph("expects-tls")
	listedEverywhere(t, d, web, facts.ServerProtocol, facts.Critical, "expects TLS")
	d.ask("ssl_servers insecure")
	page.await(`$("now").className`, "good")
}

func TestAStrangersNotFoundsAreNoOutageAndCostOneProbe(t *testing.T) {
	t.Parallel()
	page, d := newBrowser(t), place(t)
	var requests atomic.Int32
	webServer(t, d.backendAddr(0), nil, func(*http.Request) int { requests.Add(1); return http.StatusNotFound })
	openSite(d, page, "listen {listen}\nhttp\nhealth tcp\nserver web1 {a}\n")
	d.getMany(20, http.StatusNotFound)
	time.Sleep(12 * time.Second) // two looks at the servers
	page.await(`$("now").className`, "good")
	if probes := requests.Load() - 20; probes > 1 {
		t.Errorf("the server has got %d probes, want at most one", probes)
	}
}

func TestThePageJudgesASlowService(t *testing.T) {
	rig.Slow(t)
	t.Parallel()
	page, d := newBrowser(t), place(t)
	var status atomic.Int32
	status.Store(http.StatusInternalServerError)
	webServer(t, d.backendAddr(0), nil, func(r *http.Request) int {
		if r.URL.Path == "/health" {
			return http.StatusOK
		}
		return int(status.Load())
	})
	openSite(d, page, "listen {listen}\nhttp\nhealth http /health\nserver web1 {a}\n")
	d.getMany(1, http.StatusInternalServerError)
	page.await(rowOf("default"), "100 %")
	page.await(`$("now").className`, "good") // one failure is no outage
	for range 9 {
		time.Sleep(7500 * time.Millisecond)
		d.getMany(1, http.StatusInternalServerError)
	}
	page.await(`$("headline").innerText`, "not served: 100 % of the latest requests failed")
	status.Store(http.StatusOK)
	d.getMany(2, http.StatusOK)
	page.await(colourOf("default"), "good")
}

func TestAListenerShowsItsTargets(t *testing.T) {
	t.Parallel()
	page, d := newBrowser(t), place(t)
	webServer(t, d.backendAddr(0), nil, nil)
	openSite(d, page, `service front
listen {listen}
http
route * app
route ping.test ping
service app
server web1 {a}
service spare
listen `+d.block.Addr(1, 8081)+`
http
route * app
route other.test other
service other
server web2 {a}
service ping
respond 200
auth bearer `+rig.WriteFile(t, d.dir, "keys", "anna 0123456789abcdef0123456789\n")+` except /hook/s3cr3t
`)
	d.getMany(5, http.StatusOK)
	page.await(colourOf("front"), "good")
	page.await(`requestsOf(serviceNamed("front")).recent + " " + requestsOf(serviceNamed("spare")).recent`, "5 0")
	page.await(`$("service-front").innerText`, "ping.test → ping (status 200 if admitted)")
	page.await(`$("service-ping").innerText`, "all paths: needs a key, with exceptions")

	d.ask("service app server web1 state maint")
	d.getMany(5, http.StatusServiceUnavailable)
	page.await(rowOf("front"), "not served: its target app fails")
	page.await(rowOf("front"), "50 %")
	page.await(colourOf("front"), "bad")
	page.await(rowOf("spare"), "partly served")
	page.await(`$("headline").innerText`, "app: not served")
	page.photograph("dead-target")

	d.ask("service app maintenance")
	page.await(rowOf("front"), "its targets are in maintenance")
	page.await(colourOf("spare"), "good")
}

func TestThePageNamesAGatewayThatIsDown(t *testing.T) {
	t.Parallel()
	page, d := newBrowser(t), place(t)
	webServer(t, d.backendAddr(0), nil, nil)
	openSite(d, page, `service app
listen {listen}
http
server web1 {a}
auth forward sso /check
service wiki
listen `+d.block.Addr(1, 8081)+`
http
server web1 {a}
path /admin auth forward sso /check
service sso
health tcp
health_interval 0.2
server gate {b}
`)
	d.getMany(10, http.StatusServiceUnavailable)
	page.await(rowOf("app"), "not served: its gateway sso gives no verdict")
	page.await(colourOf("app"), "bad")
	page.await(rowOf("wiki"), "some paths are not served")
	page.await(colourOf("wiki"), "warn")
	page.photograph("gateway")
	if report := d.ask("doctor"); strings.Contains(report, "a weight of 0") {
		t.Errorf("doctor blames other settings:\n%s", report)
	}
	webServer(t, d.backendAddr(1), nil, nil)
	page.await(colourOf("wiki"), "good")
	d.getMany(10, http.StatusOK)
	page.await(`$("now").className`, "good")
}

func TestTheLookupSaysWhatDecidesAboutRequests(t *testing.T) {
	t.Parallel()
	page, d := newBrowser(t), place(t)
	webServer(t, d.backendAddr(0), nil, nil)
	openSite(d, page, `service a-shop
listen `+d.block.Addr(1, 8081)+`
http
sticky cookie route
server web1 {a}
service site
listen {listen}
http
server web1 {a}
`)
	d.getMany(1, http.StatusOK)
	d.ask("service site path / deny")
	d.getMany(1, http.StatusForbidden)
	page.look(`$("address").value = "127.0.0.1"`, nil)
	page.click("#client button")
	page.await(`$("answer").firstChild?.innerText`, "in service site")
	var shown string
	page.look(`return $("answer").innerText`, &shown)
	contains(t, "the answer", shown, "`path / deny` refuses its requests", "was turned away", " B sent to it", "1 service has not met it")
	if strings.Contains(shown, "nothing refuses it") || strings.Contains(shown, "a-shop") {
		t.Errorf("want only the service that refuses the client:\n%s", shown)
	}
	page.click("#answer summary")
	page.await(`$("answer").innerText`, "a request with the cookie route goes to that cookie's server")
	page.await(`$("answer").innerText`, "nothing refuses it")
	page.photograph("lookup")
}

func TestAnOpenPageAsksForATokenAndFitsItsName(t *testing.T) {
	t.Parallel()
	page, d := newBrowser(t), place(t)
	tokens := filepath.Join(d.dir, "tokens")
	must(t, os.WriteFile(tokens, []byte(strings.Repeat("n", 59)+" operate "+pageToken+"\n"), 0o600))
	conf := "listen {listen}\nserver web1 {a}\ncontrol_anonymous all\ncontrol_tokens " + tokens + "\n"
	openSite(d, page, conf)
	page.setWidth(360)
	page.await(`$("link").innerText`, "live")
	page.signIn(pageToken)
	page.await(`$("sign").innerText`, "sign out")
	page.await(`document.documentElement.scrollWidth <= 360 && $("sign").getBoundingClientRect().right <= 360`, "true")
	page.await(`$("unlock").hidden`, "true")

	rig.WriteFile(t, d.dir, "conf", d.expand([]string{conf + "web_anonymous none\n"})[0])
	d.ask("reload")
	page.await(`$("headline").innerText`, "needs a token")
	page.await(`$("unlock").hidden`, "false")
	page.photograph("locked")

	d.Kill()
	page.await(`$("headline").innerText`, "sends no updates")
}
