//go:build linux

package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestChallengesOfAnyNodeAreAnswered(t *testing.T) {
	const below = "/.well-known/acme-challenge/"
	s := prepare(t)
	var err error
	// One name that is another directory on each node.
	s.Cluster, err = s.NewCluster(rig.Bin(t), "service acme", "listen 8080", "http", "acme_dir /proc/self/cwd")
	must(t, err)
	must(t, s.Start(s.Nodes...))
	s.well(t)
	answers := map[string]string{"nowhere": "there is no such challenge\n404"}
	for _, n := range s.Nodes {
		dir := filepath.Join(n.Dir, below)
		must(t, os.MkdirAll(dir, 0o755))
		rig.WriteFile(t, dir, n.Name, "of "+n.Name+"\n")
		answers[n.Name] = "of " + n.Name + "\n200"
	}
	for token, want := range answers {
		got := ""
		poll.Expect(t, rig.Patience, func() bool {
			got, _ = s.RunClient(t.Context(), "curl", "-s", "--noproxy", "*", "-m", "5", "-w", "%{http_code}", fmt.Sprintf("http://%s:8080%s%s", lab.VIP, below, token))
			return got == want
		}, func() string { return fmt.Sprintf("%s: got %q, want %q", token, got, want) })
	}
}
