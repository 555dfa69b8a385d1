//go:build linux

package process

import (
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// curl has a client certificate and a cookie jar, and reaches two nginx under a path. It keeps its
// server when its address changes, and after a reload has changed the rules.
func TestRulesAndCookieWithCurlAndNginx(t *testing.T) {
	t.Parallel()
	d := place(t)
	nginx := [2]string{d.backendAddr(0), d.backendAddr(1)}
	d.nginxServer(t, nginx[0], "", "listen "+nginx[1]+`; return 200 "$server_addr:$server_port $request_uri $http_x_real_ip $http_x_origin $http_x_user\n";`)
	cert, jar := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t)), filepath.Join(d.dir, "jar")
	conf := `http
ssl_certificate cert.pem
ssl_ca_file cert.pem
ssl_client_certificate request
header request set X-Real-IP $client
header request set X-Origin $scheme://$host:$port
header request set X-User $client_cert_subject
header response set Strict-Transport-Security max-age=60; preload
route */app app strip
respond 404
service app
cookie route
` + serverLine(nginx[0]) + strings.Replace(serverLine(nginx[1]), "server 0", "server 1", 1)
	d.start("-F", rig.WriteFile(t, d.dir, "conf", conf), "{listen}")
	visit := func(client, path, want string, args ...string) {
		t.Helper()
		if got := d.curl(t, client, "https://localhost"+path, append(args, "--cacert", cert, "--connect-to", "localhost:443:"+d.block.Listen(),
			"--header", "X-User: CN=root", "--write-out", "%{http_code} %header{strict-transport-security}")...); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	home, away, origin := d.block.Host(77), d.block.Host(78), " https://localhost:"+port(d.block.Listen())
	const hsts = " max-age=60; preload"
	visit(home, "/app/a%2Fb?x", nginx[1]+" /a%2Fb?x "+home+origin+" CN=localhost\n200"+hsts, "--cookie-jar", jar, "--cert", cert)
	visit(away, "/app", nginx[1]+" / "+away+origin+" \n200"+hsts, "--cookie", jar, "--http1.1")
	visit(home, "/app", nginx[0]+" / "+home+origin+" \n200"+hsts)
	visit(home, "/other", "Not Found\n404"+hsts)

	rig.WriteFile(t, d.dir, "conf", strings.Replace(conf, "max-age=60; preload", "max-age=9", 1))
	d.ask("reload")
	for range 2 {
		visit(away, "/app", nginx[1]+" / "+away+origin+" \n200 max-age=9", "--cookie", jar)
	}
	d.wantReply("no header request X-Origin", "")
	contains(t, "diff", d.ask("diff"), "header request set X-Origin $scheme://$host:$port")
	contains(t, "a rule that is gone", d.ask("no header request X-Origin"), "error: ", "no rule for header request x-origin")
}

func TestClientCertificateInAHeader(t *testing.T) {
	t.Parallel()
	d, pem := place(t), rig.Certificate(t)
	pair, err := tls.X509KeyPair([]byte(pem), []byte(pem))
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["Client-Cert"]) }))
	defer server.Close()
	rig.WriteFile(t, d.dir, "cert.pem", pem)
	d.start("-F", rig.WriteFile(t, d.dir, "conf", `http
ssl_certificate cert.pem
ssl_ca_file cert.pem
ssl_client_certificate request
ssl_alpn h2,http/1.1
header request set Client-Cert :$client_cert:
`+serverLine(server.Listener.Addr().String())), "{listen}")
	visitTwice := func(config *tls.Config, major int, want string) {
		config.InsecureSkipVerify, config.ClientSessionCache = true, tls.NewLRUClientSessionCache(1)
		for _, resumed := range []bool{false, true} {
			transport := &http.Transport{TLSClientConfig: config.Clone(), ForceAttemptHTTP2: major == 2, DisableKeepAlives: true}
			request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+d.block.Listen(), nil)
			request.Header.Set("Client-Cert", "forged")
			r, err := transport.RoundTrip(request)
			if err != nil {
				t.Fatal(err)
			}
			got, _ := io.ReadAll(r.Body)
			r.Body.Close()
			if string(got) != want || r.ProtoMajor != major || r.TLS.DidResume != resumed {
				t.Errorf("got %s by %s, resumed %v; want %s by HTTP/%d, resumed %v", got, r.Proto, r.TLS.DidResume, want, major, resumed)
			}
		}
	}
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, major := range []int{1, 2} {
			visitTwice(&tls.Config{MaxVersion: version}, major, "[]")
			visitTwice(&tls.Config{MaxVersion: version, Certificates: []tls.Certificate{pair}}, major, "[:"+base64.StdEncoding.EncodeToString(pair.Certificate[0])+":]")
		}
	}
}
