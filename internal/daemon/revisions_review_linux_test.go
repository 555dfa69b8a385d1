package daemon

import (
	"strings"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

const (
	annsKey = "ann 0123456789abcdef\n"
	bobsKey = "bob fedcba9876543210\n"
	evesKey = "eve 0000000000000000\n"
)

func TestAChangeUndoesNothingThatItsFilesHaveNotSeen(t *testing.T) {
	for _, s := range []situation{single, quorum, survivor, mixed} {
		t.Run(s.String(), func(t *testing.T) {
			if s != single {
				tier.NotQuick(t, tier.Heavy)
			}
			inWorld(t, s, false, (*world).tryOutdatedFiles)
		})
	}
}

func (w *world) tryOutdatedFiles() {
	const site = baseSite + " / http / auth bearer keys"
	w.changeOver()
	if w.situation == quorum {
		w.await("another holder", func() bool {
			w.ask("cluster transfer $OTHER")
			return w.nodes[2].holds()
		})
	}
	force := map[situation]string{survivor: "cluster force "}[w.situation]
	w.put("keys", annsKey+bobsKey)
	w.revises("apply -", w.site(site), "revision 1\n")
	w.revises("edit -", oneFile(1, "site.conf", w.text(site, "path /admin deny")), "revision 2\n")
	w.revises("replace -", oneFile(0, "keys", evesKey), "error: keys has none of the names", "run: penctl "+force+"replace ... anyway\n")
	w.wantNotIn(w.onSocket("replace -", oneFile(0, "keys", evesKey)), "removed from the file")
	w.revises("replace -", oneFile(0, "keys", annsKey), "revision 3\n", "removed from the file keys: bob")
	w.revises("replace -", oneFile(0, "keys", annsKey+bobsKey+evesKey), "error: keys brings back the removed key of bob")

	w.put("keys", annsKey+bobsKey+evesKey)
	outdated, before := w.site(site, "timeout 9"), w.ask("config")
	const undoes = "this undoes a change of site.conf in revision 2 (edit by root"
	for _, command := range []string{"apply - check", "apply -"} {
		w.revises(command, outdated, "error: "+undoes, "penctl revisions show site.conf\nkeys brings back", "\nnothing was changed; if you mean it")
	}
	w.revises("apply - check anyway", outdated, "nothing was done", "warning: "+undoes)
	w.revises("apply - anyway", w.site(site, "timeout 9 / timeout 8"), "error: site.conf:6")
	if after := w.ask("config"); after != before || w.nodes[0].state.View().Revision().Number != 3 {
		w.t.Errorf("a refusal has changed\n%sto\n%s", before, after)
	}
	w.wantNotIn(w.ask("events"), "overridden")

	w.revises("apply - anyway", outdated, "revision 4\n", "warning: "+undoes, "warning: keys brings back")
	w.replies("events", "apply made revision 4: ~ site.conf, ~ keys (overridden with anyway)\n")
	w.revises("replace - anyway", oneFile(0, "keys", annsKey), "revision 5\n")
	w.replies("events", "replace made revision 5: ~ keys\n")

	w.revises("rollback 2", noUpload, "+ path /admin deny", "hint: keys keeps its current keys")
	w.wantStored("keys", annsKey)
	w.revises("rollback 2 anyway", noUpload, "warning: keys admits these users again: bob")
	w.wantStored("keys", annsKey+bobsKey)
	v := w.nodes[0].revisions.WithFiles(w.nodes[0].state.View())
	if got, want := v.Files().Removed != nil, v.Level() >= state.RemovedSecretsLevel; got != want || want == (w.situation == mixed) {
		w.t.Errorf("got digests: %v, at level %d", got, v.Level())
	}
}

func TestAFetchedTextAppliesWithoutItsUsersKeysAndLists(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		const site = baseSite + " / http / path /a auth bearer a.keys / path /b auth basic a.users / path /c deny if header Via in bots"
		w.changeOver()
		w.put("bots", "GPTBot\n")
		w.revises("apply -", w.site(site), "revision 1\n")
		w.revises("revisions show bots", noUpload, "GPTBot\n")
		w.revises("revisions show a.keys", noUpload, "error: ", "never shown")
		for _, name := range []string{"a.keys", "a.users", "bots"} {
			w.remove(name)
		}
		w.revises("apply -", w.site(site, "timeout 9"), "revision 2\n", "taken from the current revision: a.keys, a.users, bots")
		w.wantStored("a.keys", annsKey)
		w.revises("apply -", w.site(site, "path /d auth basic other"), "error: site.conf:7", "other: file does not exist")
	})
}

func TestApplyPrintsWhatWasWritten(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		const site = "service a / " + baseSite
		w.changeOver()
		w.revises("apply -", w.site(baseSite, "http"), "revision 1\n")
		settings := func(lines ...string) string {
			reply, _, _ := strings.Cut(w.onSocket("apply - anyway", w.site(lines...)), "~ site.conf")
			return reply
		}
		got := settings(site, "health tcp / conn_max 90")
		w.wantIn("apply", got, "- http\n", "+ service a\n", "+ service a health tcp\n", "+ service a conn_max 90\n")
		for _, implied := range []string{"+ no http", "on_down_after", "health_all_down", "clients_max"} {
			w.wantNotIn(got, implied)
		}
		w.wantIn("apply", settings(site, "health tcp / on_down_after 9"), "+ service a on_down_after 9\n", "- service a conn_max 90\n")
	})
}

func TestApplySaysHowAServerLeavesMaint(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		const site = "service a / " + baseSite + " name web1"
		w.changeOver()
		w.revises("apply - anyway", w.site(site), "revision 1\n")
		w.works("service a server web1 state maint")
		reply := w.onSocket("apply -", w.site(site, "timeout 9"))
		w.wantIn("apply", reply, "warning: server web1 of service a stays in state maint: to end that, run penctl service a server web1 state ready\n")
		w.wantNotIn(reply, "revert")
		w.works("service a timeout 8")
		w.revises("apply -", w.site(site, "timeout 9"), "state ready\n", "+ service a timeout 8; see penctl diff and penctl revert")
		w.works("service a server web1 state ready")
		w.wantNotIn(w.onSocket("apply -", w.site(site, "timeout 9")), "state ready")
	})
}
