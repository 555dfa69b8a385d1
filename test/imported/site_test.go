//go:build linux

package imported

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/csv"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// A site is haproxy with a file and pen with its import, in front of the same servers.
type site struct {
	*file
	t                *testing.T
	dir              string
	block            rig.Block
	servers          map[string]*standIn
	haproxy, pen     balancer
	imported, report string // the output of the import

	// checksDue is closed while the test waits for checks. At other times the servers delay their
	// check pages, which would take most of the CPU time.
	checksDue atomic.Pointer[chan struct{}]
}

type balancer struct {
	*rig.Process
	front, statistics string
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newSite(t *testing.T, f *file) *site {
	s := &site{file: f, t: t, dir: rig.Dir(t), block: rig.NewBlock(t), servers: map[string]*standIn{}}
	s.haproxy = balancer{front: s.block.Host(1), statistics: s.block.Addr(1, rig.ControlPort)}
	s.pen = balancer{front: s.block.Host(2), statistics: s.block.Addr(2, rig.ControlPort)}
	t.Cleanup(s.explain)
	s.writeLists()
	s.delayChecks()
	s.startServers()

	rig.WriteFile(t, s.dir, "global.cfg", "global\nnbthread 1\nmaxconn 200\nstats socket "+s.haproxy.statistics+"\n")
	rig.WriteFile(t, s.dir, "haproxy.cfg", f.text(s.haproxy.front, s.block.Prefix))
	s.haproxy.Process = rig.Start(t, s.dir, tier.NeedProgram(t, "haproxy"), "-db", "-f", "global.cfg", "-f", "haproxy.cfg")

	rig.WriteFile(t, s.dir, "old.cfg", f.text(s.pen.front, s.block.Prefix))
	s.imported, s.report = runPen(t, s.dir, 1, "--import", "old.cfg")
	if unresolvedLine.MatchString(s.imported) {
		rig.WriteFile(t, s.dir, "pen.conf", s.imported)
		if out, errs := runPen(t, s.dir, 2, rig.AsRoot("--check", "-F", "pen.conf")...); !strings.Contains(out+errs, "delete the line") {
			t.Errorf("--check does not refuse an UNRESOLVED line:\n%s%s", out, errs)
		}
	}
	// Clients wait that long whenever a backend loses its last server.
	shortened := strings.ReplaceAll(s.imported, "\ntimeout 60\n", "\ntimeout 3\n")
	rig.WriteFile(t, s.dir, "pen.conf", "metrics "+s.pen.statistics+"\n"+unresolvedLine.ReplaceAllString(shortened, ""))
	runPen(t, s.dir, 0, rig.AsRoot("--check", "-F", "pen.conf")...)
	s.pen.Process = rig.Start(t, s.dir, pen(t), rig.AsRoot("-f", "-F", "pen.conf")...)
	s.await(s.pen, func() bool { return strings.Contains(s.pen.Stderr(), "pen serves") })
	s.await(s.haproxy, func() bool { _, err := rig.Ask(s.haproxy.statistics, "show info"); return err == nil })
	return s
}

// writeLists writes the files to which a configuration may refer.
func (s *site) writeLists() {
	os.Mkdir(filepath.Join(s.dir, "certs"), 0o755)
	for i, names := range [][]string{{"a.test"}, {"b.test", "*.b.test"}, {"*.a.test", "x.b.test"}} {
		rig.WriteFile(s.t, s.dir, fmt.Sprintf("certs/%d.pem", i+1), string(certificateFor(names...)))
	}
	rig.WriteFile(s.t, s.dir, "certs.list", "certs/2.pem\ncerts/3.pem\n")
	for _, n := range networks {
		rig.WriteFile(s.t, s.dir, n+"list", "# clients\n192.0.2.1\n"+n+"0.0/16\n")
	}
}

func certificateFor(names ...string) []byte {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{Subject: pkix.Name{CommonName: names[0]}, DNSNames: names, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0)}
	return slices.Concat(
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, c, c, key.Public(), key))}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}))
}

func (s *site) startServers() {
	pair := certificateFor("server.test")
	config := &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(pair, pair))}}
	for _, b := range s.backends {
		for _, n := range b.servers {
			v := &standIn{name: fmt.Sprint("s", n), addr: s.block.Addr(n, serverPort), backend: b, tls: config, checksDue: &s.checksDue}
			s.servers[v.name] = v
			v.setHealth(s.t, 200)
			s.t.Cleanup(func() { v.setHealth(s.t, stopped) })
		}
	}
}

func (s *site) await(b balancer, cond func() bool) {
	s.t.Helper()
	if !eventually(func() bool { return b.Exited() || cond() }) || b.Exited() {
		s.t.Fatalf("%s has ended, or does not settle:\n%s", b.Cmd.Path, b.Stderr())
	}
}

var riseOrFall = regexp.MustCompile(`health_(?:rise|fall) (\d+)`)

// settle waits until both balancers have judged the servers as they are now.
func (s *site) settle() {
	needed := 0
	for _, m := range riseOrFall.FindAllStringSubmatch(s.imported, -1) {
		needed = max(needed, must(strconv.Atoi(m[1]))+2) // one may be under way, and one counted but not applied
	}
	before := s.checksOfPen()
	close(*s.checksDue.Load())
	defer s.delayChecks()
	time.Sleep(time.Duration(needed) * checkInterval) // to ask sooner would only cost CPU time
	s.await(s.pen, func() bool {
		for name, n := range s.checksOfPen() {
			if n < before[name]+needed {
				return false
			}
		}
		return true
	})
	s.await(s.haproxy, s.haproxyHasJudged)
}

func (s *site) delayChecks() { s.checksDue.Store(new(make(chan struct{}))) }

// haproxyHasJudged reports whether the last check of each server has seen its present health, and
// no server is between up and down.
func (s *site) haproxyHasJudged() bool {
	reply, _ := rig.Ask(s.haproxy.statistics, "show stat")
	rows, _ := csv.NewReader(strings.NewReader(reply)).ReadAll()
	for _, row := range rows {
		field := func(name string) string { return strings.TrimPrefix(row[slices.Index(rows[0], name)], "* ") }
		v := s.servers[field("svname")]
		if v == nil || !v.backend.checked || field("status") == "MAINT" {
			continue
		}
		seen := field("check_status") == "L4CON"
		if health := v.health.Load(); health != stopped {
			seen = field("check_status") == "L4OK" || field("check_code") == fmt.Sprint(health) ||
				field("check_status") == "L7RSP" && pageText(health) != "ready"
		}
		if !seen || strings.Contains(field("status"), "/") {
			return false
		}
	}
	return len(rows) > 0
}

var (
	serverInfo = regexp.MustCompile(`(?m)^pen_server_info\{address=.*,name="(\w+)",(.*)\}`)
	checkCount = regexp.MustCompile(`(?m)^pen_server_checks_total\{(.*)\} (\d+)`)
)

// checksOfPen returns the number of checks for each checked server of each service.
func (s *site) checksOfPen() map[string]int {
	var page string
	s.await(s.pen, func() bool {
		var err error
		page, err = rig.Send(s.pen.statistics, "GET /metrics HTTP/1.0\r\n\r\n")
		return err == nil
	})
	checked, counts := map[string]bool{}, map[string]int{}
	for _, m := range serverInfo.FindAllStringSubmatch(page, -1) {
		name, labels := m[1], m[2]
		checked[labels] = s.servers[name].backend.checked && !strings.Contains(page, labels+`,state="maint"} 1`)
	}
	for _, m := range checkCount.FindAllStringSubmatch(page, -1) {
		if checked[m[1]] {
			counts[m[1]] = must(strconv.Atoi(m[2]))
		}
	}
	return counts
}

// stalled reports whether haproxy has taken a healthy server down. The connect of its check must
// end within the interval, which a busy machine can miss.
func (s *site) stalled() bool { return strings.Contains(s.haproxy.Stderr(), "Layer4 timeout") }

func (s *site) explain() {
	if !s.t.Failed() {
		return
	}
	var numbered strings.Builder
	for i, l := range s.lines {
		fmt.Fprintf(&numbered, "%2d %s\n", i+1, l.text)
	}
	s.t.Logf("repeat with: go test ./test/imported -run Haproxy -seed %s\n%s\n%s\n%s", filepath.Base(s.t.Name()), &numbered, s.report, s.imported)
}
