package daemon

import (
	"slices"
	"strings"
	"testing"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/node/revision"
)

func TestNoticesAboutLinesWithoutEffect(t *testing.T) {
	inWorld(t, single, false, func(w *world) {
		d := w.nodes[0].daemon
		ctx, list := notice.Collect(w.t.Context())
		want := func(err error, text string, standing bool) {
			w.t.Helper()
			got := list.Take()
			if err != nil || len(got) == 0 {
				w.t.Fatalf("got %v and the notices %v, want %q", err, got, text)
			}
			for _, n := range got {
				if !strings.Contains(n.Text, text) || n.Standing != standing {
					w.t.Errorf("got %+v, want %q, only for a terminal: %t", n, text, standing)
				}
			}
		}

		w.writeFile("acl office permit 10.9.0.0/16 / service green / server a 127.0.0.1:2 / client_acl office")
		_, err := d.Reload(ctx, "test", false)
		want(err, "has no effect without listen or a route", false)
		_, err = d.Reload(ctx, "test", false)
		want(err, "has no effect without listen or a route", true)
	})
}

func TestAWarningStaysOutOfTheReply(t *testing.T) {
	const warning = "final semicolon"
	inWorld(t, single, false, func(w *world) {
		w.changeOver()
		w.put("f", "timeout 1\n")
		site := w.site(baseSite, "include f / http / header response set A b;")
		for _, c := range []struct {
			upload   config.Upload
			standing bool
		}{{site, false}, {oneFile(0, "f", "timeout 2\n"), true}} {
			ctx, list := notice.Collect(w.t.Context())
			if _, err := w.nodes[0].daemon.Revise(ctx, "test", revision.Request{Upload: c.upload}, false, false); err != nil {
				w.t.Fatal(err)
			}
			got := list.Take()
			if !slices.ContainsFunc(got, func(n notice.Notice) bool { return strings.Contains(n.Text, warning) && n.Standing == c.standing }) {
				w.t.Errorf("got the notices %v, want %q, only for a terminal: %t", got, warning, c.standing)
			}
		}
		if reply := w.onSocket("replace -", oneFile(0, "f", "timeout 3\n")); strings.Count(reply, warning) != 1 {
			w.t.Errorf("got %q, want %q only as a notice", reply, warning)
		}
	})
}
