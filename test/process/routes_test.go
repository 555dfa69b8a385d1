//go:build linux

package process

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

func serverLine(addr string) string {
	return fmt.Sprintf("server 0 address %s port %s\n", host(addr), port(addr))
}

// curl is sent on to HTTPS, speaks HTTP/2 there, and reaches nginx by a route, which an operator
// then changes.
func TestSitesBehindOneAddress(t *testing.T) {
	t.Parallel()
	d := place(t)
	nginx, secure, client := d.backendAddr(0), d.block.Addr(2, 8443), d.block.Host(77)
	d.nginxWith(t, nginx, "", "$host $request_uri $http_x_forwarded_for")
	cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
	rig.WriteFile(t, d.dir, "sorry.html", "back soon\n")
	d.start("-F", rig.WriteFile(t, d.dir, "conf", "http\nredirect https 8443\n"+
		"service front\nhttp\nlisten "+secure+"\nssl_certificate cert.pem\nroute localhost shop\n"+
		"service shop\n"+serverLine(nginx)+"service closed\nerror_page 503 sorry.html\n"), "{listen}")
	visit := func(want string) {
		t.Helper()
		if got := d.curl(t, client, "http://localhost/cart?x", "--location", "--cacert", cert, "--write-out", "%{http_version} %{http_code}",
			"--connect-to", "localhost:80:"+d.block.Listen(), "--connect-to", "localhost:8443:"+secure); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	visit("localhost /cart?x " + client + "\n2 200")
	d.wantReply("service front route localhost/cart closed", "")
	d.wantReply("service front route", "route localhost shop\nroute localhost/cart closed\n")
	visit("back soon\n2 503")
	for command, want := range map[string]string{
		"no service shop":                      "unknown service shop",
		"service front no route other":         "there is no route other",
		"service front route localhost:1 shop": "can never match",
		"error_page 503 " + cert:               "can only be set in the configuration file",
		"acme_dir " + d.dir:                    "can only be set in the configuration file",
		"include " + rig.WriteFile(t, d.dir, "more", "error_page 503 cert.pem\n"): "can only be set in this node's own file",
	} {
		contains(t, command, d.ask(command), "error: ", want)
	}
	d.wantReply("service front no route localhost/cart", "")
	d.wantReply("no service closed", "")
	contains(t, "services that need no servers", d.ask("facts"), `"problems":[]`)
}

func TestGRPC(t *testing.T) {
	t.Parallel()
	const python = "/usr/bin/python3"
	rig.Need(t, exec.Command(python, "-c", "import grpc").Run() == nil, "python3-grpcio")
	for _, c := range []struct {
		mode, clientTLS, serverTLS string
		proto, spread              string // X-Forwarded-Proto; of 10 calls on one channel
	}{
		{"http", "tls", "off", "https", "10"},
		{"http", "tls", "verify", "https", "10"},
		{"ssl_alpn h2", "tls", "off", "unread", "10"},
		{"ssl_alpn h2", "tls", "verify", "unread", "10"},
		{"http", "plain", "off", "http", "10"},
		{"http\nhttp_reuse\nroundrobin", "plain", "off", "http", "5 5"},
		{"http\nhttp_reuse\nroundrobin", "tls", "verify", "https", "5 5"},
	} {
		t.Run(strings.Join(append(strings.Fields(c.mode), c.clientTLS, c.serverTLS), " "), func(t *testing.T) {
			d := place(t)
			cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
			conf := c.mode + "\nssl_servers " + c.serverTLS + "\n"
			if c.serverTLS == "verify" {
				conf += "ssl_servers_name localhost\nssl_servers_ca_file cert.pem\n"
			}
			if c.clientTLS == "tls" {
				conf += "ssl_certificate cert.pem\n"
			}
			d.start("-F", rig.WriteFile(t, d.dir, "conf", conf), "{listen}", d.backendAddr(0), d.backendAddr(1))
			cmd := exec.CommandContext(t.Context(), python, "testdata/grpc_echo.py", d.backendAddr(0), d.block.Listen(), cert, c.serverTLS, c.clientTLS, d.backendAddr(1))
			cmd.Stderr = t.Output()
			got, err := cmd.Output()
			want := "spread " + c.spread + "\nunary ('" + c.proto + "', '3')\nerror NOT_FOUND gone\necho 1\necho 2000000\necho 3\nend [] OK\n"
			if string(got) != want || err != nil {
				t.Errorf("got %q, %v; want %q", got, err, want)
			}
		})
	}
}
