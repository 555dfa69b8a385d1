//go:build linux

package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// awaitOnPage waits for an update of a node's status page that is complete and contains text, or lacks it.
func awaitOnPage(t *testing.T, n *lab.Node, text string, want bool) {
	t.Helper()
	var update string
	poll.Until(t, 2*rig.Patience, func() bool {
		update, _ = n.Run(t.Context(), "sh", "-c", "curl -sN -m 5 http://127.0.0.1:8080/live | grep -m 1 '^data:'")
		return strings.Contains(update, `"problems"`) && !strings.Contains(update, `"checking"`) && strings.Contains(update, text) == want
	}, func() string { return "waiting for a change of " + text + " in " + update })
}

func TestPageHasTheFindingsOfDoctor(t *testing.T) {
	const token = "0123456789abcdef0123"
	tokens := filepath.Join(rig.Dir(t), "tokens")
	must(t, os.WriteFile(tokens, []byte("oncall operate "+token+"\n"), 0o600))
	s := begin(t, "web 8080", "control_tokens "+tokens)
	standbys := s.others(s.holder(t))
	viewed, faulty := standbys[0], standbys[1]
	preview := func(to *lab.Node) string {
		reply, err := viewed.Run(t.Context(), "curl", "-s", "-H", "Authorization: Bearer "+token, "-H", "Content-Type: application/json",
			"-d", `{"do":"transfer","node":"`+to.Name+`"}`, "http://127.0.0.1:8080/api/v1/preview")
		must(t, err)
		return reply
	}
	awaitOnPage(t, viewed, `"problems":[]`, true)

	on(t, faulty, "ip route show | grep via > routes; while read r; do ip route del $r; done < routes")
	awaitOnPage(t, viewed, `"kind":"route","severe":false,"node":"`+faulty.Name, true)
	matches(t, "the preview", preview(faulty), "may not be served by "+faulty.Name+": no route")
	matches(t, "the preview for a sound node", preview(viewed), `No connection is open now\."`)

	on(t, faulty, "while read r; do ip route add $r; done < routes; ip link set eth0 mtu 1400")
	awaitOnPage(t, viewed, `"kind":"mtu"`, true)
	awaitOnPage(t, viewed, `"kind":"route"`, false)
}
