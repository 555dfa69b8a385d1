//go:build linux

package process

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pen/internal/admin/facts"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const pageToken = "0123456789abcdef0123"

// servePage starts a node with a status page, a token and two servers that run. It returns the page's URL.
func servePage(t *testing.T, conf string) (*daemon, string) {
	t.Helper()
	d, port := place(t), strconv.Itoa(rig.NewPort(t))
	d.backend(0)
	d.backend(1)
	tokens := filepath.Join(d.dir, "tokens")
	must(t, os.WriteFile(tokens, []byte("oncall operate "+pageToken+"\n"), 0o600))
	d.start("--web", port, "--control-tokens", tokens, "--control-anonymous", "all", "-F", rig.WriteFile(t, d.dir, "conf", d.expand([]string{conf})[0]))
	return d, "http://127.0.0.1:" + port + "/"
}

const twoServers = "listen {listen}\nserver web1 {a}\nserver web2 {b}\n"

func (b *browser) open(url string) {
	b.t.Helper()
	b.do("POST", "/url", map[string]string{"url": url}, nil)
}

// await waits until the value of an expression, as text, contains want.
func (b *browser) await(expression, want string) {
	b.t.Helper()
	var got string
	poll.Until(b.t, 2*rig.Patience, func() bool {
		b.look("return String("+expression+")", &got)
		return strings.Contains(got, want)
	}, func() string { return fmt.Sprintf("%s is %q, want %q in it", expression, got, want) })
}

// click clicks the first element that a selector matches.
func (b *browser) click(selector string) {
	b.t.Helper()
	var element map[string]string
	b.do("POST", "/element", map[string]string{"using": "css selector", "value": selector}, &element)
	for _, id := range element {
		b.do("POST", "/element/"+id+"/click", struct{}{}, nil)
	}
}

func (b *browser) signIn(token string) {
	b.t.Helper()
	b.click("#sign")
	b.look(fmt.Sprintf(`$("secret").value = %q`, token), nil)
	b.click("#token .main")
}

func (b *browser) setWidth(pixels int) {
	b.t.Helper()
	screen := map[string]any{"width": pixels, "height": 1100, "deviceScaleFactor": 1, "mobile": false}
	b.do("POST", "/goog/cdp/execute", map[string]any{"cmd": "Emulation.setDeviceMetricsOverride", "params": screen}, nil)
}

// photograph saves the window in the directory PEN_SCREENSHOTS, if that is set.
func (b *browser) photograph(name string) {
	b.t.Helper()
	if dir := os.Getenv("PEN_SCREENSHOTS"); dir != "" {
		var picture struct{ Data []byte }
		b.do("POST", "/goog/cdp/execute", map[string]any{"cmd": "Page.captureScreenshot", "params": struct{}{}}, &picture)
		must(b.t, os.WriteFile(filepath.Join(dir, name+".png"), picture.Data, 0o644))
	}
}

// A pageRelay stands between a browser and a node.
type pageRelay struct {
	*httptest.Server
	streams atomic.Int32 // requests for /live so far
	dead    atomic.Int32 // the streams up to this number pass nothing on, but stay open
	actions sync.Mutex   // holding it delays actions
}

func newPageRelay(t *testing.T, page string) *pageRelay {
	t.Helper()
	to, err := url.Parse(page)
	must(t, err)
	relay, forward := &pageRelay{}, httputil.NewSingleHostReverseProxy(to)
	relay.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/live":
			w = mutableStream{w, relay, relay.streams.Add(1)}
		case "/api/v1/act":
			relay.actions.Lock()
			defer relay.actions.Unlock()
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(func() {
		relay.Listener.Close() // or the browser would open another stream, for which Close waits
		relay.CloseClientConnections()
		relay.Close()
	})
	return relay
}

// mutableStream is a response that its relay can mute.
type mutableStream struct {
	http.ResponseWriter
	relay  *pageRelay
	number int32
}

func (s mutableStream) Unwrap() http.ResponseWriter { return s.ResponseWriter }

func (s mutableStream) Write(b []byte) (int, error) {
	if s.number <= s.relay.dead.Load() {
		return len(b), nil
	}
	return s.ResponseWriter.Write(b)
}

// awaitUpdate reads the stream of the page at url until it has an update that is wanted.
func awaitUpdate(t *testing.T, url string, isWanted func(update string) bool) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, strings.TrimSuffix(url, "/")+"/live", nil)
	must(t, err)
	reply, err := (&http.Client{Timeout: 20 * time.Second}).Do(request)
	must(t, err)
	defer reply.Body.Close()
	for lines := bufio.NewReader(reply.Body); ; {
		line, err := lines.ReadString('\n')
		must(t, err)
		if isWanted(line) {
			return
		}
	}
}

func TestPageShowsNoHealthThatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	page := newBrowser(t)
	d, url := servePage(t, twoServers)
	relay := newPageRelay(t, url)
	const summary = `[document.title[0], $("now").className, $("headline").innerText]`
	page.open(relay.URL)
	page.await(summary, "Clients are served")

	// A stream that dies in silence.
	page.look(`window.shown = []; new MutationObserver(() => shown.push(`+summary+`)).observe($("now"), {attributes: true})`, nil)
	if n := relay.streams.Load(); n != 1 {
		t.Errorf("a healthy stream was opened %d times", n)
	}
	relay.dead.Store(relay.streams.Load())
	page.await("shown", "?,unknown,Unknown")
	page.await(summary, "Clients are served")

	// A hidden tab, while the service fails.
	page.do("POST", "/window/minimize", struct{}{}, nil)
	page.await(`[document.hidden, document.title]`, "true,? ")
	d.ask("server web1 state maint")
	d.ask("server web2 state maint")
	// A new stream begins with the last update, which may be a second old.
	awaitUpdate(t, url, func(update string) bool { return strings.Count(update, `"state":"maint"`) == 2 })
	page.look(`shown = []`, nil)
	page.do("POST", "/window/maximize", struct{}{}, nil)
	page.await(summary, "✕,bad,default: not served")
	page.await(`shown.join().includes("Clients are served")`, "false")

	// A standby that does not get the holder's figures.
	page.await(`((n) => [verdict(n), headline(n)])({node: "pen2", figures_of: "pen2", problems: [], services: [{}], cluster: {holder: "pen1"}})`,
		"unknown,Unknown: pen1 does not report")

	// The node stops.
	d.ask("server web1 state ready")
	page.await(summary, "Clients are served")
	must(t, syscall.Kill(d.Pid(), syscall.SIGKILL))
	page.await(summary, "?,unknown,Unknown")
	page.await(`$("link").innerText`, "data is stale")
	page.photograph("stale")
}

func TestPageShowsTheTLSOfEachName(t *testing.T) {
	t.Parallel()
	page, pem := newBrowser(t), rig.WriteFile(t, t.TempDir(), "a.pem", rig.Certificate(t))
	_, url := servePage(t, "listen {listen}\nhttp\nssl_certificate "+pem+"\nroute a.test admin\nroute v.test vault passthrough\n"+
		"service admin\nssl_client_certificate require\nssl_ca_file "+pem+"\nserver a {a}\nservice vault\nserver v {b}\n")
	page.open(url)
	page.await(`$("services").innerText`, "v.test → vault (passthrough)")
	page.await(`$("services").innerText.match(/need a certificate/g)?.length`, "1")
}

func TestSignedInPageFitsItsWindow(t *testing.T) {
	t.Parallel()
	page := newBrowser(t)
	conf := "listen {listen}\nhttp\nhealth tcp\nserver 0 {a}\nserver application-2 {c}\n" +
		"acl staff permit 127.0.0.0/8\nclient_acl staff\ndivert method PUT closed\n"
	for i := range 26 {
		conf += fmt.Sprintf("route site%d.test shop\n", i)
	}
	_, url := servePage(t, conf+"service shop\nserver web1 {b}\nservice closed\nrespond 503\n")
	page.open(url + "#service-shop")
	page.await(`[scrollY > 0, $("services").innerText.includes("connection refused")]`, "true,true")
	page.await(`$("services").innerText`, "limited by an access list")
	page.await(`$("services").innerText`, "closed (status 503)")
	page.look(`document.querySelector(".setup .fold:not([hidden])").click()`, nil)
	page.await(`$("services").innerText.match(/→ shop/g).length`, "26")
	page.signIn(pageToken)
	page.await(`$("sign").innerText`, "oncall")
	for _, width := range []int{375, 710, 801, 913, 1121, 1280} { // a phone, and the narrowest window of each layout
		page.setWidth(width)
		page.look(`scrollTo(0, 0)`, nil)
		page.photograph(fmt.Sprint("signed-in-", width))
		var flaws []string
		page.look(`const flaws = document.documentElement.scrollWidth > innerWidth ? ["the page is too wide"] : [];
			for (const e of document.querySelectorAll("article td")) {
				if (e.scrollWidth > e.clientWidth) flaws.push("overflows: " + e.innerText);
			}
			for (const e of document.querySelectorAll("article tr:not(.sound) td.how, td.labels")) {
				if (e.clientWidth < 150) flaws.push(e.clientWidth + " pixels for: " + e.innerText);
			}
			for (const e of document.querySelectorAll("wbr")) {
				const port = new Range();
				port.setStart(e.nextSibling, 0);
				port.setEnd(e.nextSibling, /:\d+/.exec(e.nextSibling.data)[0].length);
				if (port.getClientRects().length > 1) flaws.push("broken: " + port);
			}
			return flaws`, &flaws)
		if len(flaws) > 0 {
			t.Errorf("at %d pixels: %q", width, flaws)
		}
	}
}

func TestActionsOnThePage(t *testing.T) {
	t.Parallel()
	page := newBrowser(t)
	d, url := servePage(t, twoServers)
	relay := newPageRelay(t, url)
	page.open(relay.URL)
	for _, typed := range []string{" ", ".", ".."} {
		page.look(fmt.Sprintf(`$("answer").innerText = ""; $("address").value = %q; $("client").requestSubmit()`, typed), nil)
		page.await(`$("answer").innerText`, "Enter the IP address")
	}
	page.signIn("“ключ”")
	page.await(`$("token").innerText`, "unknown token")
	page.click("#token .cancel")
	page.signIn(pageToken)
	page.await(`$("sign").innerText`, "oncall")

	// Another operator takes out the other server while the preview is open.
	const change = `[aria-label="Change server web1 of default"]`
	page.click(change)
	page.click("#action label:nth-child(3) input")
	page.await(`$("action").innerText`, "gets no new clients")
	d.ask("server web2 state maint")
	page.click("#action .main")
	page.await(`$("action").innerText`, "the only server")
	page.await(`$("action").innerText`, "has changed since the preview")
	contains(t, "the last server", d.ask("server web1"), "state up")

	// The second Apply is slow.
	relay.actions.Lock()
	release := sync.OnceFunc(relay.actions.Unlock)
	defer release()
	page.click("#action .main")
	page.await(`document.querySelector("#action .cancel").disabled`, "true")
	release()
	page.await(`[$("action").open, document.activeElement.ariaLabel]`, "false,Change server web1")
	contains(t, "the last server", d.ask("server web1"), "state maint")

	must(t, os.WriteFile(filepath.Join(d.dir, "tokens"), []byte("oncall operate another"+pageToken+"\n"), 0o600))
	d.ask("reload")
	page.await(`$("sign").innerText`, "Sign in")
}

func TestServicesAreDescribedByTheirSettings(t *testing.T) {
	t.Parallel()
	d, _ := servePage(t, `listen {listen}
http
route shop.test shop
route blog.test blog
route old.test closed
divert method PUT upload
server web0 {c}
service shop
service upload
service blog
server web1 {a}
service closed
respond 403
service unused
service spare
server web2 {b}
`)
	var n facts.Node
	must(t, json.Unmarshal([]byte(d.ask("facts")), &n))
	got := map[string]string{}
	for _, s := range n.Services {
		got[s.Name] = fmt.Sprint(s.Level, " ", s.Scheme, " ", s.Requests != nil)
	}
	want := map[string]string{
		"default": "warning http true", "blog": "ok http true", "spare": "ok tcp false",
		"shop": "critical http true", "upload": "critical http true",
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %v, want %v", got, want)
	}
	contains(t, "doctor", d.ask("doctor"), "shop: has no server", "upload: has no server")
}
