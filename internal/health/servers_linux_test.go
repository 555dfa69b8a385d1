package health

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/servers"
)

// Each check is tried with the real server: well, and ill in the ways in which it says so.

// at is the server at a port of this machine.
func at(port int) *Server { return atAddress(fmt.Sprintf("127.0.0.1:%d", port)) }

func atAddress(address string) *Server {
	return &Server{Address: address, Dial: func(ctx context.Context, network string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, network, address)
	}}
}

// becomes waits until a check says what is wanted: servers start and change in their own time.
func becomes(t testing.TB, s *Server, check, want string) {
	t.Helper()
	got := ""
	poll.Until(t, 30*time.Second, func() bool {
		got, _ = result(t, s, check)
		return got == want || (want != "" && strings.Contains(got, want))
	}, func() string { return fmt.Sprintf("%s: got %q, want %q", check, got, want) }, poll.Every(20*time.Millisecond))
}

func TestNginx(t *testing.T) {
	w := servers.NewHome(t, "nginx")
	w.File("pair.pem", rig.Certificate(t))
	plain, secure := rig.NewPort(t), rig.NewPort(t)
	conf := w.File("conf", fmt.Sprintf(`
		daemon off; master_process off; pid {dir}/pid; error_log stderr; events {}
		http {
			access_log {dir}/access; client_body_temp_path {dir}/b; proxy_temp_path {dir}/p; fastcgi_temp_path {dir}/f; uwsgi_temp_path {dir}/u; scgi_temp_path {dir}/s;
			server {
				listen 127.0.0.1:%d; listen 127.0.0.1:%d ssl; ssl_certificate {dir}/pair.pem; ssl_certificate_key {dir}/pair.pem;
				location = /well { return 200 "all is well\n"; }
				location = /ill { return 503; }
				location = /name { return 200 "$host $request_method"; }
				location = /away { return 302 /well; }
			}
		}`, plain, secure))
	w.Start("nginx", "-e", "stderr", "-p", "{dir}", "-c", conf)
	becomes(t, at(plain), "tcp", "")
	named := at(secure)
	named.Host = "localhost"
	for _, c := range []struct {
		server *Server
		check  string
		want   string
	}{
		{at(plain), "http /well", ""},
		{at(plain), `http /well 200 body all\x20is\x20well`, ""},
		{at(plain), `http /well body broken`, `HTTP 200, and its body lacks the expected text`},
		{at(plain), "http /away", ""},
		{at(plain), "http /away 200", "HTTP 302 instead of 200"},
		{at(plain), "http /ill", "HTTP 503 instead of 200-399"},
		{at(plain), "http /ill 500-599", ""},
		{at(plain), "http HEAD /well", ""},
		{at(plain), "http OPTIONS /name 200 405 body OPTIONS", ""},
		{at(plain), `http /name body 127.0.0.1`, ""},
		{named, `https /name body localhost`, ""},
		{named, "tls", ""},
		{at(secure), "tls", ""},
		{&Server{Dial: named.Dial, Host: "shop.test"}, "tls", `its certificate is for "localhost", not for shop.test`},
		{at(secure), "http /well", "HTTP 400: the server wants TLS at this port: set `ssl_servers` if pen is to encrypt, or else use `https` instead of `http`"},
		{at(plain), "https /well", "the server speaks HTTP without TLS at this port"},
		{at(plain), "tls", "the server speaks HTTP without TLS"},
		{at(plain), "redis", "the server speaks HTTP at this port, not Redis"},
		{at(plain), "ldap", "the server speaks HTTP at this port, not LDAP"},
	} {
		got, err := result(t, c.server, c.check)
		if got != c.want && (c.want == "" || !strings.HasPrefix(got, c.want)) {
			t.Errorf("%s: got %q, want %q (%v)", c.check, got, c.want, err)
		}
	}
	log, err := os.ReadFile(filepath.Join(w.Dir, "access"))
	if err != nil || strings.Contains(string(log), " 499 ") {
		t.Errorf("the server misses a client: %v\n%s", err, log)
	}
}

func TestHAProxy(t *testing.T) {
	w := servers.NewHome(t, "haproxy")
	w.File("pair.pem", rig.Certificate(t))
	plain, secure := rig.NewPort(t), rig.NewPort(t)
	conf := w.File("conf", fmt.Sprintf(`
defaults
	mode http
	timeout client 5s
	timeout server 5s
	timeout connect 5s
frontend f
	bind 127.0.0.1:%d
	bind 127.0.0.1:%d ssl crt {dir}/pair.pem
	http-request return status 200 if { path /well }
`, plain, secure))
	w.Start("haproxy", "-db", "-f", conf)
	becomes(t, at(plain), "http /well", "")
	becomes(t, at(plain), "http /", "HTTP 503 instead of 200-399")
	becomes(t, at(secure), "https /well", "")
	becomes(t, at(secure), "http /well", "accepted, then closed without an answer, as ports for TLS do")
}

func TestExim(t *testing.T) {
	w := servers.NewHome(t, "exim4")
	port := rig.NewPort(t)
	config := "spool_directory = {dir}\nlog_file_path = {dir}/%s.log\nprimary_hostname = mail.test\npid_file_path =\nexim_user = nobody\nexim_group = nogroup\nkeep_environment =\nhelo_lookup_domains =\n"
	conf := w.File("conf", config+"smtp_accept_max = 20\n")
	w.Start("exim4", "-C", conf, "-bdf", "-oX", fmt.Sprintf("127.0.0.1.%d", port))
	becomes(t, at(port), "smtp", "")
	becomes(t, at(port), "tls", "the server speaks SMTP or FTP without TLS at this port")
	becomes(t, at(port), "mysql", "the server speaks SMTP or FTP at this port, not MySQL")

	refusing := rig.NewPort(t)
	conf = w.File("refuse", config+"acl_smtp_connect = c\nacl_smtp_helo = h\nbegin acl\nc:\n accept\nh:\n deny message = not today\n")
	w.Start("exim4", "-C", conf, "-bdf", "-oX", fmt.Sprintf("127.0.0.1.%d", refusing))
	becomes(t, at(refusing), "smtp", `answer to EHLO "550 not today"`)
}

func TestPostgreSQL(t *testing.T) {
	w := servers.NewHome(t, "postgres")
	w.Run("initdb", "-D", "{dir}/data", "-A", "trust", "-U", "root", "--no-sync", "--no-locale")
	port := rig.NewPort(t)
	args := []string{"-D", "{dir}/data", "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories={dir}", "-c", "fsync=off", "-p", fmt.Sprint(port)}
	p := w.Start("postgres", args...)
	becomes(t, at(port), "postgres", "")
	becomes(t, at(port), "postgres primary", `the check cannot log in: "role \"pen\" does not exist"`)
	w.Run("psql", "-h", "{dir}", "-p", fmt.Sprint(port), "-U", "root", "-d", "postgres", "-c", "CREATE ROLE pen LOGIN")
	becomes(t, at(port), "postgres primary", "")
	becomes(t, at(port), "http /", "accepted, then closed without an answer")

	p.Signal(syscall.SIGINT)
	p.Wait(10 * time.Second)
	w.File("data/standby.signal", "")
	p = w.Start("postgres", args...)
	becomes(t, at(port), "postgres primary", "a standby, not the primary")
	becomes(t, at(port), "postgres", "")
	p.Signal(syscall.SIGINT)
	p.Wait(10 * time.Second)

	os.Remove(filepath.Join(w.Dir, "data/standby.signal"))
	w.File("data/pg_hba.conf", "host all all 127.0.0.1/32 scram-sha-256\n")
	w.Start("postgres", append(args, "-c", "max_connections=1", "-c", "superuser_reserved_connections=0", "-c", "max_wal_senders=0")...)
	becomes(t, at(port), "postgres", "")
	becomes(t, at(port), "postgres primary", "it asks for a password")
	// The one place is taken by a client that is asked for its password and says nothing. The check
	// before it may have left a moment ago.
	poll.Until(t, rig.Patience, func() bool {
		c, err := at(port).Dial(t.Context(), "tcp")
		if err != nil {
			return false
		}
		t.Cleanup(func() { c.Close() })
		writePostgres(c, 0, postgresStart(Login{}))
		asked := make([]byte, 1)
		_, err = io.ReadFull(c, asked)
		return err == nil && asked[0] == 'R'
	}, "the place can not be had")
	becomes(t, at(port), "postgres", `PostgreSQL error "53300": "sorry, too many clients already"`)
}

func TestRedis(t *testing.T) {
	w := servers.NewHome(t, "redis-server")
	port, replica := rig.NewPort(t), rig.NewPort(t)
	w.Start("redis-server", "--port", fmt.Sprint(port), "--bind", "127.0.0.1", "--save", "", "--requirepass", "secret")
	becomes(t, at(port), "redis", "")
	w.Start("redis-server", "--port", fmt.Sprint(replica), "--bind", "127.0.0.1", "--save", "", "--replicaof", "127.0.0.1 1", "--replica-serve-stale-data", "no")
	becomes(t, at(replica), "redis", `Redis says "MASTERDOWN Link with MASTER is down`)
}

func TestSlapd(t *testing.T) {
	w := servers.NewHome(t, "slapd")
	port := rig.NewPort(t)
	if err := os.Mkdir(filepath.Join(w.Dir, "db"), 0o700); err != nil {
		t.Fatal(err)
	}
	w.Own(filepath.Join(w.Dir, "db"))
	for _, extra := range []string{"", "disallow bind_anon\n"} {
		conf := w.File("conf", extra+"include /etc/ldap/schema/core.schema\nmodulepath /usr/lib/ldap\nmoduleload back_mdb\npidfile {dir}/pid\ndatabase mdb\nsuffix dc=test\ndirectory {dir}/db\n")
		p := w.Start("slapd", "-d", "0", "-f", conf, "-h", fmt.Sprintf("ldap://127.0.0.1:%d", port))
		becomes(t, at(port), "ldap", "")
		p.Signal(syscall.SIGTERM)
		p.Wait(10 * time.Second)
	}
}

func TestDnsmasq(t *testing.T) {
	const host = "127.0.0.3" // a port for tests is taken for datagrams at the usual one
	w := servers.NewHome(t, "dnsmasq")
	port := rig.NewPort(t)
	w.Start("dnsmasq", "--keep-in-foreground", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--port", fmt.Sprint(port), "--listen-address="+host, "--bind-interfaces",
		"--address=/shop.test/10.0.0.1", "--local=/none.test/", "--pid-file={dir}/pid", "--user=", "--group=")
	tcp, udp := atAddress(fmt.Sprintf("%s:%d", host, port)), atAddress(fmt.Sprintf("%s:%d", host, port))
	udp.UDP = true
	for _, s := range []*Server{tcp, udp} {
		becomes(t, s, "dns shop.test", "")
		becomes(t, s, "dns none.test.", "it does not know the name none.test. (NXDOMAIN)")
		becomes(t, s, "dns elsewhere.test", "REFUSED for elsewhere.test.")
	}
	becomes(t, udp, `udp \x00\x07\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00\x04shop\x04test\x00\x00\x01\x00\x01 shop\x04test`, "")
	becomes(t, atAddress(fmt.Sprintf("%s:%d", host, rig.NewPort(t))), `udp a b`, "connection refused")
}
