package daemon

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"pen/cluster"
	"pen/internal/admin/doctor"
)

// These conditions show in `cluster`, in the list of problems and in `doctor`, which must not
// report them once for each source.
func TestDoctorFindsEachConditionOnce(t *testing.T) {
	for _, c := range []struct {
		check     string
		situation situation
		create    func(*world)
		inCluster string
		subject   []string // words by which any wording of the condition is recognized
	}{
		{"file", quorum, func(w *world) {
			w.stopNode(2)
			w.writeFile("timeout 7")
			w.startNode(2)
		}, "DIFFERS", []string{"differs"}},
		{"key", quorum, func(w *world) {
			w.stopNode(2)
			var key strings.Builder
			cluster.GenerateKey().WriteTo(&key)
			w.put("key", key.String())
			w.startNode(2)
			w.await("both others to refuse it", func() bool {
				return slices.ContainsFunc(w.nodes[1].clusterNode().Status().Refused, func(r cluster.Refusal) bool { return r.Reason == cluster.WrongKey })
			})
		}, "wrong key", []string{"key", "bad packet"}},
		{"voters", survivor, func(w *world) {
			w.reunite()
			w.writeFile("peers $SELF $OTHER " + w.clusterAddr())
			w.works("reload")
		}, "only 2 of 3 peers vote", []string{"peers vote"}},
		{"survivor", survivor, func(w *world) {
			w.reunite()
			w.works("cluster drain $SELF")
			w.await("the other node to take the address", w.nodes[1].holds)
			w.stopNode(1)
		}, "drained and does not take it", []string{"drained"}},
	} {
		t.Run(c.check, func(t *testing.T) {
			inWorld(t, c.situation, false, func(w *world) {
				c.create(w)
				w.sees("cluster", c.inCluster)
				var report struct{ Findings []doctor.Finding }
				if err := json.Unmarshal([]byte(w.ask("doctor json")), &report); err != nil {
					w.t.Fatal(err)
				}
				found := slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool {
					return f.Check != c.check && !slices.ContainsFunc(c.subject, func(word string) bool { return strings.Contains(f.What+f.Mend, word) })
				})
				if len(found) != 1 || found[0].Check != c.check || found[0].Why == "" || found[0].Mend == "" {
					w.t.Fatalf("got %+v, want one finding of the check %s, with its reason and fix", found, c.check)
				}
				if got := w.ask("facts"); strings.Count(got, found[0].Why) != 1 {
					w.t.Errorf("want %q once in the list of problems:\n%s", found[0].Why, got)
				}
			})
		})
	}
}
