//go:build linux

package deploy

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// withCertificate puts www.pem beside site.conf, and returns a curl that trusts it and finds every name
// at the virtual address.
func (s *site) withCertificate() []string {
	s.t.Helper()
	pem := s.certificate()
	s.shell("install -m 0600 www.pem " + s.nodes[0].at("etc"))
	return []string{"curl", "-sS", "--cacert", pem, "--connect-to", "::10.0.0.10:"}
}

func TestRecipeForACME(t *testing.T) {
	rig.Slow(t)
	s := newRecipeSite(t, "A web site with certificates from Let's Encrypt", "curl")
	ca := rig.NewPebble(t, rig.PebbleConfig{Host: lab.ClientsRouter, Site: lab.VIP, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 86400, In: s.OnClients})
	s.shell("install -m 0644 " + ca.CAFile + " ca.pem; touch page")
	s.rewrite("acme_account", "acme_server "+ca.Directory+"\nacme_ca_file "+s.Dir+"/ca.pem\nacme_account")
	for _, addr := range []string{"10.0.1.1:8080", "10.0.1.2:8080"} {
		s.startServer(self(t), "status", addr, s.Dir)
	}
	s.startWithoutWarnings()

	ca.Await(t, "example.com", nil) // which verifies it
	ca.Await(t, "www.example.com", nil)
	s.clientGets([]string{"curl", "-sSfkL", "--connect-to", "::10.0.0.10:", "-w", "%{url_effective}", "http://example.com/page?a"}, ":8080\nhttps://www.example.com/page?a")
}

func TestRecipeForAnApplicationWithSessions(t *testing.T) {
	s := newRecipeSite(t, "A web application with sessions", "nginx", "curl", "openssl")
	curl := s.withCertificate()
	s.startServer("nginx", "-p", s.Dir, "-e", "stderr", "-c", rig.WriteFile(t, s.Dir, "nginx.conf", `
daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	server {
		listen 10.0.1.1:8080; listen 10.0.1.2:8080;
		add_header X-Powered-By PHP;
		return 200 "$server_addr [$http_x_real_ip $http_x_forwarded_host $http_forwarded]\n";
	}
}`))
	s.startWithoutWarnings()

	const url = "https://www.example.com/"
	twoBrowsers := append(curl, "--http1.1", "-H", "Connection: close", url, url) // behind one address
	s.clientGets(twoBrowsers, "10.0.1.1 ", "10.0.1.2 ")
	s.clientGets(append(curl, "-H", "X-Real-IP: 192.0.2.1", "-H", "Forwarded: for=192.0.2.1", url), "[10.0.0.100 www.example.com ]")
	s.clientGets(append(curl, "-w", "[%header{strict-transport-security}|%header{x-powered-by}]", url), "[max-age=31536000|]")
	s.clientGets(append(curl, "-w", "%{http_code}", url+"admin/users"), "403")
	s.clientGets(append(curl, "-w", "%{http_code} %{redirect_url}", "http://example.com/a?b"), "301 "+url+"a?b")

	browser := slices.Concat(curl, []string{"-b", s.Dir + "/cookies", "-c", s.Dir + "/cookies", url})
	page, err := s.RunClient(t.Context(), browser...)
	must(t, err)
	s.holder(s.nodes...).says("", "cluster", "transfer")
	s.clientGets(append(browser, url, url), strings.Repeat(page, 3))
}

func TestRecipeForStaticFiles(t *testing.T) {
	s := newRecipeSite(t, "Static files", "nginx", "curl", "openssl")
	curl := s.withCertificate()
	s.shell("mkdir -p site/docs; seq 2000 >site/index.html")
	server := strings.Replace(guideBlock(t, "recipes.md", "Static files", "nginx"), "/var/www/site", s.Dir+"/site", 1)
	for _, m := range s.nodes {
		_, err := m.Start("nginx", "-p", s.Dir, "-e", "stderr", "-c", rig.WriteFile(t, s.Dir, m.Name+".conf",
			"daemon off; master_process off; pid "+m.Name+".pid; events {} http { access_log off; "+server+"}"))
		must(t, err)
	}
	s.startWithoutWarnings()

	const url = "https://www.example.com/"
	curl = slices.Concat(curl, []string{"-m", "5", "--compressed", "-w", "status %{http_code} %header{content-encoding}%{redirect_url}"})
	s.clientGets(slices.Concat(curl, []string{"--etag-save", s.Dir + "/tag", url}), "1999\n2000\nstatus 200 gzip")
	s.clientGets(slices.Concat(curl, []string{url + "docs"}), "status 301 "+url+"docs/")
	s.clientGets([]string{"curl", "-sS", "-w", "status %{http_code}", "http://10.0.0.11:8080/"}, "status 403")
	must(t, s.holder(s.nodes...).PowerOff())
	s.clientGets(slices.Concat(curl, []string{"--etag-compare", s.Dir + "/tag", url}), "status 304")
}

func TestRecipeForGitea(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	gitea, err := exec.LookPath("gitea")
	if err != nil {
		t.Skip("needs gitea, which .ci/peers installs where micromamba is")
	}
	s := newRecipeSite(t, "An application under a sub-path", "setpriv", "git", "curl", "openssl")
	curl, dir := s.withCertificate(), s.workDir("gitea")
	ini := rig.WriteFile(t, dir, "app.ini", first(t, "(?ms)^## An application under a sub-path$.*?^```ini\n(.*?)^```$", docsPage(t, "recipes.md"))+`
[server]
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
`)
	must(t, os.Chown(ini, nobody, nobody))
	command := fmt.Sprintf("setpriv --reuid %[1]d --regid %[1]d --clear-groups env HOME=%[2]s USER=nobody %[3]s --work-path %[2]s --config %[4]s ", nobody, dir, gitea, ini)
	s.shell(command + "migrate; " + command + "admin user create --username ann --password secret-1 --email ann@example.com --must-change-password=false")
	server := s.startServer(strings.Fields(command + "web")...)
	if !poll.Holds(4*patience, func() bool { return server.Exited() || strings.Contains(server.Stdout(), "Starting new Web server") }) || server.Exited() {
		t.Fatalf("Gitea does not start:\n%s", server.Stdout())
	}
	s.shell("touch index")
	s.startServer(self(t), "status", "10.0.1.1:8080", s.Dir)
	s.startWithoutWarnings()

	const base = "https://www.example.com/git"
	s.clientGets(append(curl, "https://www.example.com/index"), "10.0.1.1:8080")
	s.clientGets(append(curl, "-f", base), `href="/git/assets/css/index.css`)
	s.clientGets(append(curl, "-f", "-o", "/dev/null", "-w", "%{content_type}", base+"/assets/css/index.css"), "text/css")

	browser := slices.Concat(curl, []string{"-fL", "-b", s.Dir + "/cookies", "-c", s.Dir + "/cookies", "-w", "at %{url_effective}."})
	s.clientGets(append(browser, "-d", "user_name=ann&password=secret-1", base+"/user/login"), "at "+base+"/.")
	s.clientGets(append(browser, base+"/user/settings"), "ann@example.com", "at "+base+"/user/settings.")

	api := slices.Concat(curl, []string{"-f", "-u", "ann:secret-1"})
	s.clientGets(append(api, "--json", `{"name":"notes"}`, base+"/api/v1/user/repos"), `"clone_url":"`+base+`/ann/notes.git"`)
	// With HTTP/2, git with libcurl 7.88 corrupts an upload when its socket is full, through any proxy.
	git := []string{"git", "-c", "http.version=HTTP/1.1", "-c", "http.sslCAInfo=" + s.Dir + "/www.pem", "-c", "http.curloptResolve=www.example.com:443:10.0.0.10"}
	const remote = "https://ann:secret-1@www.example.com/git/ann/notes.git"
	s.shell("git init -q -b fix/one work; cd work; echo hello >'a b'; head -c 3000000 /dev/urandom >large; git add .; git -c user.name=Ann -c user.email=ann@example.com commit -qm one")
	s.clientGets(append(git, "-C", s.Dir+"/work", "push", remote, "fix/one"))
	s.clientGets(append(git, "clone", "-b", "fix/one", remote, s.Dir+"/copy"))
	s.shell("cmp work/large copy/large")
	s.clientGets(append(api, base+"/api/v1/repos/ann/notes/raw/a%20b?ref=fix%2Fone"), "hello")
	s.clientGets(append(curl, "-f", base+"/ann/notes/src/branch/fix%2Fone/a%20b"), "hello")
	if log := server.Stdout(); !strings.Contains(log, "GET /user/settings for 10.0.0.100:") {
		t.Errorf("Gitea has not seen the client's address:\n%s", log)
	}
}

// nameServer is a dnsmasq that the nodes of a site ask.
type nameServer struct {
	site    *site
	process *rig.Process
}

const nameServerAddr = "10.0.1.3"

func (s *site) newNameServer() *nameServer {
	s.t.Helper()
	for _, m := range s.nodes {
		must(s.t, m.Disk())
		must(s.t, m.Resolve(netip.MustParseAddr(nameServerAddr)))
	}
	return &nameServer{site: s}
}

// lists starts the name server anew, with records in the form of its options.
func (n *nameServer) lists(records ...string) {
	n.stop()
	n.process = n.site.startServer(append([]string{
		"dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--log-facility=-", "--no-resolv", "--no-hosts",
		"--bind-interfaces", "--listen-address=" + nameServerAddr, "--local=/example.com/",
	}, records...)...)
}

func (n *nameServer) stop() {
	if n.process != nil {
		n.process.Kill()
	}
}

func TestRecipeForServersFromDNS(t *testing.T) {
	s := newRecipeSite(t, "Servers from DNS", "dnsmasq", "curl", "mkfs.ext4")
	s.rewrite("resolve 5", "resolve 1")
	s.shell("touch health")
	for _, addr := range []string{"10.0.1.1:8001", "10.0.1.1:8002", "10.0.1.2:8003"} {
		s.startServer(self(t), "status", addr, s.Dir)
	}
	const srv, a, b = "--srv-host=_http._tcp.web.example.com,", "--host-record=a.example.com,10.0.1.1,2001:db8::1", "--host-record=b.example.com,10.0.1.2"
	names := s.newNameServer()
	names.lists(a, srv+"a.example.com,8001,0,5", srv+"a.example.com,8002,0,5")
	s.startWithoutWarnings()

	const url = "http://10.0.0.10/health"
	curl := []string{"curl", "-sSf", url, url, url}
	s.clientGets(curl, "10.0.1.1:8001", "10.0.1.1:8002")
	names.lists(a, b, srv+"a.example.com,8002,0,5", srv+"b.example.com,8003,0,7")
	s.clientGets(curl, "10.0.1.2:8003")
	for _, m := range s.nodes {
		m.says("1 addr 10.0.1.1 port 8002 ", "servers")
		m.says("2 addr 10.0.1.2 port 8003 ", "servers")
	}
	holder := s.holder(s.nodes...)
	holder.until("server is no longer in DNS", func() (string, error) { return holder.pen.Log(), nil })
	holder.says("no difference", "diff")

	names.stop()
	holder.pen.Signal(syscall.SIGKILL)
	next := s.holder(s.others(holder)...)
	next.says("discovery_failed", "facts")
	s.clientGets(curl, "10.0.1.1:8002", "10.0.1.2:8003")
}

func TestSurvivorOfAPairFollowsDNS(t *testing.T) {
	_, err := exec.LookPath("dnsmasq")
	rig.Need(t, err == nil, "dnsmasq")
	pair, _, _ := strings.Cut(string(file(t, "examples/two.conf")), "\nserver ")
	s := newSiteWith(t, 2, pair+"\nresolve 1\ndiscover app.example.com port 80 slots 0-1\n", readUnit(t, "pen.service"))
	names := s.newNameServer()
	names.lists("--host-record=app.example.com,10.0.1.1,2001:db8::1")
	s.startAll()
	for _, m := range s.nodes {
		m.says("0 addr 10.0.1.1 port 80 ", "servers")
		m.says("1 addr 2001:db8::1 port 80 ", "servers")
	}

	dead := s.holder(s.nodes...)
	survivor := s.others(dead)[0]
	dead.pen.Signal(syscall.SIGKILL)
	survivor.says("HOLDER(fallback)", "cluster")
	names.lists("--host-record=app.example.com,10.0.1.2")
	s.clientGets([]string{"curl", "-sS", "http://10.0.0.10/"}, "web2")

	names.stop() // so that the other node can learn it only from the survivor
	dead.start()
	dead.says("0 addr 10.0.1.2 port 80 ", "servers")
}
