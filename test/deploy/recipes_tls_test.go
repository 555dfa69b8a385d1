//go:build linux

package deploy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// staffCommands make a CA, its clients ann and eve, a list that revokes eve, and a wildcard certificate.
const staffCommands = `new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90"
leaf="$new -CA staff.pem -CAkey staff.key -addext basicConstraints=CA:FALSE"
$new -subj /CN=staff -out staff.pem -keyout staff.key
for who in ann eve; do $leaf -subj /CN=$who -out $who.crt -keyout $who.key; done
$leaf -subj /CN=all -addext 'subjectAltName=DNS:*.example.com' -out all.crt -keyout all.key
$leaf -subj /CN=vault -addext subjectAltName=DNS:vault.example.com -out vault.crt -keyout vault.key
printf '[ca]\ndatabase = index.txt\n' >ca.cnf; touch index.txt
ca="openssl ca -config ca.cnf -name ca -cert staff.pem -keyfile staff.key -md sha256"
$ca -revoke eve.crt; $ca -gencrl -crldays 90 -out revoked.pem
`

// namesPage fetches the other two names, which a browser tries on the page's own connection.
const namesPage = `<body><script>for (const name of ["admin", "vault"]) {
const r = new XMLHttpRequest(); r.open("GET", "https://" + name + ".example.com/", false); r.withCredentials = true;
try { r.send(); document.write(name + " says " + r.responseText); } catch { document.write(name + " fails"); } }</script>`

func TestRecipeForTLSByName(t *testing.T) {
	rig.Slow(t)
	s := newRecipeSite(t, "Client certificates and passthrough on one port", "nginx", "curl", "openssl")
	ca := rig.NewPebble(t, rig.PebbleConfig{Host: lab.ClientsRouter, Site: lab.VIP, HTTPPort: 80, TLSPort: 443, Lifetime: 90 * 86400, In: s.OnClients})
	s.shell(staffCommands + "install -m 0644 " + ca.CAFile + " ca.pem; cp staff.pem revoked.pem all.crt all.key " + s.nodes[0].at("etc"))
	s.rewrite("acme_account", "acme_server "+ca.Directory+"\nacme_ca_file "+s.Dir+"/ca.pem\nacme_account")
	rig.WriteFile(t, s.Dir, "page.html", namesPage)
	s.startServer("nginx", "-p", s.Dir, "-e", "stderr", "-c", rig.WriteFile(t, s.Dir, "nginx.conf", `
daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; keepalive_timeout 600; types { text/html html; } default_type text/plain;
	add_header Access-Control-Allow-Origin https://www.example.com; add_header Access-Control-Allow-Credentials true;
	server {
		listen 10.0.1.1:8080; listen 10.0.1.2:8080; listen 10.0.1.3:8200 ssl http2;
		ssl_certificate vault.crt; ssl_certificate_key vault.key;
		location = /page.html { root .; }
		location / { return 200 "$server_addr $scheme [$http_x_client]\n"; }
	}
}`))
	s.startWithoutWarnings()
	ca.Await(t, "www.example.com", nil)
	s.clientGets([]string{"curl", "-sSkv", "--stderr", "-", "--connect-to", "::10.0.0.10:", "--cert", s.Dir + "/ann.crt", "--key", s.Dir + "/ann.key", "https://admin.example.com/"}, "Pebble")
	s.servesEachName("with ACME")

	s.rewrite("acme www.example.com admin.example.com", "ssl_certificate all.crt")
	s.applyWithoutWarnings()
	s.servesEachName("with a wildcard")
	s.browserGetsEachName(true)

	open := s.openVault()
	first := s.holder(s.nodes...)
	first.says("", "cluster", "transfer")
	second := s.holder(slices.DeleteFunc(slices.Clone(s.nodes), func(m *machine) bool { return m == first })...)
	open("after a planned move")
	s.servesEachName("after a planned move")
	s.browserGetsEachName(false)

	for _, m := range []*machine{second, first} {
		poll.Until(t, patience, s.isAtRest, "not all nodes are eligible")
		starts := strings.Count(m.pen.Log(), "pen serves")
		m.ask("upgrade") // the answer may not come
		poll.Until(t, 3*patience, func() bool { return strings.Count(m.pen.Log(), "pen serves") > starts }, "the node does not start again")
	}
	s.servesEachName("after an upgrade")
	s.browserGetsEachName(false)
}

// servesEachName asks for the recipe's names with curl and openssl.
func (s *site) servesEachName(when string) {
	s.t.Helper()
	s.t.Log(when)
	curl := []string{"curl", "-sSk", "-m", "5", "--connect-to", "::10.0.0.10:", "-w", "status %{http_code}"}
	as := func(who string, args ...string) []string {
		return slices.Concat(curl, []string{"--cert", s.Dir + "/" + who + ".crt", "--key", s.Dir + "/" + who + ".key"}, args)
	}
	const www, admin, vault = "https://www.example.com/", "https://admin.example.com/", "https://vault.example.com/"
	s.clientGets(append(curl, www), "10.0.1.1 http []")
	s.clientGets(as("ann", admin), "10.0.1.2 http [CN=ann]")
	s.clientGets(as("ann", "-L", "http://admin.example.com/"), "10.0.1.2 http [CN=ann]")
	s.clientEnds(append(curl, admin), false, "status 000")
	s.clientEnds(as("eve", admin), false, "status 000")
	s.clientGets(as("ann", "-H", "Host: admin.example.com", www), "status 421")
	s.clientGets(append(curl, "-H", "Host: vault.example.com", www), "status 421")
	s.clientGets(append(curl, vault), "10.0.1.3 https []")

	openssl := func(name, args string) []string {
		return []string{"sh", "-c", fmt.Sprintf(`cd %s; printf 'GET / HTTP/1.0\r\nHost: %[2]s.example.com\r\n\r\n' |
			timeout 10 openssl s_client -connect 10.0.0.10:443 -servername %[2]s.example.com -ign_eof %s 2>&1; true`, s.Dir, name, args)}
	}
	s.clientGets(openssl("www", ""), "No client certificate CA names sent", "10.0.1.1 http")
	s.clientGets(openssl("vault", "-CAfile staff.pem"), "subject=CN = vault", "Verification: OK", "10.0.1.3 https")
	for _, version := range []string{"-tls1_2", "-tls1_3"} {
		s.clientGets(openssl("admin", version+" -cert ann.crt -key ann.key -sess_out session"), "CA names\nCN = staff", "[CN=ann]")
		s.clientGets(openssl("admin", version+" -sess_in session"), "\nReused, ", "[CN=ann]")
		s.clientGets(openssl("www", version+" -sess_in session"), "\nNew, ", "10.0.1.1 http")
	}
}

// openVault connects to the passthrough name. The result sends another request on that connection, and closes it.
func (s *site) openVault() func(when string) {
	plain, err := s.Dial(s.t.Context(), "tcp", "10.0.0.10:443")
	must(s.t, err)
	conn := tls.Client(plain, &tls.Config{ServerName: "vault.example.com", InsecureSkipVerify: true})
	in := bufio.NewReader(conn)
	get := func(when string) {
		s.t.Helper()
		conn.SetDeadline(time.Now().Add(patience))
		io.WriteString(conn, "GET / HTTP/1.1\r\nHost: vault.example.com\r\n\r\n")
		response, err := http.ReadResponse(in, nil)
		if err != nil {
			s.t.Fatalf("the open connection, %s: %v", when, err)
		}
		defer response.Body.Close()
		io.Copy(io.Discard, response.Body)
	}
	get("at first")
	return func(when string) {
		s.t.Helper()
		defer conn.Close()
		get(when)
	}
}

// browserGetsEachName loads namesPage in Chromium, if that is installed. The browser has ann's certificate, and
// a policy in place of its dialogue.
func (s *site) browserGetsEachName(isFirst bool) {
	s.t.Helper()
	for _, program := range []string{"chromium", "certutil"} {
		if _, err := exec.LookPath(program); err != nil {
			s.t.Log("no browser here: apt-get install chromium libnss3-tools")
			return
		}
	}
	if isFirst {
		s.shell(`mkdir -p .pki/nssdb policy/policies/managed; db=sql:.pki/nssdb; certutil -d $db -N --empty-password
			certutil -d $db -A -n staff -t C,, -i staff.pem
			openssl pkcs12 -export -in ann.crt -inkey ann.key -passout pass: -out ann.p12; pk12util -d $db -i ann.p12 -W ''`)
		rig.WriteFile(s.t, s.Dir, "policy/policies/managed/a.json", `{"AutoSelectCertificateForUrls": ["{\"pattern\": \"*\", \"filter\": {}}"]}`)
	}
	misdirected := func() string {
		out, _ := s.holder(s.nodes...).ask("service", "front", "counters")
		return first(s.t, `refused_misdirected\s+(\d+)`, []byte(out))
	}
	before := misdirected()
	browser := `mount --bind "$0/policy" /etc/chromium && HOME=$0 TMPDIR=$0 exec chromium --headless --no-sandbox --disable-gpu --disable-quic ` +
		`--no-first-run --disable-background-networking --disable-component-update --disable-sync --user-data-dir="$(mktemp -d -p "$0")" ` +
		`--host-resolver-rules="MAP *.example.com 10.0.0.10, MAP * ~NOTFOUND" --dump-dom https://www.example.com/page.html`
	s.clientGets([]string{"unshare", "--mount", "sh", "-c", browser, s.Dir}, "admin says 10.0.1.2 http [CN=ann]", "vault says 10.0.1.3 https []")
	after := misdirected()
	s.t.Logf("the browser's requests took refused_misdirected from %s to %s", before, after)
	if after == before {
		s.t.Error("the browser has not tried the page's connection for the other names")
	}
}
