//go:build linux

package process

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

var (
	editSeed  = flag.Uint64("edit-seed", 0, "the first seed of TestEditsOfAWorkingSite; 0: a random one")
	editSeeds = flag.Int("edit-seeds", 0, "how many seeds TestEditsOfAWorkingSite runs; 0, without -edit-seed: the fixed ones")
)

// A siteBench is a pen with stored_config, its servers and its clients.
type siteBench struct {
	*daemon
	roots *x509.CertPool
}

func newSiteBench(t *testing.T) *siteBench {
	b := &siteBench{daemon: place(t), roots: x509.NewCertPool()}
	for file, names := range siteCertificates {
		text := rig.CertificateFor(t, time.Now().AddDate(0, 3, 0), names...)
		rig.WriteFile(t, b.dir, file, text)
		b.roots.AppendCertsFromPEM([]byte(text))
	}
	for host := 11; host <= 13; host++ {
		b.startApplication(b.block.Addr(host, plainServerPort), false)
		b.startApplication(b.block.Addr(host, secureServerPort), true)
	}
	b.control = filepath.Join(b.dir, "ctl")
	b.start("-F", rig.WriteFile(t, b.dir, "pen.conf", "stored_config\ndata_dir data\n"))
	return b
}

// startApplication starts a web server that has every path but /helth.
func (b *siteBench) startApplication(addr string, speaksTLS bool) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		b.t.Fatal(err)
	}
	server := &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/helth" {
			w.WriteHeader(http.StatusNotFound)
		}
		io.WriteString(w, "application")
	})}
	b.t.Cleanup(func() { server.Close() })
	if pem := filepath.Join(b.dir, "www.pem"); speaksTLS {
		go server.ServeTLS(l, pem, pem)
	} else {
		go server.Serve(l)
	}
}

// apply runs penctl apply for a text, with more words.
func (b *siteBench) apply(text string, words ...string) (output string, ok bool) {
	rig.WriteFile(b.t, b.dir, "site.conf", text)
	cmd := exec.Command(rig.Penctl(b.t), append([]string{b.control, "apply", "site.conf"}, words...)...)
	cmd.Dir = b.dir
	cmd.Env = rig.Env()
	out, err := cmd.CombinedOutput()
	return string(out), err == nil
}

// isServed reports whether the application answers a client.
func (b *siteBench) isServed(c urlClient) bool {
	client := http.Client{Timeout: rig.Patience, Transport: &http.Transport{
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{RootCAs: b.roots, InsecureSkipVerify: c.trustsAny, CurvePreferences: []tls.CurveID{tls.X25519}},
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			_, port, _ := net.SplitHostPort(addr)
			return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(b.block.Host(1), port))
		},
	}}
	url := fmt.Sprintf("http://%s:%d%s", c.host, plainSitePort, c.path)
	if c.secure {
		url = fmt.Sprintf("https://%s:%d%s", c.host, secureSitePort, c.path)
	}
	response, err := client.Get(url)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return response.StatusCode == http.StatusOK && string(body) == "application"
}

// servedAmong returns those of the clients that are served. They all ask at once.
func (b *siteBench) servedAmong(clients []urlClient) (served []urlClient) {
	results := make([]bool, len(clients))
	var asking sync.WaitGroup
	for i, c := range clients {
		asking.Go(func() { results[i] = b.isServed(c) })
	}
	asking.Wait()
	for i, c := range clients {
		if results[i] {
			served = append(served, c)
		}
	}
	return served
}

// settle returns the clients that a site in force serves. The model only tells when the health checks have
// had their effect: the real clients must agree with it.
func (b *siteBench) settle(site *editedSite) (served []urlClient) {
	b.t.Helper()
	want := slices.DeleteFunc(allURLClients(), func(c urlClient) bool { return !site.serves(c) })
	poll.Until(b.t, 3*rig.Patience, func() bool {
		served = b.servedAmong(allURLClients())
		return slices.Equal(served, want)
	}, func() string {
		return fmt.Sprintf("served are %v, want %v, with\n%s\n%s", served, want, site.text(b.block.Prefix), b.ask("status"))
	}, poll.Every(100*time.Millisecond))
	return served
}

// force applies a site with the word anyway.
func (b *siteBench) force(site *editedSite) {
	b.t.Helper()
	if output, ok := b.apply(site.text(b.block.Prefix), "anyway"); !ok {
		b.t.Fatalf("anyway is refused: %s\n%s", output, site.text(b.block.Prefix))
	}
}

// applyAmongClients applies a text while clients keep coming, and returns one of them that has failed.
func (b *siteBench) applyAmongClients(text string, clients []urlClient) (output string, ok bool, failed *urlClient) {
	done := make(chan struct{})
	var asking sync.WaitGroup
	asking.Go(func() {
		for i := 0; failed == nil; i++ {
			if c := clients[i%len(clients)]; !b.isServed(c) {
				failed = &c
			}
			select {
			case <-done:
				return
			default:
			}
		}
	})
	output, ok = b.apply(text)
	close(done)
	asking.Wait()
	return output, ok, failed
}

// TestEditsOfAWorkingSite edits a site at random. A refused change must stop a client when it is made anyway.
// An accepted one must stop none, apart from the limits that the manual lists.
func TestEditsOfAWorkingSite(t *testing.T) {
	rig.Slow(t)
	for _, seed := range rig.Seeds([]uint64{1, 2}, *editSeed, *editSeeds) {
		t.Run(fmt.Sprint("edit-seed=", seed), func(t *testing.T) {
			t.Parallel()
			b, r, site := newSiteBench(t), rand.New(rand.NewPCG(seed, 0)), newEditedSite()
			b.force(site)
			served, verdicts := b.settle(site), map[string]int{}
			for range 30 {
				next := site.clone()
				for range 1 + r.IntN(2) {
					next.edit(r)
				}
				verdict, now := b.judgeEdit(site, next, served)
				verdicts[verdict]++
				switch {
				case verdict == "fault":
				case verdict == "accepted" && !slices.ContainsFunc(next.services, (*siteService).hidesMisfit):
					site, served = next, now
				default:
					b.force(site)
					b.settle(site)
				}
			}
			t.Log(verdicts)
			if verdicts["refused"] == 0 || verdicts["accepted"] == 0 {
				t.Errorf("got the verdicts %v, want refused and accepted edits", verdicts)
			}
		})
	}
}

// judgeEdit changes a site, with the word anyway if need be. served are its clients before the change, and
// now those after it.
func (b *siteBench) judgeEdit(site, next *editedSite, served []urlClient) (verdict string, now []urlClient) {
	text := next.text(b.block.Prefix)
	output, accepted, failed := b.applyAmongClients(text, served)
	story := fmt.Sprintf("before:\n%s\nafter:\n%s\npenctl:\n%s", site.text(b.block.Prefix), text, output)
	if !accepted {
		if !strings.Contains(output, "apply site.conf anyway") {
			return "fault", nil
		}
		if failed != nil {
			b.t.Fatalf("%+v has failed during a refused change\n%s", *failed, story)
		}
		b.force(next)
	}
	now = b.settle(next)
	stopped := slices.DeleteFunc(slices.Clone(served), func(c urlClient) bool { return slices.Contains(now, c) })
	if !accepted {
		if len(stopped) == 0 {
			b.t.Fatalf("the refused change stops no client\n%s", story)
		}
		return "refused", now
	}
	verdict = "accepted"
	for _, c := range stopped {
		if verdict = site.limitFor(next, c); verdict == "" {
			b.t.Fatalf("the accepted change stops %+v\n%s", c, story)
		}
	}
	return verdict, now
}
