//go:build linux

package deploy

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestWildcards runs that section of http.md with BIND, and with a CA that cannot reach the site.
func TestWildcards(t *testing.T) {
	rig.Slow(t)
	needPrograms(t, "named", "nsupdate", "pebble")
	const record, host, hmac = "_acme-challenge.example.com.", "any.example.com", "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY"
	section := first(t, `(?ms)^### Wildcards and internal sites$(.*?)^##`, docsPage(t, "http.md"))
	examples, key, ns := blocks(t, section, "pen"), rig.NewTSIGKey(t), netip.AddrPortFrom(lab.ClientsRouter, 53)
	o := gettingStarted(t)
	bind := rig.NewBIND(t, rig.BINDConfig{
		Addr: ns, Key: key, Policy: blocks(t, section, "text")[0], In: o.OnClients,
		Zones: map[string]string{"example.com": fmt.Sprintf("@ NS ns1\nns1 A %s\n_acme-challenge TXT foreign", ns.Addr())},
	})
	ca := rig.NewPebble(t, rig.PebbleConfig{
		Host: lab.ClientsRouter, Site: lab.VIP, TLSPort: 443, Lifetime: 90 * 86400, In: o.OnClients,
		NameServer: ns.String(), ExternalAccounts: map[string]string{"ops": hmac},
	})
	hook := fmt.Sprintf(`#!/bin/sh
case $1 in present) verb=add;; cleanup) verb=delete;; esac
printf 'server %s\nupdate %%s %%s 1 TXT "%%s"\nsend\n' $verb "$2" "$3" | nsupdate -k /etc/pen/hook.key
`, ns.Addr())
	for _, m := range o.nodes {
		must(t, os.WriteFile(m.at("system/etc/resolv.conf"), fmt.Appendln(nil, "nameserver", ns.Addr()), 0o644))
		must(t, os.WriteFile(m.at("etc/hook.key"), []byte(key), 0o644))
		must(t, rig.WriteProgram(m.at("etc/dns-hook"), []byte(hook)))
		m.inside("printf '" + examples[2] + "' >>/etc/pen/pen.conf && penctl reload")
	}
	holder := o.holder(o.nodes...)
	admin := o.others(holder)[0]
	apply := func(text string) {
		rig.WriteFile(t, admin.at("etc"), "site.conf", strings.Join(ca.Lines(), "\n")+"\n"+examples[3]+text)
		admin.inside("penctl apply /etc/pen/site.conf anyway") // it replaces the site on port 80
	}
	awaitCleanup := func() {
		t.Helper()
		poll.Until(t, time.Minute, func() bool { return slices.Equal(bind.TXT(t, record), []string{"foreign"}) }, func() string {
			return fmt.Sprintf("got the values %q, want only the foreign one", bind.TXT(t, record))
		})
	}

	// The holder dies with its first value in DNS, before the CA hears of it.
	asked := make(chan struct{})
	var once sync.Once
	ca.Intercept(func(w http.ResponseWriter, r *http.Request, pass http.Handler) {
		if strings.HasPrefix(r.URL.Path, "/chalZ/") {
			once.Do(func() {
				io.Copy(io.Discard, r.Body)
				close(asked)
				<-r.Context().Done()
				panic(http.ErrAbortHandler)
			})
		}
		pass.ServeHTTP(w, r)
	})
	rig.WriteFile(t, admin.at("etc"), "tsig.key", key)
	rig.WriteFile(t, admin.at("etc"), "eab.key", "ops "+hmac+"\n")
	apply(examples[0])
	poll.Until(t, time.Minute, func() bool { return wait.IsClosed(asked) }, func() string {
		return "no challenge is checked; " + admin.inside("penctl certificates")
	})
	if len(bind.TXT(t, record)) != 2 {
		t.Fatalf("got the values %q, want two; %s", bind.TXT(t, record), admin.inside("penctl certificates"))
	}
	holder.pen.Signal(syscall.SIGKILL)
	cert := ca.Await(t, host, nil) // which verifies it
	ca.Await(t, "example.com", nil)
	if awaitCleanup(); ca.Issued() != 2 {
		t.Errorf("got %d certificates, want 2", ca.Issued())
	}
	o.clientGets([]string{"curl", "-sSfk", "--connect-to", "::10.0.0.10:", "https://" + host}, "web")

	// A wrong key is reported, and the certificate stays. The CA may reuse an authorization, so the
	// order is for a new name.
	rig.WriteFile(t, admin.at("etc"), "tsig.key", rig.NewTSIGKey(t))
	more := strings.Replace(examples[0], "acme example.com", "acme wiki.office.example.com example.com", 1)
	apply(more)
	const refusal = "does not accept the key pen. (BADSIG)"
	admin.says(refusal, "certificates")
	admin.until(refusal, func() (string, error) { return admin.inside("penctl doctor | tr -s ' \\n' ' '"), nil })
	if !ca.Await(t, host, nil).Equal(cert) {
		t.Error("the certificate has changed")
	}

	apply(strings.Replace(more, first(t, `(?m)^(acme_dns .*\nacme_dns_key_file .*\n)`, []byte(more)), examples[1], 1))
	ca.Await(t, "wiki.office.example.com", nil)
	admin.inside("penctl certificates renew '*.example.com'")
	ca.Await(t, host, cert)
	awaitCleanup()
}
