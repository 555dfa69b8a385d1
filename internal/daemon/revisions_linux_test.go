package daemon

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"pen/cluster"
	"pen/internal/admin/control"
	"pen/internal/admin/metrics"
	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/state"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// aboutRevisions are the operations that TestRevisionsByClusterState tries: they need the Unix socket.
var aboutRevisions = []string{"stored_config", "apply", "edit", "replace", "rollback", "revisions"}

const baseSite = "listen 127.0.0.2:$PORT0 / server 0 address 127.0.0.1 port 1"

// changeOver replaces the shared settings in all files with stored_config, and reloads.
func (w *world) changeOver(more ...string) {
	w.writeFile(append(more, "stored_config")...)
	for i, n := range w.nodes {
		text, _ := os.ReadFile(w.file(i))
		own, _ := config.SplitShared(string(text))
		if w.put(filepath.Base(w.file(i)), own); n != nil {
			w.wantIn("reload", ask(n.daemon, "reload"), "+ stored_config")
		}
	}
}

// onSocket sends a command as root does on the Unix socket, and forces it on a survivor.
func (w *world) onSocket(command string, u config.Upload) string {
	reply := w.sendOnce(command, u)
	if needsForce.matches(reply) {
		return w.sendOnce("cluster force "+command, u)
	}
	return reply
}

// sendOnce returns the reply, followed by the notices.
func (w *world) sendOnce(command string, u config.Upload) string {
	input, _ := json.Marshal(u)
	var reply strings.Builder
	ctx, notices := notice.Collect(w.t.Context())
	w.nodes[0].commands.Handle(ctx, control.Peer{Level: control.All}, w.expand(command), control.Duplex(&reply, bytes.NewReader(input)))
	for _, n := range notices.Take() {
		fmt.Fprintln(&reply, n)
	}
	return reply.String()
}

// revises checks the reply to a command on the Unix socket.
func (w *world) revises(command string, u config.Upload, want ...string) {
	w.t.Helper()
	w.wantIn(command, w.onSocket(command, u), want...)
}

func (w *world) text(lines ...string) string {
	return strings.ReplaceAll(w.expand(strings.Join(lines, " / ")), " / ", "\n") + "\n"
}

// site returns what penctl sends for a file of these lines.
func (w *world) site(lines ...string) config.Upload {
	w.t.Helper()
	w.put("site.conf", w.text(lines...))
	u, err := config.ReadUpload(filepath.Join(w.dir, "site.conf"))
	if err != nil {
		w.t.Fatal(err)
	}
	return u
}

func oneFile(base int, name, contents string) config.Upload {
	return config.Upload{Base: base, Files: map[string][]byte{name: []byte(contents)}}
}

var noUpload config.Upload

func (w *world) restart(i int) {
	w.stopNode(i)
	w.startNode(i)
	w.await("the restart", func() bool { return w.nodes[i].Ready() == nil })
}

// revisionSamples returns the lines of the metrics pen_revision*.
func (w *world) revisionSamples() string {
	var set metrics.Set
	var text strings.Builder
	w.nodes[0].commands.CollectMetrics(w.t.Context(), &set)
	set.WriteTo(&text)
	return strings.Join(regexp.MustCompile(`(?m)^pen_revision.*\n`).FindAllString(text.String(), -1), "")
}

func TestRevisionsByClusterState(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	for _, s := range situations {
		t.Run(s.String(), func(t *testing.T) { inWorld(t, s, false, (*world).tryRevisions) })
	}
}

func (w *world) tryRevisions() {
	first := w.site("# the shop", baseSite, "ssl_certificate a.pem")
	w.revises("apply -", first, "error: ", "stored_config")
	w.works("server 0 state maint")
	w.changeOver()
	if r, ok := (refusals{noLeader}).of(w.situation); ok {
		w.revises("apply -", first, r.reason, r.wayOut)
		return
	}
	w.replies("facts", `"kind":"no_revision"`)
	if got := w.revisionSamples(); got != "" {
		w.t.Errorf("got the metrics %q, want none without a revision", got)
	}
	id := w.nodes[0].state.View().Service("").ID
	w.revises("apply - check", first, "+ a.pem\n", "nothing was done")
	w.revises("apply -", first, "+ ssl_certificate stored:a.pem\n", "revision 1\n")
	w.revises("apply -", first, "no difference: revision 1")
	w.revises("replace -", oneFile(0, "a.pem", "garbage"), "error: ", "stored:a.pem")
	w.revises("replace -", oneFile(0, "c.pem", "garbage"), "error: ", "revisions files")
	w.revises("replace -", oneFile(0, "a.pem", rig.Certificate(w.t)), "~ a.pem\n", "revision 2\n")
	w.replies("events", ": replace made revision 2: ~ a.pem\n")
	w.replies("facts", `"revision":{"number":2,`, `"command":"replace"`)
	w.wantIn("metrics", w.revisionSamples(), "pen_revision 2\n", `pen_revision_info{by="`, `",command="replace"} 1`,
		fmt.Sprintln("pen_revision_timestamp_seconds", w.nodes[0].state.View().Revision().Time.Time().Unix()))
	if w.situation != single {
		w.replies("cluster log 1", ": revision 2: ~ a.pem\n")
	}
	edited := w.ask("revisions show") + "timeout 9\n"
	w.revises("edit -", oneFile(1, "site.conf", edited), "error: ", "the current one is 2")
	w.revises("edit -", oneFile(2, "site.conf", edited+"debug 1\n"), "error: site.conf:6", "each node's own file")
	w.revises("edit -", oneFile(2, "site.conf", edited), "+ timeout 9\n", "revision 3\n")
	w.works("cluster backup $DIR/backup")
	w.revises("service web rollback", noUpload, "error: a revision has all services")
	w.revises("rollback", noUpload, "- timeout 9\n", "revision 4\n")
	for _, command := range []string{"apply -", "edit -", "replace -", "rollback", "revisions drop", "cluster restore $DIR/backup"} {
		w.refuses(command, refusal{reason: "only by root", wayOut: "Unix socket"})
	}
	w.refuses("write", refusal{reason: "keeps the configuration", wayOut: "penctl edit"})
	w.revises("cluster restore $DIR/backup", noUpload, "restored")
	if w.situation == survivor {
		w.reunite()
	}
	if w.situation == mixed {
		return // the other process is on this machine too, and would take the service's port during a restart
	}
	w.restart(0)
	w.replies("revisions show 5", "# the shop\n", "timeout 9\n")
	w.works("revert")
	w.replies("servers", "state maint")
	w.works("server 0 state ready")
	w.replies("diff", "no difference")

	w.writeFile("stored_config")
	w.replies("reload", "error: ", "listen is a shared setting", "penctl apply")
	w.writeFile() // an outdated copy
	w.replies("reload", "warning: the shared settings come from revision 5")
	w.replies("facts", `"kind":"file_ignored"`)
	w.restart(0)
	w.replies("timeout", "9")
	w.revises("revisions drop", noUpload, "- timeout 9\n", "- ssl_certificate stored:a.pem\n")
	w.replies("revisions", "there is no revision")
	if w.nodes[0].state.View().Service("").ID != id {
		w.t.Error("the service was made anew, without its clients")
	}
}

// Every shared keyword means in a revision what it means in a node's file, without the local files.
func TestKeywordsInARevision(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver("allow_local geoip_db $DIR/a.mmdb", "allow_local acme_dir $DIR/a", "allow_local acme_dns /bin/true")
		var rows []keywordRow
		var uploads []config.Upload
		for _, row := range keywordRows {
			_, refused := row.except.of(single)
			if config.Lookup(keywordOf(row.add)).Kind == config.KindReplicated && !refused && (row.add != "transparent" || os.Geteuid() == 0) {
				rows, uploads = append(rows, row), append(uploads, w.site(baseSite, strings.Replace(row.with, withLog, "", 1), row.add))
			}
		}
		for _, name := range []string{"a.pem", "b.pem", "a.key", "a.txt", "a/localhost.crt"} {
			os.Remove(filepath.Join(w.dir, name))
		}
		for i, row := range rows {
			reply := w.onSocket("apply - anyway", uploads[i]) // it takes the previous row back
			if got := strings.ReplaceAll(w.ask("config"), state.StoredPrefix, ""); !w.hasLine(got, row.add) {
				t.Errorf("%s: replies %q, and in force is\n%s", row.add, reply, got)
			}
		}
		if got := w.ask("revisions"); strings.Count(got, "\n") != state.MaxRevisions {
			t.Errorf("want ten revisions, got\n%s", got)
		}
	})
}

func TestARevertThatARevisionOvertakes(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		w.revises("apply -", w.site(baseSite), "revision 1\n")
		read, err := w.nodes[0].state.View().SeedSettings()
		if err != nil {
			w.t.Fatal(err)
		}
		w.revises("apply -", w.site(baseSite, "timeout 9"), "revision 2\n")
		if changes, err := w.nodes[0].Revert(w.t.Context(), "test", read, false, false); len(changes) > 0 || err != nil {
			w.t.Errorf("got the changes %v and the error %v, want neither", changes, err)
		}
	})
}

func TestARenewalThatIsNotServedWarns(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem"), "+ a.pem\nrevision 1\n")
		w.works("ssl_certificate $DIR/a.pem")
		w.revises("replace -", oneFile(0, "a.pem", rig.Certificate(w.t)), "does not use the revision's certificate", "revision 2\n")
	})
}

func TestARevisionNeedsEveryLiveNode(t *testing.T) {
	inWorld(t, quorum, false, func(w *world) {
		w.changeOver()
		w.revises("apply -", w.site("listen 127.0.0.2:0"), "checked on ", "revision 1")
		w.limitOthers()
		w.revises("apply -", w.site("listen 127.0.0.2:0 / conn_max 9000"), "error: node", "conn_max 9000 needs")
	})
}

func TestKeysBesideACertificateTravel(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		cert, key, _ := strings.Cut(rig.Certificate(t), "-----END CERTIFICATE-----\n")
		cert += "-----END CERTIFICATE-----\n"
		w.changeOver()
		for _, tt := range [][3]string{
			{"fullchain.pem", "privkey.pem", "ssl_certificate fullchain.pem"},
			{"live/fullchain.pem", "live/privkey.pem", "ssl_certificate $DIR/live"},
			{"c.crt", "c.key", "ssl_certificate c.crt"},
			{"d/d.crt", "d/d.crt.key", "ssl_certificate d/"},
			{"sni/e.test.crt", "sni/e.test.key", "ssl_certificate a.pem / ssl_sni_path sni"},
		} {
			w.put(tt[0], cert)
			w.put(tt[1], key)
			w.revises("apply -", w.site(baseSite, tt[2]), tt[1]+"\n", "\nrevision ")
		}
	})
}

func TestAStoredFileKeepsItsUse(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		const site = baseSite + " / http / ssl_certificate a.pem / health redis / health_password_file a.txt"
		w.revises("apply -", w.site(site), "revision 1")
		for line, want := range map[string]string{
			"error_page 503 a.pem":              "a.pem was not supplied as a page",
			"error_page 502 a.pem":              "a.pem was not supplied as a page",
			"error_page 504 a.pem":              "a.pem was not supplied as a page",
			"health_password_file a.pem":        "a.pem was not supplied as the redis password",
			"server 1 address 127.0.0.3 port 1": "password for 127.0.0.3 port 1",
			"health_port 7":                     "password for 127.0.0.1 port 7",
			"include a.txt":                     "does not exist in the revision",
			"error_page 503 $DIR/b.txt":         "does not exist in the revision",
			"ssl_key stored:../../b.key":        "is outside",
			"acme_dns exec /bin/true":           "allow_local acme_dns /bin/true",
			"acme_eab_file a.txt":               "a.txt was not supplied as the EAB password",
			"acme_dir $DIR":                     "allow_local acme_dir",
			"geoip_db $DIR/a.mmdb":              "allow_local geoip_db",
			"service b health exec /bin/true":   "allow_local health /bin/true",
		} {
			w.revises("edit -", oneFile(1, "site.conf", w.text(site, line)), "error: ", want)
		}
		w.put("more.conf", "allow_local health /bin/true\n")
		for _, command := range []string{"revisions show a.txt", "ssl_key stored:a.pem", "allow_local health /bin/true", "no stored_config", "include $DIR/more.conf"} {
			w.replies(command, "error: ")
		}
		again := oneFile(1, "site.conf", w.text(site, "health_port 7"))
		again.Files["a.txt"] = []byte("secret\n")
		w.revises("edit -", again, "revision 2")
		w.revises("rollback", noUpload, "revision 3")
	})
}

// The settings name the files, but a backup that comes over TCP can change the settings.
func TestStoredFilesReachOnlyTheirReceivers(t *testing.T) {
	inWorld(t, single, true, func(w *world) {
		w.changeOver()
		w.put("page", "closed")
		received := make(chan string, 1000)
		for _, port := range []string{"$PORT1", "$PORT2"} {
			recordFirstBytes(t, w.expand("127.0.0.1:"+port), port, received)
		}
		w.revises("apply -", w.site("listen 127.0.0.2:$PORT0 / http / error_page 503 page / service db / listen 127.0.0.2:0",
			"health redis / health_interval 0.05 / health_password_file a.txt / server 0 address 127.0.0.1 port $PORT1"), "revision 1")
		w.works("service db server 1 address 127.0.0.1 port $PORT2")
		gotPassword := map[string]bool{}
		w.await("a check of both servers", func() bool {
			for len(received) > 0 {
				if port, sent, _ := strings.Cut(<-received, " "); sent != "" {
					gotPassword[port] = gotPassword[port] || strings.Contains(sent, "secret")
				}
			}
			return len(gotPassword) == 2 && gotPassword["$PORT1"]
		})
		if gotPassword["$PORT2"] {
			t.Error("a server that a command has added gets the password")
		}
		page := func() string {
			r, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get(w.expand("http://127.0.0.2:$PORT0/"))
			if err != nil {
				return err.Error()
			}
			defer r.Body.Close()
			b, _ := io.ReadAll(r.Body)
			return string(b)
		}
		w.wantIn("the page", page(), "closed")
		w.revises("replace -", oneFile(0, "page", "back soon"), "revision 2")
		w.wantIn("the page", page(), "back soon")
		set := state.Set{Option: state.OptErrorPage, Value: state.Text("stored:a.txt")}
		if err := w.nodes[0].Change(t.Context(), "test", []state.Op{set}, func(*config.Local) {}, false); err != nil || strings.Contains(page(), "secret") {
			t.Errorf("got %v and the page %q, want no password", err, page())
		}
	})
}

// recordFirstBytes sends what each client begins with to the channel, after the label.
func recordFirstBytes(t *testing.T, addr, label string, to chan<- string) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil && len(to) < cap(to)/2; c, err = l.Accept() {
			b := make([]byte, 100)
			n, _ := c.Read(b)
			c.Close()
			to <- label + " " + string(b[:n])
		}
	}()
}

// certificateFor returns a certificate with its key that expires after that time.
func certificateFor(t *testing.T, life time.Duration) string {
	return newKeyPair(t, life, "a.test").both()
}

func TestAnExpiredCertificateDoesNotReturn(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		w.put("a.pem", certificateFor(t, 5*time.Second))
		old := w.site(baseSite, "ssl_certificate a.pem")
		w.revises("apply -", old, "revision 1")
		w.put("a.pem", certificateFor(t, time.Hour))
		w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem / timeout 9"), "revision 2")
		w.revises("rollback check", noUpload, "warning: the certificate in a.pem expires")
		time.Sleep(6 * time.Second)
		w.revises("apply -", old, "error: the certificate in a.pem expired")
		w.revises("rollback", noUpload, "error: the certificate in a.pem expired", "keep")
		w.revises("rollback 1 keep", noUpload, "- timeout 9\n", "~ site.conf\nrevision 3")
	})
}

func newClusterKey() string {
	var key strings.Builder
	cluster.GenerateKey().WriteTo(&key)
	return key.String()
}

// restartWithKeys stops all nodes, and starts them with these cluster keys.
func (w *world) restartWithKeys(keys string) {
	w.put("key", keys)
	for _, step := range []func(int){w.stopNode, w.startNode} {
		for i := range w.nodes {
			step(i)
		}
	}
}

func TestARestoreOfTheCurrentRevisionWhoseKeyIsLost(t *testing.T) {
	inWorld(t, quorum, false, func(w *world) {
		w.changeOver()
		w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem"), "revision 1")
		w.works("cluster backup $DIR/readable")
		old, _ := os.ReadFile(filepath.Join(w.dir, "key"))
		lost := newClusterKey()
		for _, keys := range []string{lost + string(old), lost, string(old)} {
			w.restartWithKeys(keys)
			time.Sleep(15 * time.Second)
		}
		w.sees("cluster", "encrypted with another cluster key")
		w.works("cluster backup $DIR/unreadable")
		w.revises("cluster restore $DIR/unreadable", noUpload, "0 settings changed", "warning: the revision's text and files are not restored", "another cluster key")
		w.replies("cluster restore $DIR/readable", "restored") // not on the Unix socket
		w.revises("revisions show", noUpload, "another cluster key")
		w.revises("cluster restore $DIR/readable", noUpload, "restored")
		for _, n := range w.nodes {
			w.await("the revision", func() bool { return strings.Contains(ask(n.daemon, "revisions show"), "a.pem") })
			w.await("the end of the fault", func() bool {
				for line := range strings.Lines(ask(n.daemon, "cluster")) {
					// The fault may remain as the reason for the last move.
					if strings.Contains(line, "a.pem") && !strings.HasPrefix(line, "moves ") {
						return false
					}
				}
				return true
			})
		}
	})
}

func TestRevisionsSurviveAChangeOfTheClusterKey(t *testing.T) {
	for _, s := range []situation{quorum, survivor} {
		inWorld(t, s, false, func(w *world) {
			w.changeOver()
			for i := range 2 {
				w.revises("apply -", w.site(baseSite, fmt.Sprint("ssl_certificate a.pem / timeout 2", i)), fmt.Sprint("revision ", i+1))
			}
			w.works("cluster backup $DIR/backup")
			old, _ := os.ReadFile(filepath.Join(w.dir, "key"))
			key := newClusterKey()
			for _, keys := range []string{key + string(old), key} {
				w.put("key", keys)
				for i, n := range w.nodes {
					if n != nil {
						w.restart(i)
					}
				}
				if s == survivor {
					w.works("cluster takeover")
				}
				time.Sleep(5 * time.Second)
			}
			w.revises("rollback 1", noUpload, "+ timeout 20", "revision 3")

			w.restartWithKeys(newClusterKey()) // without the first round
			w.sees("cluster", "encrypted with another cluster key")
			w.await("the forced changes", func() bool { return w.nodes[0].clusterNode().Status().Forced == 0 })
			w.revises("cluster restore $DIR/backup", noUpload, "error: ", "second line of cluster_key")
			w.revises("apply -", w.site(baseSite, "ssl_certificate a.pem"), "revision 4", "only your files count")
		})
	}
}

func TestAStandaloneNodeWaitsForThePortOfItsRevision(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		w.revises("apply -", w.site(baseSite), "revision 1")
		w.stopNode(0)
		taken, err := net.Listen("tcp", w.expand("127.0.0.2:$PORT0"))
		if err != nil {
			t.Fatal(err)
		}
		w.startNode(0)
		time.Sleep(5 * time.Second)
		taken.Close()
		w.await("the listener", func() bool { return w.nodes[0].proxy.Address(state.DefaultService) != "" })
	})
}

// A follower learns of a commit only with the leader's next message.
func TestBackupAndRestoreKnowOfAChangeOnAnotherNode(t *testing.T) {
	inWorld(t, quorum, false, func(w *world) {
		for i, changer := range w.nodes {
			other := w.nodes[(i+1)%len(w.nodes)].daemon
			ask(changer.daemon, "timeout 7")
			ask(other, w.expand("cluster backup $DIR/backup"))
			time.Sleep(time.Second)
			ask(changer.daemon, "timeout 8")
			w.wantIn("restore", ask(other, w.expand("cluster restore $DIR/backup")), ": 1 settings changed")
			w.wantIn("timeout", ask(other, "timeout"), "7")
			ask(other, "timeout 9")
			time.Sleep(time.Second)
		}
	})
}
