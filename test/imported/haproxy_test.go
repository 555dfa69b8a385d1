//go:build linux

package imported

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"

	"pen/test/lib/rig"
	"pen/test/lib/stall"
	"pen/test/lib/tier"
)

// fixedSeeds run with the other tests. README.md says what the first six find in old releases.
var fixedSeeds = []uint64{535, 3629, 2117, 17, 27, 160, 5, 6, 13, 22, 375623085, 446995307, 562861985, 620063395, 620063488}

func TestHaproxy(t *testing.T) {
	tier.NeedProgram(t, "haproxy")
	tolerated, all := harmlessInManual(t), rig.Seeds(fixedSeeds, *firstSeed, *newSeeds)
	var mu sync.Mutex // guards the tallies
	var comparisons, files tally
	t.Cleanup(func() {
		t.Logf("%d seeds from %d\ncomparisons: %v\nseeds, by their worst: %v", len(all), all[0], comparisons, files)
		if err := stall.CheckShare(files[void], len(all)); err != nil {
			t.Error(err)
		}
		if len(all) >= 50 && 2*(files[same]+files[harmless]) <= len(all) {
			t.Error("most seeds must need no excuse")
		}
	})
	for _, seed := range all {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			j, worst := &judge{tolerated: tolerated}, different // unless it gets to the end
			defer func() {
				mu.Lock()
				defer mu.Unlock()
				files[worst]++
				for v, n := range j.tally {
					comparisons[v] += n
				}
			}()
			j.site = newSite(t, newFile(seed))
			j.warnings = warningsIn(j.report, j.imported)
			j.play()
			worst = j.conclude()
		})
	}
}

// play compares single requests while all servers are healthy. It then compares how each backend
// spreads its clients, while its servers fail and recover.
func (j *judge) play() {
	probes := j.compareRequests()
	for _, p := range probes {
		j.compareChoice(p)
	}
	maps.DeleteFunc(probes, func(_ string, p *probe) bool { return !p.backend.checked })
	anyHealth := []int32{200, 200, 202, 302, 401, 401, 503, stopped, stopped}
	for _, among := range [][]int32{anyHealth, anyHealth, {200}} {
		if len(probes) == 0 {
			return
		}
		for _, name := range slices.Sorted(maps.Keys(j.servers)) {
			if v := j.servers[name]; v.backend.checked {
				v.setHealth(j.t, pick(j.file, among...))
			}
		}
		j.settle()
		for _, p := range probes {
			j.compareChoice(p)
		}
	}
}

// compareRequests returns a probe for each backend that a request has reached.
func (j *judge) compareRequests() map[string]*probe {
	var all, respelled []request
	for i := range 60 {
		r := j.request()
		r.client = i
		all = append(all, r)
		if r.host != r.name() {
			r.host = r.name()
			respelled = append(respelled, r)
		}
	}
	wanted, gotten, ifRespelled := sendAll(all, j.haproxy.front), sendAll(all, j.pen.front), map[int]outcome{}
	for i, o := range sendAll(respelled, j.haproxy.front) {
		ifRespelled[respelled[i].client] = o
	}
	probes := map[string]*probe{}
	for i, r := range all {
		want, got := wanted[i], gotten[i]
		j.compare(r, want, got, ifRespelled[i])
		if name := want[destination]; name != "" && name == got[destination] && (probes[name] == nil || !r.tls) {
			probes[name] = &probe{request: r, backend: j.servers[want[server]].backend}
		}
	}
	return probes
}

// A probe is a request that reaches the same backend through both balancers.
type probe struct {
	request
	backend *backend
	visits  [2][]visit // of the last comparison, at haproxy and at pen
}

type visit struct {
	request
	server *standIn
}

// compareChoice sends new clients until both balancers have used the same servers in about the same
// shares. A hash needs many clients for that, so only 600 prove a difference.
func (j *judge) compareChoice(p *probe) {
	fronts := []string{j.haproxy.front, j.pen.front}
	if p.backend.sticky && p.visits[0] != nil {
		want, got := moved(p.visits[0], fronts[0]), moved(p.visits[1], fronts[1])
		j.recordChoice(p, want > 0 || got == 0, "returning clients that leave a healthy server", want, got)
	}
	most := 600
	if j.excused(p.request, p.backend.name, server, warned) {
		most = 40 // more clients could not fail the test
	}
	shares, alike := [2]map[string]int{{}, {}}, false
	for sent := 0; sent < most && !alike; {
		batch := slices.Repeat([]request{p.request}, max(3*len(p.backend.servers), min(sent, 48)))
		for i := range batch {
			j.newClients++
			batch[i].client = 100 + j.newClients
		}
		for side, front := range fronts {
			p.visits[side] = nil
			for i, o := range sendAll(batch, front) {
				shares[side][cmp.Or(o[server], "none")]++
				if v := (visit{batch[i], j.servers[o[server]]}); v.server != nil {
					v.cookie = o[cookie]
					p.visits[side] = append(p.visits[side], v)
				}
			}
		}
		sent += len(batch)
		slack := sent / 9
		if p.backend.byLoad {
			slack = sent
		}
		alike = maps.EqualFunc(shares[0], shares[1], func(a, b int) bool { return max(a-b, b-a) <= slack })
	}
	j.recordChoice(p, alike, "servers", shares[0], shares[1])
}

// moved repeats the visits, and counts those that leave a healthy server.
func moved(visits []visit, front string) (n int) {
	var again []request
	for _, v := range slices.Backward(visits) { // in their order, round robin could match them
		again = append(again, v.request)
	}
	for i, o := range sendAll(again, front) {
		if was := visits[len(visits)-1-i].server; was.health.Load() == 200 && o[server] != was.name {
			n++
		}
	}
	return n
}
