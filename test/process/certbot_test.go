//go:build linux

package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// TestCertbotHookOfTheManual orders three certificates with the printed command, and renews them. pen
// has a copy of the first, certbot's own path to the second, and no use for the third.
func TestCertbotHookOfTheManual(t *testing.T) {
	rig.Slow(t)
	tier.NeedProgram(t, "certbot")
	s := newACMESite(t, 90*86400)
	page, err := os.ReadFile("../../docs/http.md")
	order := regexp.MustCompile(`(?m)^certbot certonly (.*\\\n)*.*`).Find(page)
	if order == nil {
		t.Fatalf("the manual has no command for certbot: %v", err)
	}
	shell := func(line string) {
		t.Helper()
		cmd := exec.Command("sh", "-ec", line)
		cmd.Dir = s.dir
		cmd.Env = append(rig.Env(), "PENCTL="+s.control, "REQUESTS_CA_BUNDLE="+s.ca.CAFile, "PATH="+rig.Bin(t)+":"+os.Getenv("PATH"))
		// certbot's status ignores that of a hook.
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "error code") {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	webroot := filepath.Join(s.dir, "acme")
	options := " -n --agree-tos --register-unsafely-without-email --config-dir le --work-dir le --logs-dir le --server " + s.ca.Directory
	site := fmt.Sprintf("service plain\nlisten %s\nhttp\nredirect https\nacme_dir %s\n", s.plain, webroot)
	own := rig.WriteFile(t, s.dir, "pen.conf", "stored_config\ndata_dir data\nallow_local acme_dir "+webroot+"\n")
	s.Process = rig.Start(t, s.dir, rig.Pen(t), rig.AsRoot("-f", "-F", own, "-C", s.control)...)
	s.sees("doctor", "there is no revision yet")
	rig.WriteFile(t, s.dir, "site.conf", site)
	shell("mkdir acme; penctl apply site.conf")
	for _, host := range []string{"www", "shop", "mail"} {
		shell(strings.NewReplacer("/var/www/acme", webroot, "-d shop", "-d "+host).Replace(string(order)) + options)
	}
	site += fmt.Sprintf("service site\nlisten %s\ndummy\nssl_certificate fullchain.pem %s/le/live/shop.example.com/fullchain.pem\n", s.https, s.dir)
	rig.WriteFile(t, s.dir, "site.conf", site)
	shell("cp le/live/www.example.com/*.pem .; penctl apply site.conf")
	www, shop := s.ca.Await(t, "www.example.com", nil), s.ca.Await(t, "shop.example.com", nil)

	rig.WriteFile(t, s.dir, "site.conf", site+"conn_max 77\n") // somebody is still editing it
	shell("certbot renew --force-renewal --no-random-sleep-on-renew" + options)
	www = s.ca.Await(t, "www.example.com", www)
	s.ca.Await(t, "shop.example.com", shop)
	shell("penctl apply site.conf >reply; cat reply; grep -q 'conn_max 77' reply; grep -qx 'revision 5' reply")
	if !s.ca.Await(t, "www.example.com", nil).Equal(www) {
		t.Error("apply has undone the renewal")
	}
}
