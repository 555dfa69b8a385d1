//go:build linux

package process

import (
	"crypto/tls"
	"net/http"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const siteWithProtectedName = `data_dir data
service front
listen {listen}
http
ssl_certificate cert.pem
route www.test site
route admin.test admin
service site
respond 200
service admin
ssl_client_certificate require
ssl_ca_file staff.pem
ssl_crl_file revoked.pem
respond 200
`

func TestADamagedListClosesOnlyItsTarget(t *testing.T) {
	t.Parallel()
	d := place(t)
	staff := rig.NewAuthority(t, "staff")
	rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
	rig.WriteFile(t, d.dir, "staff.pem", staff.PEM())
	rig.WriteFile(t, d.dir, "revoked.pem", "damaged")
	conf := rig.WriteFile(t, d.dir, "conf", d.expand([]string{siteWithProtectedName})[0])
	contains(t, "a first start", d.fails(1, "-f", "-F", conf), "has no revocation list")

	rig.WriteFile(t, d.dir, "revoked.pem", staff.CRL("", 1))
	d.start("-F", conf)
	d.Signal(syscall.SIGTERM)
	d.ends(0)
	rig.WriteFile(t, d.dir, "revoked.pem", "damaged")
	d.start("-F", conf)
	identity := staff.Client().Certificates
	serves := func(name string) bool {
		config := &tls.Config{ServerName: name, InsecureSkipVerify: true, Certificates: identity}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
		request, _ := http.NewRequest(http.MethodGet, "https://"+d.block.Listen(), nil)
		request.Host = name
		response, err := client.Do(request)
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusOK
	}
	if !serves("www.test") || serves("admin.test") {
		t.Errorf("want only www.test to be served:\n%s", d.Stderr())
	}
	hasProblem := func() bool { return strings.Contains(d.ask("facts"), `"kind":"unapplied"`) }
	poll.Expect(t, rig.Patience, hasProblem, "the closed target is no problem")
	if got := d.ask("ban 192.0.2.1"); isErrorReply(got) {
		t.Errorf("an unrelated command: %s", got)
	}
	if got := d.ask("service admin ssl_crl_file " + d.dir + "/missing.pem"); !isErrorReply(got) {
		t.Errorf("a command that names another unusable file: got %q, want an error", got)
	}

	rig.WriteFile(t, d.dir, "revoked.pem", staff.CRL("", 1))
	poll.Expect(t, rig.Patience, func() bool { return serves("admin.test") && !hasProblem() }, "the repaired list is not used")
}
