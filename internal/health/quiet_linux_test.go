package health

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sync/errgroup"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/servers"
)

// The suite "health checks by real server": Debian's servers, with passwords and TLS on. Each row
// gives a check and its verdict. The rows that are not noisy share 200 checks, which must leave the
// server's log and error counters as they were.

type row struct {
	check string
	at    string // which port of the server; empty: the usual one
	login Login
	name  string // that the server was given by
	want  string // part of the reason; empty: it passes
	noisy bool   // the server rightly complains, for instance of a wrong password
}

// realServer is a running one.
type realServer struct {
	ports map[string]*Server
	// complaints returns its log and its error counters.
	complaints func() string
}

const secret = "s3 cret'é"

var (
	account = Login{User: "lb", Password: secret}
	wrong   = Login{User: "lb", Password: "wrong"}
)

var suite = []struct {
	name  string
	start func(*testing.T) realServer
	rows  []row
}{
	{"MariaDB", startMariaDB, []row{
		{check: "mysql", login: account},
		{check: "mysql", login: Login{User: "open"}},
		{check: "mysql", noisy: true},
		{check: "mysql", login: wrong, want: `the check cannot log in: "Access denied for user 'lb'`, noisy: true},
	}},
	{"PostgreSQL", startPostgreSQL, []row{
		{check: "postgres"},
		{check: "postgres", login: account},
		{check: "postgres primary", login: account},
		{check: "postgres primary", login: Login{User: "old", Password: secret}},
		{check: "postgres primary", login: Login{User: "clear", Password: secret}},
		{check: "postgres primary", login: Login{User: "open"}},
		{check: "postgres primary", want: `the check cannot log in: "it asks for a password" (see health_user`},
		{check: "postgres primary", login: Login{User: "open", Database: "template1"}},
		{check: "postgres primary", login: Login{User: "open", Database: "absent"}, want: `does not exist" (see health_database)`, noisy: true},
		{check: "postgres", at: "standby"},
		{check: "postgres primary", at: "standby", login: account, want: "a standby, not the primary"},
		{check: "postgres primary", login: Login{User: "plain"}, noisy: true},
		{check: "postgres", login: wrong, want: "password authentication failed", noisy: true},
	}},
	{"Redis", startRedis, []row{
		{check: "redis", login: Login{Password: secret}},
		{check: "redis primary", login: account},
		{check: `tcp AUTH\x20"s3\x20cret'é"\r\nPING\r\n +PONG`},
		{check: `tcp PING\r\nQUIT\r\n +PONG`, want: `the answer "-NOAUTH`, noisy: true},
		{check: "redis", at: "replica", login: Login{Password: secret}},
		{check: "redis primary", at: "replica", login: Login{Password: secret}, want: "a replica, not the primary"},
		{check: "redis", at: "stale", login: Login{Password: secret}, want: `Redis says "MASTERDOWN`, noisy: true},
		{check: "redis", noisy: true},
		{check: "redis primary", want: `the check cannot log in: "NOAUTH`, noisy: true},
		{check: "redis", login: wrong, want: `the check cannot log in: "WRONGPASS`, noisy: true},
	}},
	{"nginx", startNginx, []row{
		{check: "tcp"},
		{check: "http /"},
		{check: "http /private", want: "HTTP 401 instead of 200-399"},
		{check: "tls", at: "tls", name: "shop.test"},
		{check: "https / body shop.test", at: "tls", name: "shop.test."},
		{check: "tls", at: "tls", want: "unrecognized name", noisy: true},
	}},
	{"Exim", startExim, []row{{check: "smtp"}, {check: `tcp "" 220\x20`, noisy: true}}},
	{"slapd", startSlapd, []row{{check: "ldap"}, {check: "tls", at: "tls"}}},
	{"dnsmasq", startDnsmasq, []row{{check: "dns shop.test"}, {check: "dns shop.test", at: "udp"}}},
}

func TestChecksByRealServer(t *testing.T) {
	for _, kind := range suite {
		t.Run(kind.name, func(t *testing.T) {
			t.Parallel()
			running := kind.start(t)
			quiet := slices.DeleteFunc(slices.Clone(kind.rows), func(r row) bool { return r.noisy })
			before := running.complaints()
			var checks errgroup.Group
			checks.SetLimit(8) // a conversation with Exim takes 0.2 s
			for i := range 200 {
				checks.Go(func() error { return quiet[i%len(quiet)].try(t, running) })
			}
			if err := checks.Wait(); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(before, running.complaints()); diff != "" {
				t.Errorf("the server complains:\n%s", diff)
			}
			for _, r := range kind.rows {
				if err := r.try(t, running); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func (r row) try(t *testing.T, running realServer) error {
	s := *running.ports[r.at]
	s.Login, s.Name = r.login, r.name
	if got, _ := result(t, &s, r.check); (got == "") != (r.want == "") || !strings.Contains(got, r.want) {
		return fmt.Errorf("%+v: got %q", r, got)
	}
	return nil
}

// logged waits until a server has written a text to its standard error or output.
func logged(t *testing.T, p *rig.Process, text string) {
	t.Helper()
	poll.Until(t, 30*time.Second, func() bool { return strings.Contains(p.Stdout()+p.Stderr(), text) }, func() string {
		return fmt.Sprintf("the server does not log %q", text)
	})
}

func startMariaDB(t *testing.T) realServer {
	m := servers.StartMariaDB(t, "127.0.0.1", "--skip-name-resolve")
	quoted := strings.ReplaceAll(secret, "'", "''")
	m.SQL(fmt.Sprintf(`SET NAMES utf8mb4; CREATE USER open; CREATE USER lb IDENTIFIED BY '%s' REQUIRE SSL`, quoted))
	return realServer{map[string]*Server{"": at(m.Port)}, m.Complaints}
}

func startPostgreSQL(t *testing.T) realServer {
	w := servers.NewHome(t, "postgres")
	if err := os.Chmod(w.File("pair.pem", rig.Certificate(t)), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Run("initdb", "-D", "{dir}/data", "-U", "root", "--no-sync", "--no-locale", "-E", "UTF8")
	w.File("data/pg_hba.conf", `local all all trust
		local replication all trust
		hostssl all open 127.0.0.1/32 trust
		hostssl all old 127.0.0.1/32 md5
		hostssl all clear 127.0.0.1/32 password
		hostnossl all plain 127.0.0.1/32 trust
		hostssl all lb,pen 127.0.0.1/32 scram-sha-256
		`)
	start := func(data string) (*rig.Process, int) {
		port := rig.NewPort(t)
		p := w.Start("postgres", "-D", "{dir}/"+data, "-p", fmt.Sprint(port), "-h", "127.0.0.1", "-k", "{dir}", "--fsync=off", "--log_checkpoints=off",
			"--ssl=on", "--ssl_cert_file={dir}/pair.pem", "--ssl_key_file={dir}/pair.pem")
		logged(t, p, "ready to accept")
		return p, port
	}
	primary, port := start("data")
	sql := func(statements string) string {
		return w.Run("psql", "-h", "{dir}", "-p", fmt.Sprint(port), "-U", "root", "-d", "dbname=postgres client_encoding=UTF8", "-Atc", statements)
	}
	sql(fmt.Sprintf(`CREATE USER open; CREATE USER plain; CREATE USER lb PASSWORD $$%s$$; CREATE USER clear PASSWORD $$%[1]s$$;
		SET password_encryption = md5; CREATE USER old PASSWORD $$%[1]s$$`, secret))
	w.Run("pg_basebackup", "-h", "{dir}", "-p", fmt.Sprint(port), "-U", "root", "-D", "{dir}/standby", "--no-sync", "--checkpoint=fast", "--write-recovery-conf")
	standby, standbyPort := start("standby")
	logged(t, standby, "started streaming")
	return realServer{map[string]*Server{"": at(port), "standby": at(standbyPort)}, func() string {
		return sql("SELECT sum(sessions_abandoned), sum(sessions_fatal) FROM pg_stat_database") + primary.Stderr() + standby.Stderr()
	}}
}

func startRedis(t *testing.T) realServer {
	w := servers.NewHome(t, "redis-server")
	start := func(args ...string) (*rig.Process, int) {
		port := rig.NewPort(t)
		p := w.Start("redis-server", append([]string{"--port", fmt.Sprint(port), "--bind", "127.0.0.1", "--save", "", "--requirepass", secret}, args...)...)
		logged(t, p, "Ready to accept")
		return p, port
	}
	primary, port := start("--user", "lb", "on", ">"+secret, "+ping", "+role", "--repl-diskless-sync-delay", "0")
	replica, replicaPort := start("--replicaof", "127.0.0.1", fmt.Sprint(port), "--masterauth", secret)
	_, stalePort := start("--replicaof", "127.0.0.1", fmt.Sprint(rig.NewPort(t)), "--replica-serve-stale-data", "no")
	logged(t, replica, "Finished with success")
	logged(t, primary, "succeeded")
	return realServer{map[string]*Server{"": at(port), "replica": at(replicaPort), "stale": at(stalePort)}, func() (all string) {
		for _, port := range []int{port, replicaPort} {
			all += w.Run("redis-cli", "-p", fmt.Sprint(port), "--no-auth-warning", "-a", secret, "INFO", "errorstats")
		}
		for line := range strings.Lines(primary.Stdout() + replica.Stdout()) {
			if strings.Contains(line, " # ") { // a warning
				all += line
			}
		}
		return all
	}}
}

func startNginx(t *testing.T) realServer {
	w := servers.NewHome(t, "nginx")
	w.File("pair.pem", rig.Certificate(t))
	plain, secure := rig.NewPort(t), rig.NewPort(t)
	p := w.Start("nginx", "-e", "stderr", "-p", "{dir}", "-c", w.File("conf", fmt.Sprintf(`
		daemon off; master_process off; pid {dir}/pid; error_log stderr warn; events {}
		http {
			access_log off; client_body_temp_path {dir}/b; proxy_temp_path {dir}/p; fastcgi_temp_path {dir}/f; uwsgi_temp_path {dir}/u; scgi_temp_path {dir}/s;
			server { listen 127.0.0.1:%d ssl default_server; ssl_reject_handshake on; }
			server {
				listen 127.0.0.1:%[1]d ssl; listen 127.0.0.1:%d; server_name shop.test; ssl_certificate {dir}/pair.pem; ssl_certificate_key {dir}/pair.pem;
				location = / { return 200 $host; }
				location /private { auth_basic private; auth_basic_user_file /dev/null; }
			}
		}`, secure, plain)))
	becomes(t, at(plain), "http /", "")
	return realServer{map[string]*Server{"": at(plain), "tls": at(secure)}, p.Stderr}
}

func startExim(t *testing.T) realServer {
	w := servers.NewHome(t, "exim4")
	w.File("pair.pem", rig.Certificate(t))
	port := rig.NewPort(t)
	p := w.Start("exim4", "-bdf", "-oX", fmt.Sprintf("127.0.0.1.%d", port), "-C", w.File("conf", `
		spool_directory = {dir}
		log_file_path = {dir}/%s.log
		primary_hostname = mail.test
		pid_file_path =
		exim_user = nobody
		exim_group = nogroup
		keep_environment =
		tls_certificate = {dir}/pair.pem
		helo_lookup_domains =
		log_selector = +smtp_protocol_error +smtp_syntax_error
		acl_smtp_helo = helo
		begin acl
		helo:
		  accept condition = ${if eq{$sender_helo_name}{[$sender_host_address]}}
		`))
	becomes(t, at(port), "smtp", "")
	return realServer{map[string]*Server{"": at(port)}, func() string {
		log, _ := os.ReadFile(filepath.Join(w.Dir, "main.log"))
		return string(log) + p.Stderr()
	}}
}

func startSlapd(t *testing.T) realServer {
	w := servers.NewHome(t, "slapd")
	w.File("pair.pem", rig.Certificate(t))
	plain, secure := rig.NewPort(t), rig.NewPort(t)
	conf := w.File("conf", "disallow bind_anon\nTLSCertificateFile {dir}/pair.pem\nTLSCertificateKeyFile {dir}/pair.pem\npidfile {dir}/pid\n")
	p := w.Start("slapd", "-d", "none", "-f", conf, "-h", fmt.Sprintf("ldap://127.0.0.1:%d ldaps://127.0.0.1:%d", plain, secure))
	logged(t, p, "slapd starting")
	becomes(t, at(plain), "ldap", "")
	return realServer{map[string]*Server{"": at(plain), "tls": at(secure)}, p.Stderr}
}

func startDnsmasq(t *testing.T) realServer {
	const host = "127.0.0.3" // a port for tests is taken for datagrams at the usual one
	w := servers.NewHome(t, "dnsmasq")
	port := rig.NewPort(t)
	p := w.Start("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--port", fmt.Sprint(port), "--listen-address="+host, "--bind-interfaces",
		"--address=/shop.test/10.0.0.1", "--log-facility=-", "--pid-file={dir}/pid", "--user=", "--group=")
	tcp, udp := atAddress(fmt.Sprintf("%s:%d", host, port)), atAddress(fmt.Sprintf("%s:%d", host, port))
	udp.UDP = true
	logged(t, p, "cleared cache")
	return realServer{map[string]*Server{"": tcp, "udp": udp}, p.Stderr}
}
