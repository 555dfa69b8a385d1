package daemon

import (
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// withThreeVersions applies version 0 of a file with these lines, and replaces it with 1 and then 2.
func withThreeVersions(t *testing.T, name, lines string, version func(*world, int) string, f func(w *world, versions []string)) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		versions := []string{version(w, 0), version(w, 1), version(w, 2)}
		w.put(name, versions[0])
		w.revises("apply -", w.site(baseSite, lines), "revision 1\n")
		for _, next := range versions[1:] {
			w.revises("replace -", oneFile(0, name, next), "~ "+name+"\n")
		}
		f(w, versions)
	})
}

func (w *world) wantNotIn(reply, unwanted string) {
	w.t.Helper()
	if strings.Contains(reply, unwanted) {
		w.t.Errorf("got %q, want no %q", reply, unwanted)
	}
}

func oneOf(texts ...string) func(*world, int) string {
	return func(_ *world, n int) string { return texts[n] }
}

func newCA(w *world, _ int) string { return rig.NewAuthority(w.t, "a").PEM() }

func TestAnEditTakesEffectEvenIfItRestoresAnOlderVersion(t *testing.T) {
	for _, c := range []struct {
		name, lines string
		version     func(*world, int) string
	}{
		{"f", "include f", oneOf("timeout 1\n", "timeout 2\n", "timeout 3\n")},
		{"f", "http / error_page 503 f", oneOf("a", "b", "c")},
		{"f", "ssl_certificate a.pem / ssl_ca_file f" + chainOnly, newCA},
		{"cas/f", "ssl_certificate a.pem / ssl_ca_path cas" + chainOnly, newCA},
		{"f", "ssl_servers verify / ssl_servers_ca_file f", newCA},
		{"f", "acme_ca_file f", newCA},
	} {
		withThreeVersions(t, c.name, c.lines, c.version, func(w *world, versions []string) {
			unused := []string{"no difference", "warning: " + c.name + " has been replaced", "penctl replace " + c.name + "=FILE"}
			w.revises("apply -", w.site(baseSite, c.lines), unused...)
			w.revises("diff", noUpload, unused...)
			w.remove(c.name)
			w.revises("diff", noUpload, unused...)
			w.put(c.name, versions[2])
			w.wantNotIn(w.onSocket("diff", noUpload), "warning")

			w.revises("apply -", w.site(baseSite, c.lines, "tracking 5"), "revision 4\n")
			w.put(c.name, versions[1])
			reply := w.onSocket("apply -", w.site(baseSite, c.lines))
			w.wantIn(c.lines, reply, "~ "+c.name+"\n", "warning: "+c.name+" goes back to an older version")
			w.wantNotIn(reply, "outdated copy")
			w.wantNotIn(w.onSocket("diff", noUpload), "warning")
		})
	}
}

func TestTheFirstVersionIsAnEditOnceAnotherHasBeenApplied(t *testing.T) {
	for _, between := range []string{"include f", "tracking 6"} { // the second takes the file out of the revision
		withThreeVersions(t, "f", "include f", oneOf("timeout 1\n", "timeout 2\n", "timeout 3\n"), func(w *world, versions []string) {
			w.put("f", versions[2])
			w.revises("apply -", w.site(baseSite, "include f / tracking 5"), "revision 4\n")
			w.put("f", versions[0])
			w.wantNotIn(w.onSocket("diff", noUpload), "warning")
			w.put("f", versions[2])
			w.revises("apply -", w.site(baseSite, between), "revision 5\n")
			w.put("f", versions[0])
			w.revises("apply -", w.site(baseSite, "include f"), "+ timeout 1\n", "warning: f goes back to an older version")
		})
	}
}

// An apply without a difference leaves no trace, so each of these may be the copy that was last applied.
func TestAVersionThatWasCurrentSinceTheLastRecordedApplyIsNoEdit(t *testing.T) {
	for name, sinceThen := range map[string]func(w *world, version string){
		"replace":  func(w *world, version string) { w.revises("replace -", oneFile(0, "f", version), "~ f\n") },
		"rollback": func(w *world, _ string) { w.revises("rollback 2", noUpload, "~ f\n") },
		"an older program": func(w *world, _ string) {
			n := w.nodes[0]
			files := *n.revisions.WithFiles(n.state.View()).Files()
			files.Earlier = nil
			w.commit(n.revisions.Seal(n.state.View(), &files, "replace, control ann"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withThreeVersions(t, "f", "include f", oneOf("timeout 1\n", "timeout 2\n", "timeout 3\n"), func(w *world, versions []string) {
				isNoEdit := func(when string) {
					w.t.Helper()
					w.put("f", versions[1])
					reply := w.onSocket("apply - check", w.site(baseSite, "include f"))
					w.wantIn(when, reply, "warning: f has been replaced")
					w.wantNotIn(reply, "~ f\n")
				}
				isNoEdit("before any further apply")

				w.put("f", versions[2])
				w.revises("apply -", w.site(baseSite, "include f / tracking 5"), "revision 4\n")
				sinceThen(w, versions[1])
				w.revises("replace -", oneFile(0, "f", "timeout 4\n"), "revision 6\n")
				isNoEdit("after " + name)
			})
		})
	}
}

func TestNoOlderVersionOfARenewedFileReturns(t *testing.T) {
	var pair keyPair
	onlyCertificate := func(w *world, n int) string {
		if n == 0 {
			pair = newKeyPair(w.t, time.Hour, "a.test")
			w.put("k", pair.key)
		}
		return pair.cert + strings.Repeat("\n", n)
	}
	for lines, version := range map[string]func(*world, int) string{
		"health redis / health_password_file f":                     oneOf("a", "b", "c"),
		"ssl_certificate f / ssl_key k":                             onlyCertificate,
		"ssl_certificate f / ssl_key k / ssl_ca_file f" + chainOnly: onlyCertificate,
		"ssl_certificate a.pem / ssl_ca_file f" + chainOnly:         func(w *world, _ int) string { return newKeyPair(w.t, time.Hour, "ca").both() },
	} {
		withThreeVersions(t, "f", lines, version, func(w *world, versions []string) {
			w.put("f", versions[1])
			w.revises("apply -", w.site(baseSite, lines), "no difference", "hint: f has been renewed")
			w.wantNotIn(w.onSocket("diff", noUpload), "warning")
		})
	}
}

func TestACAFileWithRevocationListsIsNotEditable(t *testing.T) {
	const lines = "ssl_certificate a.pem / ssl_client_certificate require / ssl_ca_file f / ssl_crl_file f"
	ca := rig.NewAuthority(t, "a")
	withThreeVersions(t, "f", lines, oneOf(ca.PEM()+ca.CRL("", 1), ca.PEM()+ca.CRL("", 2), ca.PEM()+ca.CRL("", 3)), func(w *world, _ []string) {
		w.revises("apply -", w.site(baseSite, lines), "no difference", "hint: f keeps the newer revocation list")
		w.wantNotIn(w.onSocket("diff", noUpload), "warning")
	})
}
