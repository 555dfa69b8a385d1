package daemon

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/cluster"
	"pen/internal/admin/control"
	"pen/internal/config"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// This file runs the tables of operations_linux_test.go.

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// A refusal is what an operation replies in the situations in which it does not work.
type refusal struct {
	in             situation
	reason, wayOut string // parts of the reply
}

func (r refusal) matches(reply string) bool {
	return strings.Contains(reply, r.reason) && strings.Contains(reply, r.wayOut)
}

type refusals []refusal

// of returns the refusal in a situation, if there is one.
func (all refusals) of(s situation) (refusal, bool) {
	i := slices.IndexFunc(all, func(r refusal) bool { return r.in&s != 0 })
	if i < 0 {
		return refusal{}, false
	}
	return all[i], true
}

// refuses checks that a command gets that refusal, and changes no setting.
func (w *world) refuses(command string, r refusal) {
	w.t.Helper()
	before := w.inForce()
	if reply, _ := w.try(command); !r.matches(reply) {
		w.t.Errorf("%s: got %q, want a refusal with %q and %q", w.expand(command), reply, r.reason, r.wayOut)
	}
	if after := w.inForce(); after != before {
		w.t.Errorf("%s was refused, but has changed\n%sto\n%s", w.expand(command), before, after)
	}
}

// step makes failures name a row: a bubble has no subtests.
func (w *world) step(row string, f func()) {
	failed := w.t.Failed()
	defer func() {
		if !failed && w.t.Failed() {
			w.t.Logf("the first failure is in the row %q", row)
		}
	}()
	f()
	w.writeFile()
	w.works("revert")
	w.works("reload anyway") // it may remove what the row has served
	if w.situation != single {
		w.works("cluster undrain $SELF")
		w.takeAddress()
	}
	if w.situation&separated != 0 && w.nodes[0].clusterNode().Fallback.Forced() > cluster.MaxForced/8 {
		w.reunite()
		w.separate()
		// The next row may need a node with unconfirmed changes, as the rows before this one have left it.
		w.works("timeout 9")
		w.works("revert")
	}
}

// A keywordRow is added to the file, changed, removed, and set through the control port. Its lines
// are written as `config` prints them.
type keywordRow struct {
	add, change string
	with        string // lines that it needs, separated by " / "
	fileOnly    bool   // the control port refuses it, and names the file
	except      refusals
	notHere     situation // its base file has the keyword, which only a start changes
}

func TestKeywordsByClusterState(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, s := range situations {
		t.Run(s.String(), func(t *testing.T) {
			inWorld(t, s, false, func(w *world) {
				for _, row := range keywordRows {
					if row.notHere&s == 0 {
						w.step(row.add, func() { w.tryKeyword(row) })
					}
				}
			})
		})
	}
}

func TestARefusalForTheStateLevelNamesTheSetting(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	inWorld(t, mixed, false, func(w *world) {
		w.writeFile("http", "timeout 9", "compress", "retries 7")
		w.refuses("reload", refusal{mixed, "compress on: state level 13 is needed", "see penctl cluster"})
	})
}

var changeLine = regexp.MustCompile(`(?m)^[-+] .*`)

// servesWithoutAServer are the keywords with which a world counts as a working site, although its server is
// dead. So taking them back needs the word anyway.
var servesWithoutAServer = []string{"protocol", "dummy", "redirect", "respond"}

func (w *world) tryKeyword(row keywordRow) {
	k := config.Lookup(keywordOf(row.add))
	shared, settable := k.Kind == config.KindReplicated, !k.StartOnly && !row.fileOnly
	w.writeFile(row.with)
	var reply string
	if w.arrange(func() { reply, _ = w.try("reload") }); strings.HasPrefix(reply, control.Refusal) {
		if r, ok := row.except.of(w.situation); !ok || !r.matches(reply) {
			w.t.Errorf("%s, before %s: %s", row.with, row.add, reply)
		}
		return
	}
	without := w.inForce()
	w.writeFile(row.with, row.add)
	if shared {
		row.except = append(slices.Clip(row.except), noLeader)
	}
	if r, ok := row.except.of(w.situation); ok {
		if w.refuses("reload", r); settable {
			w.refuses(row.add, r)
		}
		return
	}
	// apply runs a command, after which the line now is in force instead of the line was.
	apply := func(command, was, now string) string {
		reply, forced := w.try(command)
		got := w.inForce()
		switch {
		case strings.HasPrefix(reply, control.Refusal):
			w.t.Errorf("%s, for %q after %q: %s", command, now, was, reply)
		case forced != (shared && w.situation == survivor):
			w.t.Errorf("%s, for %q: needs force: %t", command, now, forced)
		case now == "" && got != without, w.hasLine(got, was), now == row.add && !w.hasLine(got, now), got != without && !w.hasLine(got, now):
			w.t.Errorf("%s, for %q after %q: replies %q, and in force is\n%s", command, now, was, reply, got)
		case shared:
			w.await("the other nodes to have "+now, func() bool {
				return !slices.ContainsFunc(w.askOthers("config"), func(theirs string) bool {
					return w.hasLine(theirs, was) || w.hasLine(theirs, now) != w.hasLine(got, now)
				})
			})
		}
		return reply
	}
	preview := w.ask("reload check") // if it changed anything, the reload would report less
	reply = apply("reload", "", row.add)
	if !strings.Contains(preview, "nothing was done\n") || !slices.Equal(changeLine.FindAllString(preview, -1), changeLine.FindAllString(reply, -1)) {
		w.t.Errorf("%s: reload check replies %q, and reload %q", row.add, preview, reply)
	}
	reload := "reload"
	if slices.Contains(servesWithoutAServer, k.Name) {
		reload = "reload anyway"
	}
	w.writeFile(row.with, row.change)
	apply(reload, row.add, row.change)
	w.writeFile(row.with)
	if w.inForce() != without { // or the change was to the default
		apply(reload, row.change, "")
	}
	if row.fileOnly {
		w.refuses(row.add, refusal{reason: "can only be set", wayOut: "in the configuration file"})
	}
	if !settable {
		return
	}
	apply(row.add, "", row.add)
	if !shared { // only the file takes a setting of the process back
		w.writeFile(row.with, row.add)
		w.works("reload")
	}
}

// inForce returns the settings as statements. `config` alone would not do: for the keywords of the
// start it prints what the file says.
func (w *world) inForce() string {
	lines := slices.DeleteFunc(strings.Split(w.ask("config"), "\n"), func(l string) bool {
		k := config.Lookup(keywordOf(l))
		return k != nil && k.Reloaded
	})
	for _, k := range config.Keywords() {
		if !k.Reloaded {
			continue
		}
		for value := range strings.Lines(w.ask(k.Name)) {
			lines = append(lines, k.Name+" "+strings.TrimSpace(value))
		}
	}
	return strings.Join(lines, "\n")
}

// hasLine reports whether the settings have a statement.
func (w *world) hasLine(text, line string) bool {
	return line != "" && slices.ContainsFunc(strings.Split(text, "\n"), func(l string) bool { return strings.TrimSpace(l) == w.expand(line) })
}

// A commandRow is a command, and how to see that it has worked.
type commandRow struct {
	before  string // commands that must work first, separated by " / "
	do      string
	ask     string // whose reply has want afterwards; empty: that of do
	want    string
	check   func(*world) bool // becomes true, instead of ask and want
	undo    string            // takes back what `revert` leaves
	forced  bool              // a survivor refuses it without `cluster force`, and a leaderless node always
	last    bool              // the world is of no use afterwards
	except  refusals
	notHere situation // see the row's comment
}

func TestCommandsByClusterState(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, s := range situations {
		t.Run(s.String(), func(t *testing.T) {
			inWorld(t, s, false, func(w *world) {
				for _, row := range commandRows {
					if _, refused := row.except.of(s); row.notHere&s == 0 && (!row.last || refused) {
						w.step(row.do, func() { w.tryCommand(row) })
					}
				}
			})
		})
		for _, row := range commandRows {
			if _, refused := row.except.of(s); row.notHere&s == 0 && row.last && !refused {
				t.Run(s.String()+"/"+keywordOf(row.do), func(t *testing.T) { inWorld(t, s, false, func(w *world) { w.tryCommand(row) }) })
			}
		}
	}
}

func (w *world) tryCommand(row commandRow) {
	if r, ok := row.except.of(w.situation); ok {
		w.refuses(row.do, r)
		return
	}
	for command := range strings.SplitSeq(row.before, " / ") {
		switch {
		case w.situation == leaderless && keywordOf(command) == "cluster drain": // it bypasses the arranger
			w.reunite()
			w.works(command)
			w.separate()
		case command != "":
			w.works(command)
		}
	}
	if row.forced && w.situation == leaderless {
		w.refuses(row.do, noLeader)
		w.refuses("cluster force "+row.do, refusal{reason: "no quorum", wayOut: "can be forced only on"})
		return
	}
	reply, forced := w.try(row.do)
	if strings.HasPrefix(reply, control.Refusal) || forced != (row.forced && w.situation == survivor) {
		w.t.Errorf("%s: got %q, needs force: %t", row.do, reply, forced)
		return
	}
	if row.undo != "" {
		defer w.works(row.undo)
	}
	if row.check != nil {
		w.await("the effect of "+row.do, func() bool { return row.check(w) })
		return
	}
	if row.ask != "" {
		reply = w.ask(row.ask)
	}
	if !strings.Contains(reply, w.expand(row.want)) {
		w.t.Errorf("%s, then %q: got %q, want %q in it", row.do, row.ask, reply, w.expand(row.want))
	}
}

// A jobRow is work that a node does by itself. All work in all situations.
type jobRow struct {
	name string
	with string // lines of the file, separated by " / "; $SERVER is the port of a server that runs
	run  func(*world, *rig.Backend)
}

func TestJobsByClusterState(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, s := range situations {
		t.Run(s.String(), func(t *testing.T) {
			if s&(quorum|leaderless) != 0 && testing.Short() {
				t.Skip("takes seconds in real time")
			}
			inWorld(t, s, true, func(w *world) {
				for _, row := range jobRows {
					w.vars["SERVER"] = w.expand("$PORT" + strings.ReplaceAll(row.name, " ", ""))
					server := rig.NewBackend(t, "s1", w.expand("127.0.0.1:$SERVER"))
					w.writeFile(row.with)
					w.step(row.name, func() { w.works("reload"); row.run(w, server) })
				}
			})
		})
	}
}

// sees waits until the reply to a command has that text.
func (w *world) sees(command, want string) {
	w.t.Helper()
	var reply string
	defer func() {
		if !strings.Contains(reply, want) {
			w.t.Logf("%s: %s", command, reply)
		}
	}()
	w.await(want, func() bool { reply = w.ask(command); return strings.Contains(reply, want) })
}

func TestEveryOperationHasARow(t *testing.T) {
	has := map[string]bool{}
	for _, row := range keywordRows {
		has[keywordOf(row.add)] = true
	}
	for _, row := range commandRows {
		has[keywordOf(row.do)] = true
	}
	for _, name := range slices.Concat(withoutRow, aboutRevisions) {
		has[name] = true
	}
	for _, k := range config.Keywords() {
		names := []string{k.Name}
		switch {
		case k.Kind == config.KindUnavailable, k.Kind == config.KindIgnored, k.StartOnly && !k.Reloaded:
			continue
		case k.Name == "cluster":
			for _, sub := range k.Args[0].Among {
				names = append(names, "cluster "+sub)
			}
		}
		for _, name := range names {
			if !has[name] {
				t.Errorf("%s has no row in operations_linux_test.go", name)
			}
		}
	}
}

// A drained survivor holds nothing, so it is not in fallback, where changes can be forced.
func TestADrainedSurvivorCanBeUndrained(t *testing.T) {
	for _, wayOut := range []string{"cluster undrain $SELF", "cluster force cluster undrain $SELF", "cluster takeover"} {
		inWorld(t, survivor, false, func(w *world) {
			w.reunite()
			w.works("cluster drain $SELF")
			w.await("the other node to take the address", w.nodes[1].holds)
			w.stopNode(1)
			w.sees("cluster", "this node is drained and does not take it; `cluster undrain")
			if w.works(wayOut); !drained(false)(w) {
				t.Errorf("it is still drained after %s", wayOut)
			}
		})
	}
}

func TestAChangeRightAfterTheStartWaitsForTheLeader(t *testing.T) {
	inWorld(t, survivor, false, func(w *world) {
		w.reunite()
		w.stopNode(0)
		w.startNode(0)
		if got := w.ask("cluster undrain $SELF"); strings.Contains(got, "error") {
			t.Errorf("got %q, want no error", got)
		}
	})
}

// The log on the disk of a survivor that has restarted lacks what was forced, and the state that
// raft has applied lacks everything.
func TestTheBackupOfARestartedSurvivorIsWhole(t *testing.T) {
	inWorld(t, survivor, false, func(w *world) {
		w.works("timeout 9")
		w.stopNode(0)
		w.startNode(0)
		w.sees("cluster", "`cluster takeover` gives it to this node")
		for _, command := range []string{"cluster takeover", "cluster backup $DIR/backup", "timeout 8", "cluster restore $DIR/backup"} {
			w.works(command)
		}
		if got := w.inForce(); !w.hasLine(got, "timeout 9") || !w.hasLine(got, "server 0 address 127.0.0.1 port 1") {
			t.Errorf("want the server and the forced timeout, got\n%s", got)
		}
	})
}
