//go:build linux

package deploy

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// The recipes run as they stand on their page: the lab has their addresses.

// docsPage is the text of a page in docs.
func docsPage(t testing.TB, page string) []byte { return file(t, "../docs/"+page) }

// recipe returns the pen.conf and the site.conf of a section of recipes.md. Lines for the former
// are added to the file at the head of the page, unless they are a whole file.
func recipe(t testing.TB, heading string) (own, shared string) {
	t.Helper()
	page := docsPage(t, "recipes.md")
	own = blocks(t, string(page), "pen")[0]
	for _, text := range blocks(t, first(t, "(?ms)^## "+regexp.QuoteMeta(heading)+"$(.*?)(?:^## |\\z)", page), "pen") {
		switch {
		case shared == "" && strings.Contains("\n"+text, "\nlisten "):
			shared = text
		case strings.Contains(text, "stored_config"):
			own = text
		default:
			own += text
		}
	}
	return own, shared
}

// recipeCommands returns the first block of shell commands in a section of recipes.md.
func recipeCommands(t testing.TB, heading string) string {
	t.Helper()
	return first(t, "(?ms)^## "+regexp.QuoteMeta(heading)+"$.*?^```sh\n(.*?)^```$", docsPage(t, "recipes.md"))
}

func TestEveryRecipeHasATest(t *testing.T) {
	files, err := filepath.Glob("recipes*_test.go")
	must(t, err)
	var tests []byte
	for _, name := range files {
		text, err := os.ReadFile(name)
		must(t, err)
		tests = append(tests, text...)
	}
	for _, m := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllSubmatch(docsPage(t, "recipes.md"), -1) {
		if !strings.Contains(string(tests), fmt.Sprintf("newRecipeSite(t, %q", m[1])) {
			t.Errorf("no test runs the recipe %q", m[1])
		}
	}
}

func needPrograms(t *testing.T, programs ...string) {
	t.Helper()
	for _, program := range programs {
		_, err := exec.LookPath(program)
		rig.Need(t, err == nil, program)
	}
}

// newRecipeSite builds a lab with a recipe on its nodes, if the programs are installed.
func newRecipeSite(t *testing.T, heading string, programs ...string) *site {
	t.Helper()
	needPrograms(t, append(programs, "curl", "promtool")...)
	own, shared := recipe(t, heading)
	s := newSiteWith(t, len(strings.Fields(first(t, `(?m)^peers (.*)$`, []byte(own)))), own, readUnit(t, "pen.service"))
	rig.WriteFile(t, s.nodes[0].at("etc"), "site.conf", shared)
	s.rewrite("stored_config", fmt.Sprint("stored_config\nmetrics ", metricsPort))
	t.Cleanup(func() {
		if !s.wasHealthy && !t.Failed() && !t.Skipped() {
			t.Error("the test of a recipe must call isHealthy while all servers run")
		}
	})
	for _, m := range s.nodes { // Linux's default; --check warns of a listener within the lab's range
		_, err := m.Run(t.Context(), "sh", "-c", "echo 32768 60999 >/proc/sys/net/ipv4/ip_local_port_range")
		must(t, err)
	}
	return s
}

var warningOfAnyPair = regexp.MustCompile(`.*: warning: two peers: .*\n?`)

// startWithoutWarnings starts all nodes and applies site.conf. Neither file may cause a warning, and
// the site must be healthy.
func (s *site) startWithoutWarnings() {
	s.t.Helper()
	if out := s.checked(s.nodes[0]); warningOfAnyPair.ReplaceAllString(out, "") != "" {
		s.t.Errorf("--check says %s", out)
	}
	s.startAll()
	s.applyWithoutWarnings()
	s.isHealthy()
	poll.Until(s.t, patience, s.isAtRest, "not all nodes are eligible with the revision")
}

// applyWithoutWarnings types the command at the head of the recipes, on the node that has site.conf.
func (s *site) applyWithoutWarnings() {
	s.t.Helper()
	out := s.nodes[0].types(blocks(s.t, string(docsPage(s.t, "recipes.md")), "sh")[0])
	if strings.Contains(out, "warning: site.conf") { // others may be about a slow node
		s.t.Errorf("apply says %s", out)
	}
	for _, m := range s.nodes {
		m.says("site.conf", "revisions", "files")
	}
}

// rewrite edits site.conf, and pen.conf on all nodes.
func (s *site) rewrite(old, with string) {
	s.t.Helper()
	found := false
	for _, m := range s.nodes {
		names, err := filepath.Glob(m.at("etc/*.conf"))
		must(s.t, err)
		for _, name := range names {
			text, err := os.ReadFile(name)
			must(s.t, err)
			must(s.t, os.WriteFile(name, []byte(strings.Replace(string(text), old, with, 1)), 0o644))
			found = found || strings.Contains(string(text), old)
		}
	}
	if !found {
		s.t.Fatalf("no file has %q", old)
	}
}

// clientGets runs a client until it ends well and prints all of want.
func (s *site) clientGets(argv []string, want ...string) {
	s.t.Helper()
	s.clientEnds(argv, true, want...)
}

// clientEnds runs a client until it succeeds or fails as expected, and prints all of want.
func (s *site) clientEnds(argv []string, succeeds bool, want ...string) {
	s.t.Helper()
	var out string
	var err error
	poll.Until(s.t, patience, func() bool {
		ctx, cancel := context.WithTimeout(s.t.Context(), patience)
		defer cancel()
		if out, err = s.RunClient(ctx, argv...); err != nil {
			out += err.Error()
		}
		return (err == nil) == succeeds && !slices.ContainsFunc(want, func(w string) bool { return !strings.Contains(out, w) })
	}, func() string { return fmt.Sprintf("%q: got %q, want %q", argv, out, want) })
}

// workDir makes a directory in the lab that belongs to nobody.
func (s *site) workDir(name string) string {
	dir := filepath.Join(s.Dir, name)
	must(s.t, os.Mkdir(dir, 0o755))
	must(s.t, os.Chown(dir, nobody, nobody))
	return dir
}

// certificate writes www.pem, for www.example.com and the virtual address, and returns its path.
func (s *site) certificate() string {
	s.t.Helper()
	const command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=www.example.com " +
		"-addext subjectAltName=DNS:www.example.com,IP:10.0.0.10 -out www.crt -keyout www.key && cat www.crt www.key >www.pem"
	s.shell(command)
	return filepath.Join(s.Dir, "www.pem")
}

// shell runs a command in the lab's directory.
func (s *site) shell(command string) {
	s.t.Helper()
	cmd := exec.CommandContext(s.t.Context(), "sh", "-ec", command)
	cmd.Dir = s.Dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

func TestRecipeForAWebSite(t *testing.T) {
	s := newRecipeSite(t, "A web site with TLS", "nginx", "curl", "openssl")
	pem, acme := s.certificate(), s.workDir("acme")
	s.shell("install -m 0600 www.pem " + s.nodes[0].at("etc"))
	s.shell("mkdir -p acme/.well-known/acme-challenge && echo proof >acme/.well-known/acme-challenge/token")
	s.rewrite("/var/www/acme", acme)
	s.startServer("nginx", "-p", s.Dir, "-e", "stderr", "-c", rig.WriteFile(t, s.Dir, "nginx.conf", `
daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off;
	server { listen 10.0.1.1:8080; if (-f `+s.Dir+`/broken) { return 503; } return 200; }
	server {
		listen 10.0.1.2:8080;
		if ($host != www.example.com) { return 421; }
		return 200 "$server_addr $http_x_forwarded_proto $http_x_forwarded_for $uri";
	}
}`))
	s.startWithoutWarnings()
	s.shell("touch broken") // the first server fails its check

	curl := []string{"curl", "-sS", "--cacert", pem, "--connect-to", "::10.0.0.10:", "-w", " %{http_version}"}
	s.clientGets(append(curl, "-L", "http://www.example.com/shop"), "10.0.1.2 https 10.0.0.100 /shop 2")
	s.clientGets(append(curl, "--http1.1", "https://www.example.com/"), "10.0.1.2 https 10.0.0.100 / 1.1")
	s.clientGets(append(curl, "http://www.example.com/.well-known/acme-challenge/token"), "proof")
}

// postgresBin returns the directory of PostgreSQL's programs.
func postgresBin(t *testing.T) string {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	rig.Need(t, len(found) > 0, "postgresql")
	return found[len(found)-1]
}

// startPostgres starts a primary on 10.0.1.1 and its replica on 10.0.1.2, with these lines in
// pg_hba.conf. The user lb has the password "secret".
func (s *site) startPostgres(bin, hba string) {
	s.t.Helper()
	asNobody := fmt.Sprintf("setpriv --reuid %[1]d --regid %[1]d --clear-groups ", nobody)
	data := s.workDir("data")
	s.shell(asNobody + bin + "/initdb --no-sync -U postgres -A trust data/1")
	s.shell(`echo "CREATE USER lb PASSWORD 'secret'" | ` + asNobody + bin + "/postgres --single -F -D data/1 postgres")
	s.shell("echo 'host replication all 10.0.1.0/24 trust\n" + hba + "' >>data/1/pg_hba.conf; cp -a data/1 data/2; touch data/2/standby.signal")
	for _, n := range []string{"1", "2"} {
		postgres := s.startServer(append(strings.Fields(asNobody), bin+"/postgres", "-D", data+"/"+n, "-h", "10.0.1."+n, "-k", "", "-F",
			"-c", "shared_buffers=1MB", "-c", "primary_conninfo=host=10.0.1.1 user=postgres")...)
		s.t.Cleanup(func() { // so that it ends its children
			postgres.Signal(syscall.SIGQUIT)
			postgres.Wait(patience)
		})
	}
}

func TestRecipeForSurvivingSessions(t *testing.T) {
	rig.Slow(t)
	bin := postgresBin(t)
	s := newRecipeSite(t, "PostgreSQL sessions that survive a failure", "setpriv", bin+"/postgres", bin+"/psql")
	s.unit = readUnit(t, "pen.service", "survive.conf")
	s.startPostgres(bin, "host all postgres 10.0.1.10/32 trust\nhost postgres lb 10.0.1.0/24 scram-sha-256")
	s.shell("echo secret | install -m 0600 /dev/stdin " + s.nodes[0].at("etc/postgres.password"))
	s.rewrite("health_timeout 3", "health_timeout 15")
	s.startWithoutWarnings()

	psql := []string{bin + "/psql", "-XAt", "-h", "10.0.0.10", "-U", "postgres", "-c", "SELECT host(inet_server_addr()), pg_backend_pid()"}
	s.clientGets(psql, "10.0.1.1|")
	session := rig.Start(t, s.Dir, "ip", slices.Concat([]string{"netns", "exec", s.ClientNamespace()}, psql,
		[]string{"-c", `\! until [ -e failed ] || [ ! -d data ]; do sleep 0.1; done`}, psql[len(psql)-2:])...)
	holder := s.holder(s.nodes...)
	holder.says("1 of 1 connection", "cluster")
	s.others(holder)[0].says("survive_records 1\n", "counters")
	must(t, holder.PowerOff())
	s.shell("touch failed")
	status, ended := session.Wait(patience)
	if rows := strings.Fields(session.Stdout()); !ended || status != 0 || len(rows) != 2 || rows[0] != rows[1] {
		t.Errorf("got %q, %q, want the same session before and after the power cut", rows, session.Stderr())
	}
}

func TestRecipeForPatroni(t *testing.T) {
	rig.Slow(t)
	bin := postgresBin(t)
	s := newRecipeSite(t, "PostgreSQL with Patroni", "setpriv", bin+"/postgres", bin+"/psql")
	s.startPostgres(bin, "host all all 10.0.1.0/24 trust")
	for _, n := range []string{"1", "2"} {
		s.startServer(self(t), "status", "10.0.1."+n+":8008", s.workDir("patroni"+n))
	}
	third := s.startServer(self(t), "status", "10.0.1.3:8008", s.workDir("patroni3"))
	thirdsPort := s.startServer(self(t), "serve", "10.0.1.3:5432")
	s.shell("touch patroni1/primary patroni2/replica patroni3/replica")
	s.startWithoutWarnings()
	third.Kill() // it has no database
	thirdsPort.Kill()
	s.holder(s.nodes...).says("state failed", "service", "primary", "server", "1") // until then it may get clients

	psql := func(port, query string) []string {
		return []string{bin + "/psql", "-XAt", "-h", "10.0.0.10", "-p", port, "-U", "postgres", "-c", query}
	}
	const role = "SELECT host(inet_server_addr()), pg_is_in_recovery()"
	s.clientGets(psql("5432", role), "10.0.1.1|f")
	s.clientGets(psql("5433", role), "10.0.1.2|t")

	session := rig.Start(t, s.Dir, "ip", append([]string{"netns", "exec", s.ClientNamespace()}, psql("5432", "SELECT pg_sleep(600)")...)...)
	s.clientGets(psql("5432", "SELECT 'asleep' FROM pg_stat_activity WHERE wait_event = 'PgSleep'"), "asleep")
	s.shell("rm patroni1/primary")
	if _, ended := session.Wait(patience); !ended {
		t.Error("a session stays on the old primary")
	}
	s.clientEnds(psql("5432", role), false, "10.0.0.10")

	s.clientGets(psql("5433", "SELECT pg_promote()"), "t")
	s.shell("mv patroni2/replica patroni2/primary")
	s.clientGets(psql("5432", role), "10.0.1.2|f")

	// With two replicas, the second connection that Ctrl-C opens reaches the same one.
	s.shell("touch patroni1/replica patroni2/replica")
	for _, name := range []string{"db1", "db2"} {
		s.holder(s.nodes...).says("state up", "service", "replicas", "server", name)
	}
	session = rig.Start(t, s.Dir, "ip", append([]string{"netns", "exec", s.ClientNamespace()},
		psql("5433", "DO 'BEGIN RAISE NOTICE ''asleep''; PERFORM pg_sleep(600); END'")...)...)
	poll.Until(t, patience, func() bool { return strings.Contains(session.Stderr(), "asleep") }, func() string {
		return fmt.Sprintf("the query does not start: %s", session.Stderr())
	})
	session.Signal(syscall.SIGINT)
	if session.Wait(patience); !strings.Contains(session.Stderr(), "canceling statement") {
		t.Errorf("Ctrl-C does not cancel the query: %s", session.Stderr())
	}
}

func TestRecipeForKubernetes(t *testing.T) {
	s := newRecipeSite(t, "The Kubernetes API", "curl", "openssl")
	pem := s.certificate()
	for _, m := range s.nodes {
		s.shell(fmt.Sprintf("cd %s; touch livez readyz version", m.Dir))
		_, err := m.Start(self(t), "status", m.Addr.String()+":6443", m.Dir, pem)
		must(t, err)
	}
	s.startWithoutWarnings()

	// Three connections in a row meet each server that is in service.
	const url = "https://10.0.0.10:8443/version"
	curl := []string{"curl", "-sSf", "--cacert", pem, "--http1.1", "-H", "Connection: close", url, url, url}
	s.clientGets(curl, "10.0.0.11:6443", "10.0.0.12:6443", "10.0.0.13:6443")
	for _, m := range s.nodes[:2] { // they shut down, and still answer
		must(t, os.Remove(m.at("readyz")))
	}
	s.clientGets(curl, strings.Repeat("10.0.0.13:6443\n", 3))
}

// The head of the manifest has `pen --init` write what the recipe has.
func TestManifestAgreesWithItsRecipe(t *testing.T) {
	manifest := file(t, "kubernetes.yaml")
	ports := strings.Fields(first(t, `(?m)^#\s+(\d+ 10\.\S+:6443.*)$`, manifest))
	want := []string{
		"peers " + strings.ReplaceAll(first(t, `--peers (\S+)`, manifest), ",", " "), "vip " + first(t, `--vip (\S+)`, manifest),
		"health " + first(t, `--health '(.*)'`, manifest), "listen " + ports[0],
	}
	for i, server := range ports[1:] {
		want = append(want, fmt.Sprintf("server api%d %s", i+1, server))
	}
	own, shared := recipe(t, "The Kubernetes API")
	lines := strings.Split(own+shared, "\n")
	for _, line := range want {
		if !slices.Contains(lines, line) {
			t.Errorf("the manifest asks for %q, the recipe does not", line)
		}
	}
}

func TestRecipeForDNS(t *testing.T) {
	s := newRecipeSite(t, "DNS", "dnsmasq", "dig")
	for _, n := range []string{"1", "2"} {
		s.startServer("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--pid-file=", "--log-facility=-", "--no-resolv", "--no-hosts",
			"--bind-interfaces", "--listen-address=10.0.1."+n, "--host-record=www.example.com,192.0.2."+n)
	}
	s.startWithoutWarnings()
	for _, protocol := range []string{"+notcp", "+tcp"} {
		s.clientGets([]string{"dig", "+short", "+tries=1", protocol, "@10.0.0.10", "www.example.com", "www.example.com"}, "192.0.2.1\n", "192.0.2.2\n")
	}
}

// TestRecipeForMail also runs the manual's program for notify_servers, with no more rights than the
// unit leaves.
func TestRecipeForMail(t *testing.T) {
	s := newRecipeSite(t, "Mail", "exim4", "curl")
	spool := s.workDir("spool")
	exim := rig.WriteFile(t, s.Dir, "exim.conf", fmt.Sprintf(`spool_directory = %[1]s
log_file_path = %[1]s/%%s.log
pid_file_path =
primary_hostname = mx.example.com
exim_user = nobody
exim_group = nogroup
keep_environment =
tls_advertise_hosts =
acl_smtp_rcpt = accept
queue_only
`, spool))
	start := func(host string) *rig.Process {
		return s.startServer("exim4", "-C", exim, "-bdf", "-oX", host+".25:"+host+".587")
	}
	start("10.0.1.1")
	second := start("10.0.1.2")
	script := first(t, "(?ms)^## Notifications$.*?^```sh\n(.*?)^```$", docsPage(t, "monitoring.md"))
	notify := filepath.Join(s.Dir, "notify")
	must(t, rig.WriteProgram(notify, []byte(strings.Replace(script, "smtp://mail.example.com", "smtp://10.0.1.1", 1))))
	s.rewrite("stored_config", "stored_config\nnotify_servers "+notify)
	s.startWithoutWarnings()

	send := func(port, text string) []string {
		letter := rig.WriteFile(t, s.Dir, "letter", "Subject: "+text+"\r\n\r\n"+text+"\r\n")
		return []string{"curl", "-sS", "smtp://10.0.0.10:" + port, "--mail-from", "a@example.org", "--mail-rcpt", "b@example.com", "-T", letter}
	}
	queue := []string{"grep", "-rh", "Subject:", spool}
	for _, port := range []string{"25", "587"} {
		s.clientGets(send(port, "through port "+port))
		s.clientGets(queue, "through port "+port)
	}
	second.Kill()
	for range 2 { // one of them is the dead server's turn
		s.clientGets(send("25", "after a failure"))
	}
	s.clientGets(queue, "after a failure", "smtp: server mx2 is down")
}

func TestRecipeForTwoActiveNodes(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	twoActiveNodes(t, newRecipeSite(t, "Two active nodes"))
}
