//go:build linux

package released

import (
	"strings"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// level8 are the commands for those things of state level 8 that one command stores.
var level8 = []string{
	"service shop path /.git deny", "service shop path /admin client_acl office except /admin/style.css",
	"service shop path /login request_rate 10/60", "service shop auth forward api /verify Remote-User",
	"service shop header response replace Location http:// https://", "service shop header response append Set-Cookie ; Secure",
	"service db http", "service db client_from X-Forwarded-For office", "service db http_forwarded trusted",
}

// withPasswords is a service whose password file exists only in a revision when the sample is opened.
const withPasswords = "service private\nlisten 445\nhttp\nauth basic users\nrespond 200 welcome\n"

// users is a password file in which ann's password is "password".
const users = "ann:$apr1$g2sMtdOk$/sP58oEuZuS7nmXyD6EXf0\n"

// storeRenewal replaces a certificate, which from level 8 on is a kind of revision of its own.
func (p *place) storeRenewal(n *lab.Node) {
	p.ask(n, "replace", "site.pem="+rig.WriteFile(p.t, n.Dir, "renewed.pem", "renewed\n"+certificate(p.t)))
}

// asksForStoredPasswords checks that the password file of the revision is in force.
func (p *place) asksForStoredPasswords() {
	p.t.Helper()
	for user, want := range map[string]string{"ann:password": "200", "ann:wrong": "401"} {
		got, err := p.RunClient(p.t.Context(), "curl", "-sS", "-m", "5", "-u", user, "-w", "%{http_code}", "http://"+lab.VIP.String()+":445")
		if err != nil || !strings.HasSuffix(got, want) {
			p.t.Errorf("%s: got %q, %v, want status %s", user, got, err, want)
		}
	}
}
