//go:build linux

package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestCrowdTriesUntilAllAreServed(t *testing.T) {
	const clients, refusals = 8, 5
	var asked atomic.Int32
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if asked.Add(1) <= refusals {
			panic(http.ErrAbortHandler)
		}
		w.Write(content(messageSize))
	}))
	defer s.Close()
	done, err := loadHere(t, loadJob{
		Mode: crowdTLS, Target: netip.MustParseAddrPort(s.Listener.Addr().String()), Conns: clients, Time: time.Minute,
	})
	if err != nil || done.Ops != clients || done.Failures != refusals {
		t.Errorf("got %d served and %d failures, %v, want %d and %d", done.Ops, done.Failures, err, clients, refusals)
	}
}

func TestStalledReadersAskAndStay(t *testing.T) {
	const readers = 4
	asked := make(chan string, readers)
	target := handleHTTP2(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { asked <- r.URL.Path }))
	l := newSecureLoad(loadJob{Mode: stallH2, Target: target, Conns: readers, Time: time.Minute})
	defer l.close()
	if done, err := l.run(t.Context()); err != nil || done.Failures > 0 || len(l.held) != readers {
		t.Fatalf("got %d connections and %d failures, %v, want %d and none", len(l.held), done.Failures, err, readers)
	}
	for range readers {
		if path := <-asked; path != "/file" {
			t.Errorf("got a request for %s, want /file", path)
		}
	}
}

func TestWatchedCountsAnEpollSet(t *testing.T) {
	l, err := newLoad(loadJob{Mode: hold, Target: serveHere(t, echo), Conns: 37, Time: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	if _, err := l.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	sets := watched(os.Getpid())
	if got := sets[fmt.Sprintf("/proc/%d/fdinfo/%d", os.Getpid(), l.poll.fd)]; got != 37 {
		t.Errorf("got %d descriptors, want 37; all sets: %v", got, sets)
	}
}

func TestBusyReport(t *testing.T) {
	var r results
	r.add(0, key{"h2both", ours}, sample{cpuEach: 30})
	r.add(0, key{"h2both", haproxy}, sample{cpuEach: 40})
	r.add(0, key{stallCase, ours}, sample{alive: 1, heldRSS: 200, rate: 300})
	r.add(0, key{stallCase, haproxy}, sample{alive: 0, rate: 0})
	got := reported{Busy: true, Proxies: [][3]string{{ours}, {haproxy}}, results: &r}.String()
	const want = `| case | pen | haproxy |
| --- | ---: | ---: |
| h2both: CPU time for a request, us | 30.0 | 40.0 |
| h2both: as a part of haproxy's | 0.75 | - |
| h2stall2000: still running (1) or killed (0) | 1 | 0 |
| h2stall2000: RSS, MiB | 200 | - |
| h2stall2000: downloads per second by other clients | 300 | 0 |
`
	if !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant in it\n%s", got, want)
	}
}
