package daemon

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/internal/config"
	"pen/internal/node/reload"
	"pen/state"
)

func (w *world) storedFile(name string) string {
	n := w.nodes[0]
	return string(n.revisions.WithFiles(n.state.View()).Files().Data[name])
}

func (w *world) wantStored(name, want string) {
	w.t.Helper()
	if got := w.storedFile(name); got != want {
		w.t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func (w *world) remove(name string) { os.RemoveAll(filepath.Join(w.dir, name)) }

// commit makes a change that no command can make.
func (w *world) commit(op state.Op, err error) {
	w.t.Helper()
	if err == nil {
		err = w.nodes[0].changeState(w.t.Context(), "test", []state.Op{op}, false)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// A keyPair is a certificate and its key, in PEM.
type keyPair struct{ cert, key string }

func newKeyPair(t *testing.T, life time.Duration, names ...string) keyPair {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{DNSNames: names, NotBefore: time.Now(), NotAfter: time.Now().Add(life)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, keyErr := x509.MarshalPKCS8PrivateKey(private)
	if err := cmp.Or(err, keyErr); err != nil {
		t.Fatal(err)
	}
	return keyPair{string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})), string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))}
}

func (p keyPair) both() string { return p.cert + p.key }

// lineage returns what certbot's hook sends.
func (p keyPair) lineage() config.Upload {
	return config.Upload{Lineage: "/live/x", Files: map[string][]byte{"/live/x/fullchain.pem": []byte(p.cert), "/live/x/privkey.pem": []byte(p.key)}}
}

func TestApplyKeepsARenewalWithItsKey(t *testing.T) {
	for _, tt := range [][3]string{
		{"fullchain.pem", "privkey.pem", "ssl_certificate fullchain.pem"},
		{"c.crt", "keys/c", "ssl_certificate c.crt / ssl_key keys/c"},
		{"d/fullchain.pem", "d/privkey.pem", "ssl_certificate d"},
		{"sni/a.test.crt", "sni/a.test.key", "ssl_certificate a.pem / ssl_sni_path sni"},
	} {
		inWorld(t, single, false, func(w *world) {
			w.changeOver()
			p := newKeyPair(w.t, time.Second, "a.test")
			w.put(tt[0], p.cert)
			w.put(tt[1], p.key)
			w.revises("apply -", w.site(baseSite, tt[2]), "revision 1\n")
			for range 2 {
				p = newKeyPair(w.t, time.Hour, "a.test")
				w.revises("replace -", p.lineage(), "~ "+tt[0], "~ "+tt[1])
			}
			time.Sleep(2 * time.Second)
			w.revises("apply -", w.site(baseSite, tt[2], "timeout 9"), "revision 4\n", "hint: "+tt[0]+" has been renewed")
			w.wantStored(tt[1], p.key)
			w.revises("apply -", w.site(baseSite, tt[2], "http / error_page 503 "+tt[1]), "error: ", "was not supplied as a page")
			w.put(tt[0], p.cert)
			w.remove(tt[1])
			w.revises("apply -", w.site(baseSite, tt[2]), "revision 5\n", "taken from the current revision: "+tt[1])
		})
	}
}

func TestApplyKeepsTheRenewalOfAnOlderProgram(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		first, n := w.site(baseSite, "ssl_certificate a.pem"), w.nodes[0]
		w.revises("apply -", first, "revision 1\n")
		files := *n.revisions.WithFiles(n.state.View()).Files()
		files.Superseded, files.CRLs, files.Data = nil, nil, oneFile(0, "a.pem", certificateFor(w.t, time.Hour)).Files
		w.commit(n.revisions.Seal(n.state.View(), &files, "replace, control ann"))
		w.revises("apply -", first, "no difference: revision 2", "has been renewed")
		w.put("moved.pem", string(first.Files["a.pem"]))
		w.revises("apply -", w.site(baseSite, "ssl_certificate moved.pem"), "warning: moved.pem is an outdated copy of a.pem")
	})
}

func TestAbsentAndDeletedCertificates(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		const site = baseSite + " / ssl_certificate certs"
		w.revises("apply -", w.site(site), "error: site.conf:3", "certs: file does not exist")
		for _, name := range []string{"a.test", "b.test"} {
			w.put("certs/"+name+".pem", newKeyPair(w.t, time.Hour, name).both())
		}
		w.revises("apply -", w.site(site), "revision 1\n")
		w.remove("certs/b.test.pem")
		w.revises("apply -", w.site(site), "- certs/b.test.pem\n", "warning: b.test would have no certificate")
		w.remove("certs")
		w.revises("apply -", w.site(site), "no difference", "taken from the current revision: certs/a.test.pem")
	})
}

func TestReplaceKeepsEachSiteItsCertificate(t *testing.T) {
	for _, s := range []situation{quorum, survivor} {
		inWorld(t, s, false, func(w *world) {
			w.changeOver()
			issue := func(names ...string) keyPair { return newKeyPair(w.t, time.Hour, names...) }
			www, shop := issue("www.test", "old.test").both()+issue("ca").cert, issue("shop.test")
			w.put("a.pem", www)
			w.put("b.pem", issue("shop.test").both())
			w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem b.pem"), "revision 1\n")
			for _, command := range []string{"replace -", "cluster force replace -"} {
				w.revises(command, oneFile(0, "a.pem", shop.both()), "error: ")
			}
			w.wantIn("the hook", w.sendOnce("replace -", shop.lineage()), "~ b.pem\n", "revision 2\n")
			w.revises("replace -", issue("mail.test").lineage(), "no difference", "hint: pen uses no certificate for mail.test")
			w.revises("replace -", issue("mail.test", "old.test").lineage(), "no difference", "warning: /live/x/fullchain.pem is not installed")
			w.wantStored("a.pem", www)
			w.wantStored("b.pem", shop.both())
			w.revises("replace -", oneFile(0, "a.pem", issue("www.test").both()), "warning: old.test would have no certificate", "www.test lacks the chain")
			w.revises("replace -", oneFile(0, "a.pem", issue("*.test").both()), "revision 4\n")
			w.put("a.pem", issue("other.example").both())
			w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem b.pem"), "revision 5\n", "warning: *.test would have no certificate")
		})
	}
}

func TestChangesSayWhatTheyUndo(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		const site = baseSite + " / ssl_certificate a.pem"
		renew := func() { w.revises("replace -", oneFile(0, "a.pem", certificateFor(w.t, time.Hour)), "~ a.pem") }
		w.put("a.pem", certificateFor(w.t, time.Hour))
		w.revises("apply -", w.site(site), "revision 1\n")
		w.revises("reload", noUpload, "need penctl apply")
		w.revises("edit -", oneFile(1, "site.conf", w.text(site, "timeout 9")), "revision 2\n")
		renew()
		w.revises("revisions", noUpload, "hint: revision 2 (edit by root): ~ site.conf")
		w.revises("rollback keep", noUpload, "no difference", "penctl rollback 1 keep")
		w.revises("rollback", noUpload, "undoes revision 3 (replace by root): ~ a.pem", "penctl rollback 1 keep")
		for range state.MaxRevisions {
			renew()
		}
		if reply := w.onSocket("apply - check", w.site(site, "tracking 5 / timeout  9")); strings.Contains(reply, "warning") {
			w.t.Errorf("got %q for a file that has the edit, want no warning", reply)
		}
		w.revises("apply - anyway", w.site(site, "tracking 5"), "undoes a change of site.conf in revision 2 (edit by root)", "has been renewed")
		w.revises("apply -", w.site("service a", site, "service b / http / respond 200"), "service a replaces service default", "state maint")
		w.revises("apply - check", w.site("service www", site), "service www replaces service a", "removes service b")
	})
}

func TestTheRemovalOfARestrictionWarns(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		const site = baseSite + " / http"
		w.changeOver()
		w.put("users", "ann:$apr1$a$VEpBc9VHGUKwI9.yg13Iu0\n")
		w.revises("apply -", w.site(site), "revision 1\n")
		w.revises("apply -", w.site(site, "auth basic users / path /a request_rate 1/9"), "revision 2\n")
		if reply := w.onSocket("apply - check", w.site(site, "auth basic users / path /a request_rate 2/9")); strings.Contains(reply, "removes") {
			w.t.Errorf("got %q for a changed line, want no warning", reply)
		}
		w.revises("apply - check", w.site("service www", site, "auth basic users"), "warning: the change removes path /a request_rate from service www")
		w.revises("rollback", noUpload, "warning: the change removes auth and path /a request_rate from service default")
	})
}

func TestAFileThatOverrulesAListWarns(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.writeFile("acl p permit 192.0.2.7 / acl p permit 192.0.2.8 / acl 1 deny 192.0.2.9")
		for _, command := range []string{"reload", "acl p remove 192.0.2.7", "acl 1 permit 192.0.2.7"} {
			w.works(command)
		}
		w.writeFile("acl q permit 192.0.2.7 / acl q permit 192.0.2.8 / acl 1 permit 192.0.2.7 / acl 1 deny 192.0.2.9 / client_acl 1")
		w.revises("reload", noUpload, "changed in it: - acl p permit 192.0.2.7", "access list 1 now permits every client")
	})
}

func TestEmptyingAListWarnsIfItIsInUse(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.writeFile("acl 1 permit 192.0.2.7 / acl 2 permit 192.0.2.7 / client_acl 1")
		w.works("reload")
		w.writeFile("client_acl 1")
		if reply := w.onSocket("reload", noUpload); !strings.Contains(reply, "list 1 now permits every client") || strings.Contains(reply, "list 2") {
			w.t.Errorf("got %q, want a warning about list 1 only", reply)
		}
		w.writeFile("client_rate 9/1 / client_exempt_acl 1")
		w.replies("reload", "error: ", "nobody has limits")
	})
}

func TestEmptyingTheListOfMaintenanceIsRefused(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.writeFile("acl 1 permit 192.0.2.7 / http")
		w.works("reload")
		w.works("maintenance except 1")
		for _, file := range []string{"http / maintenance except 1", "http"} {
			w.writeFile(file)
			w.revises("reload", noUpload, "error:", "needs an access list with entries")
		}
	})
}

func TestTheHookIgnoresAnotherTypeOfKey(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		other := newKeyPair(w.t, time.Hour, "localhost").lineage()
		w.revises("replace -", other, "no difference")
		w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem"), "revision 1\n")
		w.revises("replace -", other, "no difference", "is not installed", "Ed25519", "ECDSA")
	})
}

func TestACommandWarnsOfALostName(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.writeFile("acme_account admin@example.com / acme_server https://127.0.0.1:1/ / acme a.example.com b.example.com")
		w.works("reload")
		w.revises("acme a.example.com", noUpload, "without a certificate for b.example.com")
	})
}

func TestANewLineOverridesACommandEvenWithItsDefault(t *testing.T) {
	inWorld(t, quorum, false, func(w *world) {
		w.changeOver()
		w.revises("apply -", w.site(baseSite), "revision 1\n")
		w.works("balance leastconn")
		for _, line := range []string{"sticky off", "# none"} { // each changes the default method
			w.revises("apply -", w.site(baseSite, line), "still differ")
			w.replies("balance", "leastconn")
		}
		w.works("sticky off")
		w.revises("apply -", w.site(baseSite, "sticky address"), "revision 4\n")
		w.replies("sticky", "address")
		w.replies("balance", "leastconn")
		w.revises("apply -", w.site(baseSite, "balance hash"), "revision 5\n")
		w.works("balance prio")
		w.revises("apply -", w.site(baseSite, "balance roundrobin / sticky off"), "revision 6\n")
		w.replies("balance", "roundrobin")
	})
}

func TestApplyLooksUpTheHostsOfAnUnchangedText(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.changeOver()
		site := w.site("listen 127.0.0.2:$PORT0 / server app localhost:1")
		w.revises("apply -", site, "revision 1\n")
		former := state.Address{Host: "localhost", IP: netip.MustParseAddr("127.0.0.9")}
		w.commit(state.SetServer{Fields: state.FieldAddress, Server: state.Server{Address: former}}, nil)
		w.commit(reload.SeedOf(w.nodes[0].state.View()))
		w.revises("apply -", site, "no difference: revision 1", "localhost has the new address")
		if w.nodes[0].state.View().Service("").Servers[0].Address == former {
			w.t.Error("the server has kept its former address")
		}
	})
}

func TestAStartKeepsAListThatItCannotMerge(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		const first, byCommand, inFile = "acl 1 deny 192.0.2.0/24", "acl 1 deny 10.1.0.0/16", "acl 1 permit 10.0.0.0/8"
		w.writeFile(first)
		w.works("reload")
		w.works(byCommand)
		stored := w.ask("acl 1")
		w.writeFile(inFile, first, "timeout 9")
		for range 2 {
			w.replies("reload", "error: access list 1", "permit 10.0.0.0", "deny 10.1.0.0", "penctl revert")
			w.restart(0)
			w.replies("timeout", "9")
			w.replies("facts", `"kind":"file_conflict"`)
			if got := w.ask("acl 1"); got != stored {
				w.t.Errorf("got the list %q, want %q", got, stored)
			}
		}
		w.writeFile(byCommand, inFile, first)
		w.works("reload")
		if w.replies("diff", "no difference"); strings.Contains(w.ask("facts"), "file_conflict") {
			w.t.Error("the problem outlasts the reload")
		}
	})
}

func TestFoundingAClusterKeepsTheMethodOfACommand(t *testing.T) {
	for name, applied := range map[string]string{"file": "", "same text": baseSite, "new text": baseSite + " / timeout 9"} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, single, false, func(w *world) {
				if applied != "" {
					w.changeOver()
					w.revises("apply -", w.site(baseSite), "revision 1")
				}
				w.works("balance leastconn")
				w.stopNode(0)
				w.situation = quorum
				w.writeFile()
				w.startNode(0)
				w.await("the cluster", func() bool { return w.nodes[0].Ready() == nil })
				if applied != "" {
					if reply := w.onSocket("apply -", w.site(applied)); strings.Contains(reply, "error") {
						w.t.Fatal(reply)
					}
				}
				w.replies("balance", "leastconn")
			})
		})
	}
}
