package daemon

import (
	"fmt"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/node/preflight"
	"pen/internal/node/revision"
)

const (
	crawlerRule = "http / path /a deny if header User-Agent in "
	robotsLine  = "User-agent: GPTBot\n"
	idleReport  = "line 2 of"
)

func TestAnIdleLineOfALocalFileRefusesOnlyWhatAddsIt(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		w.put("good.txt", "a\n")
		w.put("bad.txt", "a\n"+robotsLine)
		w.writeFile(crawlerRule + "$DIR/bad.txt")
		w.replies("reload", "error: ", idleReport)
		w.replies("include $DIR/pen0.conf", "error: ", idleReport)
		w.writeFile(crawlerRule + "$DIR/good.txt")
		w.works("reload")
		w.replies("path /b deny if header User-Agent in $DIR/bad.txt", "error: ", idleReport)

		w.put("good.txt", "a\n"+robotsLine)
		w.works("reload")
		w.sees("doctor", idleReport)
		w.restart(0)
		w.sees("doctor", idleReport)
		w.writeFile(crawlerRule+"$DIR/good.txt", "timeout 7")
		w.works("reload")

		line, err := config.ParseArgs([]string{"--check", "-F", w.file(0)})
		if err != nil {
			w.t.Fatal(err)
		}
		if err := Check(w.t.Context(), line).Err(); !strings.Contains(fmt.Sprint(err), idleReport) {
			w.t.Errorf("--check: got %v, want the line", err)
		}
		w.t.Setenv(preflight.CheckAsService, "1")
		if err := Check(w.t.Context(), line).Err(); strings.Contains(fmt.Sprint(err), idleReport) {
			w.t.Errorf("the check before an upgrade: %v", err)
		}
	})
}

func TestAnIdleLineOfAStoredFileRefusesOnlyWhatAddsIt(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		const site = baseSite + " / " + crawlerRule + "bots.txt"
		w.changeOver()
		w.put("bots.txt", "a\n"+robotsLine)
		w.revises("apply -", w.site(site), "error: ", idleReport)
		w.put("bots.txt", "a\n")
		w.revises("apply -", w.site(site), "revision 1\n")
		w.revises("replace -", oneFile(0, "bots.txt", "a\n"+robotsLine), "error: ", idleReport)

		// The previous release has accepted it.
		n := w.nodes[0]
		stored := "a\n" + robotsLine
		draft, err := n.revisions.Draft(n.state.View(), revision.Request{Upload: oneFile(0, "bots.txt", stored)}, "test")
		if err != nil {
			w.t.Fatal(err)
		}
		w.commit(n.revisions.Seal(n.state.View(), draft.Files, "test"))
		w.sees("doctor", idleReport+" bots.txt")
		w.revises("replace -", oneFile(0, "bots.txt", "b\n"+stored), "revision 3\n")
		w.revises("replace -", oneFile(0, "bots.txt", "b\n"+stored+"Disallow: /\n"), "error: ", "line 4 of")
		w.revises("replace -", oneFile(0, "bots.txt", "b\na\nGPTBot\n"), "revision 4\n")
		w.revises("rollback", noUpload, "revision 5\n")
	})
}
