//go:build linux

package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/internal/config"
	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// The guide's example and its commands, with easy-rsa and curl.
func TestRevocationAsInTheGuide(t *testing.T) {
	const easyRSA = "/usr/share/easy-rsa"
	rig.Slow(t)
	tier.NeedProgram(t, easyRSA+"/easyrsa")
	tier.NeedProgram(t, "curl")
	page, err := os.ReadFile("../../docs/http.md")
	must(t, err)
	guide := regexp.MustCompile("(?s)## Client certificates\n.*?```pen\n(.*?)```.*?```sh\n(.*?)```").FindStringSubmatch(string(page))
	if guide == nil {
		t.Fatal("docs/http.md has no example of client certificates")
	}
	s, dir := site{suite: prepareOf(t, lab.Config{Nodes: 3})}, t.TempDir()
	own, shared := config.SplitShared(s.Cluster.Config + "stored_config\n")
	for _, n := range s.Nodes {
		must(t, os.WriteFile(filepath.Join(n.Dir, "pen.cfg"), []byte(own), 0o600))
	}
	shared += strings.ReplaceAll(guide[1], "10.0.1.1:80", fmt.Sprint(s.Servers[0].Addr, ":", lab.Port))
	must(t, os.WriteFile(filepath.Join(dir, "site.conf"), []byte(shared), 0o600))
	must(t, os.WriteFile(filepath.Join(dir, "staff.pem"), []byte(rig.Certificate(t)), 0o600))
	at := s.Nodes[0]
	run := func(script, want string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", fmt.Sprintf("penctl() { %q/penctl %q \"$@\"; }\n%s", rig.Bin(t), s.Control(at), script))
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PATH="+easyRSA+":"+os.Getenv("PATH"), "EASYRSA_BATCH=1", "EASYRSA_ALGO=ec")
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("%s: %v, want %q in:\n%s", script, err, want, out)
		}
	}
	isServed := func(who string) bool {
		cmd := exec.Command("curl", "-sfk", "-m", "5", "--noproxy", "*", "--cert", who+".crt", "--key", who+".key", "https://"+lab.VIP.String())
		cmd.Dir = dir
		return s.OnClients(cmd.Start) == nil && cmd.Wait() == nil
	}
	expect := func(when string, ann bool) {
		t.Helper()
		poll.Until(t, time.Minute, func() bool { return isServed("bob") && isServed("ann") == ann }, func() string {
			return fmt.Sprintf("%s: bob is served: %v, ann: %v; want true and %v", when, isServed("bob"), isServed("ann"), ann)
		})
	}

	run(`easyrsa init-pki; easyrsa build-ca nopass; easyrsa build-client-full ann nopass; easyrsa build-client-full bob nopass
		easyrsa gen-crl; cp pki/issued/* pki/private/* .; cp pki/ca.crt clients.pem; cp pki/crl.pem revoked.pem`, "")
	must(t, s.Start(s.Nodes...))
	var why string
	poll.Until(t, time.Minute, func() bool {
		_, why = s.agreed(t.Context())
		return why == ""
	}, func() string { return why })
	run("penctl apply site.conf", "+ revoked.pem")
	s.well(t)
	at = s.holder(t)
	expect("at first", true)
	run(guide[2], "~ revoked.pem")
	expect("after the revocation", false)
	run("echo timeout 9 >>site.conf; penctl apply site.conf", "newer revocation list")
	run("penctl rollback 1", "newer revocation list")
	run("head -c 200 revoked.pem >cut.pem; ! penctl replace revoked.pem=cut.pem", "truncated")
	s.end(t, at, syscall.SIGKILL)
	expect("after apply, rollback and a takeover", false)

	at = s.holder(t)
	run("penctl replace revoked.pem", "older revocation list")
	expect("with the older list, asked for by name", true)
	run(`printf '[ca]\ndatabase = pki/index.txt\n' >ca.cnf
		openssl ca -config ca.cnf -name ca -cert pki/ca.crt -keyfile pki/private/ca.key -md sha256 -gencrl -crlsec 1 -out revoked.pem
		penctl replace revoked.pem`, "~ revoked.pem")
	s.sees(t, at, "doctor", "is outdated")
	expect("with an outdated list", false)
}
