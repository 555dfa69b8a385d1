//go:build linux

package imported

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"testing"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// twoFrontends ends TLS for some names, and asks for a client certificate for one of these.
const twoFrontends = `defaults
timeout connect 5s
timeout client 40s
timeout server 40s
frontend outer
bind {front}
tcp-request inspect-delay 5s
tcp-request content accept if { req.ssl_hello_type 1 }
{rules}
backend link
server inner abns@{front} send-proxy-v2
frontend inner
mode http
bind abns@{front} accept-proxy ssl crt-list list
use_backend admin if { hdr(host) -i admin.test }
default_backend site
backend site
mode http
server a {site}
backend admin
mode http
server a {admin}
backend vault
server a {vault}
`

// backendOf returns the name of the backend that answers a client, or "".
func backendOf(front, name string, identity *tls.Config) string {
	config := identity.Clone()
	config.ServerName = name
	client := &http.Client{Timeout: patience, Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	request := must(http.NewRequest(http.MethodGet, "https://"+front, nil))
	request.Host = name
	response, err := client.Do(request)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

func TestHaproxyGivesEachNameTheSameTLS(t *testing.T) {
	haproxy := tier.NeedProgram(t, "haproxy")
	for name, rules := range map[string]string{
		"some pass":   "use_backend vault if { req.ssl_sni -i vault.test }\ndefault_backend link",
		"others pass": "use_backend link if { req.ssl_sni -i www.test admin.test }\ndefault_backend vault",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, block, staff := rig.Dir(t), rig.NewBlock(t), rig.NewAuthority(t, "staff")
			old, now, pem := block.Addr(1, guardedPort), block.Addr(2, guardedPort), certificateFor("www.test", "admin.test")
			text := strings.ReplaceAll(twoFrontends, "{rules}", rules)
			for i, backend := range []string{"site", "admin", "vault"} {
				ln := must(net.Listen("tcp", block.Addr(11+i, 8443)))
				if backend == "vault" {
					ln = tls.NewListener(ln, &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(pem, pem))}})
				}
				server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					fmt.Fprint(w, backend)
				})}
				go server.Serve(ln)
				t.Cleanup(func() { server.Close() })
				text = strings.ReplaceAll(text, "{"+backend+"}", ln.Addr().String())
			}
			rig.WriteFile(t, dir, "a.pem", string(pem))
			rig.WriteFile(t, dir, "staff.pem", staff.PEM())
			rig.WriteFile(t, dir, "list", "a.pem www.test\na.pem [verify required ca-file staff.pem] admin.test\n")
			rig.WriteFile(t, dir, "haproxy.cfg", "global\nnbthread 1\nmaxconn 200\n"+strings.ReplaceAll(text, "{front}", old))
			rig.WriteFile(t, dir, "old.cfg", strings.ReplaceAll(text, "{front}", now))
			imported, _ := runPen(t, dir, 1, "--import", "old.cfg")
			rig.WriteFile(t, dir, "pen.conf", imported)
			peer := rig.Start(t, dir, haproxy, "-db", "-f", "haproxy.cfg")
			running := rig.Start(t, dir, pen(t), rig.AsRoot("-f", "-F", "pen.conf")...)

			ann, stranger := staff.Client(), rig.NewAuthority(t, "staff").Client()
			if !eventually(func() bool {
				return backendOf(old, "admin.test", ann)+backendOf(now, "admin.test", ann) == "adminadmin"
			}) {
				t.Fatalf("haproxy or pen does not answer:\n%s\n%s\n%s", imported, peer.Stderr(), running.Stderr())
			}
			for who, identity := range map[string]*tls.Config{"ann": ann, "a stranger": stranger, "anybody": {InsecureSkipVerify: true}} {
				for _, name := range []string{"www.test", "admin.test", "vault.test", "other.test"} {
					if got, want := backendOf(now, name, identity), backendOf(old, name, identity); got != want {
						t.Errorf("%s at %s: got %q, and from haproxy %q", who, name, got, want)
					}
				}
			}
		})
	}
}
