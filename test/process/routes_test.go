//go:build linux

package process

import (
	"fmt"
	"os/exec"
	"testing"

	"pen/test/rig"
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
		"no service shop":                      "there has to be a service shop",
		"service front no route other":         "there is no route other",
		"service front route localhost:1 shop": "can never match",
		"error_page 503 " + cert:               "the control port can not name",
		"acme_dir " + d.dir:                    "the control port can not name",
		"include " + rig.WriteFile(t, d.dir, "more", "error_page 503 cert.pem\n"): "only in this node's own file",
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
	for mode, proto := range map[string]string{"http": "https", "ssl_alpn h2": "unread"} {
		for _, serverTLS := range []string{"off", "verify"} {
			t.Run(mode+" "+serverTLS, func(t *testing.T) {
				d := place(t)
				cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
				d.start("-E", cert, "-F", rig.WriteFile(t, d.dir, "conf",
					mode+"\nssl_servers "+serverTLS+"\nssl_servers_name localhost\nssl_servers_ca_file cert.pem\n"), "{listen}", d.backendAddr(0))
				cmd := exec.CommandContext(t.Context(), python, "testdata/grpc_echo.py", d.backendAddr(0), d.block.Listen(), cert, serverTLS)
				cmd.Stderr = t.Output()
				got, err := cmd.Output()
				if want := "unary ('" + proto + "', '3')\nerror NOT_FOUND gone\necho 1\necho 2000000\necho 3\nend [] OK\n"; string(got) != want || err != nil {
					t.Errorf("got %q, %v; want %q", got, err, want)
				}
			})
		}
	}
}
