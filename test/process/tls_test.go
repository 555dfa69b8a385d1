//go:build linux

package process

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// sclient is openssl's client, which ends when the server does.
func sclient(t *testing.T, at string, args ...string) string {
	t.Helper()
	path, err := exec.LookPath("openssl")
	if err != nil {
		t.Skip("openssl is not installed")
	}
	cmd := exec.CommandContext(t.Context(), path, append([]string{"s_client", "-ign_eof", "-connect", at}, args...)...)
	cmd.Stdin = strings.NewReader("hello\nclose\n")
	out, _ := cmd.CombinedOutput()
	return string(out)
}

func TestTLSWithOpenSSL(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
	d.start("-F", rig.WriteFile(t, d.dir, "conf", "blacklist 0\n"), "-E", cert, "{listen}", "{a}")
	for _, version := range []string{"-tls1_2", "-tls1_3"} {
		session := filepath.Join(d.dir, "session"+version)
		got := sclient(t, d.block.Listen(), version, "-CAfile", cert, "-alpn", "h2", "-sess_out", session)
		contains(t, version, got, "Verification: OK", "New, TLSv1", "No ALPN negotiated", "closed")
		contains(t, version+" again", sclient(t, d.block.Listen(), version, "-sess_in", session), "Reused, TLSv1")
	}
	if got := sclient(t, d.block.Listen(), "-tls1_1"); !strings.Contains(got, "alert") && !strings.Contains(got, "no protocols") {
		t.Errorf("TLS 1.1: %s", got)
	}
	if got := d.ask("write " + filepath.Join(d.dir, "saved")); got != "" {
		t.Errorf("write: %q", got)
	}
	rig.WriteFile(t, d.dir, "cert.pem", "half a file")
	if got, want := d.ask("reload"), "error: certificate "+cert+": has no PEM block CERTIFICATE\n"; got != want {
		t.Errorf("reload of a bad file: got %q, want %q", got, want)
	}
	contains(t, "after a bad file", sclient(t, d.block.Listen()), "New, TLSv1")
	rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
	if got := d.ask("reload"); got != "" {
		t.Errorf("reload: %q", got)
	}
	contains(t, "the new certificate", sclient(t, d.block.Listen(), "-CAfile", cert), "Verification: OK")
}

// A key that is for root alone, and files outside the jail, can not be read again. That
// keeps nobody from changing the rest of the settings.
func TestReloadWithCertificatesOutOfReach(t *testing.T) {
	t.Parallel()
	rig.NeedRoot(t)
	uid, _ := nobody(t)
	for _, jailed := range []bool{false, true} {
		t.Run(fmt.Sprintf("jailed=%v", jailed), func(t *testing.T) {
			t.Parallel()
			d := place(t)
			d.backend(0)
			cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
			jail := filepath.Join(d.dir, "jail")
			inside := filepath.Join(jail, jail)
			if err := errors.Join(os.Chmod(cert, 0o600), os.MkdirAll(inside, 0o755)); err != nil {
				t.Fatal(err)
			}
			conf := rig.WriteFile(t, jail, "conf", "blacklist 1\n")
			args := []string{"-u", strconv.Itoa(uid), "-F", conf, "-E", cert, "{listen}", "{a}"}
			if jailed {
				args = append(args, "-j", jail)
			}
			d.start(args...)
			again := conf
			if jailed {
				again = filepath.Join(inside, "conf")
			}
			change := func(text string) {
				t.Helper()
				rig.WriteFile(t, filepath.Dir(again), "conf", text)
			}
			change("blacklist 2\n")
			if got := d.ask("reload"); strings.HasPrefix(got, "error: ") || jailed && !strings.Contains(got, "the previous version stays in use") {
				t.Errorf("reload: %q", got)
			}
			rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
			change("blacklist 3\n")
			contains(t, "reload after a renewal", d.ask("reload"), cert, "the previous version stays in use")
			if got := d.ask("blacklist"); got != "3\n" {
				t.Errorf("blacklist %q, want 3", got)
			}
			contains(t, "client", sclient(t, d.block.Listen()), "New, TLSv1")
			// What else there is to say of TLS can be changed, by file and control port.
			change("blacklist 4\nssl_option no_tlsv1.3\n")
			contains(t, "reload with another version", d.ask("reload"), cert, "the previous version stays in use")
			contains(t, "client", sclient(t, d.block.Listen()), "New, TLSv1.2")
			if got := d.ask("no ssl_option"); got != "" {
				t.Errorf("no ssl_option: %q", got)
			}
			contains(t, "client", sclient(t, d.block.Listen()), "New, TLSv1.3")
			// Another certificate has to be read.
			change("blacklist 5\nssl_certificate " + rig.WriteFile(t, d.dir, "other.pem", "") + "\n")
			contains(t, "reload that needs a file", d.ask("reload"), "error: ", "other.pem")
			if got := d.ask("blacklist"); got != "4\n" {
				t.Errorf("blacklist %q, want 4", got)
			}
		})
	}
}
