package daemon

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pen/internal/config"
	"pen/internal/node/revision"
	"pen/state"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const (
	idleLine  = "ssl_servers_ca_file a.pem"
	idleFault = "ssl_servers_ca_file has no effect without ssl_servers"
)

// problems returns the kinds of the problems that the node under test has with its configuration.
func (w *world) problems() string {
	var kinds []string
	text := w.ask("facts")
	for _, kind := range []string{"misplaced", "unmerged"} {
		for range strings.Count(text, `"kind":"`+kind+`"`) {
			kinds = append(kinds, kind)
		}
	}
	return strings.Join(kinds, " ")
}

func (w *world) wantProblems(want string) {
	w.t.Helper()
	poll.Until(w.t, patience, func() bool { return w.problems() == want }, func() string {
		return fmt.Sprintf("got the problems %q, want %q", w.problems(), want)
	}, poll.Every(time.Second))
}

func TestFaultsOfAFileByClusterState(t *testing.T) {
	for _, s := range []situation{single, quorum} {
		t.Run(s.String(), func(t *testing.T) { inWorld(t, s, false, (*world).tryFaultyFile) })
	}
}

func (w *world) tryFaultyFile() {
	w.writeFile("timeout 7", idleLine)
	w.replies("reload check", "error: ", idleFault)
	w.replies("reload", "error: ", "pen0.conf:", idleFault)
	w.replies("include $DIR/pen0.conf", "error: ", idleFault)
	w.replies("ssl_servers_ca_file $DIR/a.pem", "error: ", idleFault)
	w.wantProblems("")

	// A restart is no way round, and neither is a reload after it.
	w.restart(0)
	w.replies("reload", "error: ", idleFault)
	w.replies("timeout", "3")
	w.wantProblems("misplaced unmerged")

	w.works("blacklist 9")
	w.replies(map[situation]string{single: "revert", quorum: "revert $SELF"}[w.situation], "- blacklist 9", "warning: the file has errors")
	w.replies("timeout", "3")

	w.mergeUnjudged()
	w.replies("timeout", "7")
	w.wantProblems("misplaced")
	w.restart(0)
	w.wantProblems("misplaced")
	w.works("reload")
	w.works("server 0 state maint")
	w.writeFile("timeout 7", idleLine, "debug 1")
	w.replies("reload", "error: ", idleFault)

	w.writeFile("timeout 8")
	w.works("reload")
	w.replies("timeout", "8")
	w.wantProblems("")
}

const namedCAFault = "a file NAME.ca in ssl_sni_path alone admits every client"

// putNamedCertificate gives the name a.test a certificate in the directory sni, and returns it.
func (w *world) putNamedCertificate() (pem string) {
	pem = rig.Certificate(w.t)
	w.put("sni/a.test.crt", pem)
	w.put("sni/a.test.key", pem)
	return pem
}

func TestACAByNameAloneIsAFaultOfAFile(t *testing.T) {
	const names = withTLS + " / ssl_sni_path $DIR/sni"
	inWorld(t, single, false, func(w *world) {
		pem := w.putNamedCertificate()
		w.writeFile(names)
		w.works("reload")
		w.wantProblems("")

		// The site that runs is not stopped by a new file in its directory.
		w.put("sni/a.test.ca", pem)
		w.replies("reload", "warning: ", namedCAFault)
		w.replies("reload", "hint: ", namedCAFault)
		w.wantProblems("misplaced")
		w.restart(0)
		w.wantProblems("misplaced")

		w.writeFile(names, "timeout 7")
		w.replies("reload", "error: ", namedCAFault)
		w.replies("include $DIR/pen0.conf", "error: ", namedCAFault)
		for _, decision := range []string{"off", "request", "require"} {
			w.writeFile(names, "ssl_client_certificate "+decision)
			w.works("reload")
			w.wantProblems("")
		}
	})
}

func TestACAByNameAloneIsAFaultOfARevision(t *testing.T) {
	for _, s := range []situation{single, quorum, survivor} {
		t.Run(s.String(), func(t *testing.T) { inWorld(t, s, false, (*world).tryNamedCAInRevisions) })
	}
}

func (w *world) tryNamedCAInRevisions() {
	const site = baseSite + " / ssl_certificate a.pem / ssl_sni_path sni"
	w.changeOver()
	pem := w.putNamedCertificate()
	without := w.site(site)
	w.put("sni/a.test.ca", pem)
	with := w.site(site)
	w.revises("apply -", with, "error: site.conf:", namedCAFault)

	// A site that has stored the fault can still renew its certificates.
	w.storeUnjudged(with)
	w.wantProblems("misplaced")
	w.revises("apply -", with, "no difference", "warning: site.conf:", namedCAFault)
	w.revises("replace -", oneFile(0, "sni/a.test.crt", pem+"\n"), "revision 2\n")

	// The text stays the same, and only loses or gains the file.
	w.revises("apply -", without, "revision 3\n")
	w.wantProblems("")
	w.revises("replace -", oneFile(0, "sni/a.test.ca", pem), "error: site.conf:", namedCAFault)
	w.revises("apply -", with, "error: site.conf:", namedCAFault)
	w.revises("rollback", noUpload, "revision 4\n")
	w.wantProblems("misplaced")

	w.revises("apply -", w.site(site+chainOnly), "revision 5\n")
	w.wantProblems("")
}

// mergeUnjudged merges the file of the last start as a release does that accepts its faults.
func (w *world) mergeUnjudged() {
	d := w.nodes[0].daemon
	ops, err := d.file.now().Merge(d.file.own.Load().plan)
	if err == nil {
		err = d.changeState(w.t.Context(), "test", ops, false)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// storeUnjudged adds a revision as a release does that accepts its faults.
func (w *world) storeUnjudged(u config.Upload) {
	must := func(err error) {
		w.t.Helper()
		if err != nil {
			w.t.Fatal(err)
		}
	}
	d := w.nodes[0].daemon
	now := d.file.now()
	draft, err := d.revisions.Draft(now.View, revision.Request{Upload: u}, "test")
	must(err)
	plan, err := config.Planner{Local: *d.local.Load()}.Plan(w.t.Context(), draft.Statements)
	must(err)
	ops, err := now.Merge(plan)
	must(err)
	add, err := d.revisions.Seal(now.View, draft.Files, "test")
	must(err)
	must(d.changeState(w.t.Context(), "test", append(ops, add), w.situation == survivor))
}

func TestFaultsOfARevisionByClusterState(t *testing.T) {
	for _, s := range []situation{single, quorum, survivor} {
		t.Run(s.String(), func(t *testing.T) { inWorld(t, s, false, (*world).tryFaultyRevision) })
	}
}

func (w *world) tryFaultyRevision() {
	w.changeOver()
	w.put("list.conf", "acl 1 deny 192.0.2.1\n")
	faulty := w.site(baseSite, "include list.conf", idleLine)
	w.revises("apply -", faulty, "error: site.conf:4:1: "+idleFault)

	w.storeUnjudged(faulty)
	w.wantProblems("misplaced")

	w.revises("apply -", faulty, "no difference", "warning: site.conf:4:1: "+idleFault)
	w.revises("replace -", oneFile(0, "list.conf", "acl 1 deny 192.0.2.2\n"), "revision 2\n")
	w.revises("replace -", oneFile(0, "list.conf", "ssl_ca_file a.pem\n"), "error: list.conf:1:1: ssl_ca_file has no effect")
	w.revises("edit -", oneFile(2, "list.conf", "acl 1 deny 192.0.2.3\n"), "error: site.conf:4:1: "+idleFault)
	w.works("reload")

	w.revises("apply -", w.site(baseSite, "edition 2027"), "revision 3\n")
	w.wantProblems("")
	w.revises("rollback", noUpload, "revision 4\n")
	w.wantProblems("misplaced")
	w.revises("edit -", oneFile(4, "site.conf", ""), "error: site.conf is empty")
	w.revises("edit -", oneFile(4, "site.conf", "# no services\n"), "revision 5\n")
	w.revises("edit -", oneFile(5, "site.conf", ""), "revision 6\n")
	w.wantProblems("")
}

func TestANewStateIsRefusedAFaultyFile(t *testing.T) {
	statements, err := config.ParseReader("pen.conf", strings.NewReader("listen 80\nserver a 10.0.0.1:80\n"+idleLine+"\n"))
	if err != nil {
		t.Fatal(err)
	}
	f := &fileSettings{line: &config.CommandLine{}, state: state.New()}
	plan, err := f.planStart(t.Context(), statements)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.startCommand(f.now(), plan); err == nil || !strings.Contains(err.Error(), "pen.conf:3:1: "+idleFault) {
		t.Errorf("got %v, want the fault with its line", err)
	}
}
