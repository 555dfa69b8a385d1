package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// inUTF16 is a text as some editors of Windows save it.
func inUTF16(text []byte) []byte {
	b := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(string(text))) {
		b = binary.LittleEndian.AppendUint16(b, c)
	}
	return b
}

// Nothing that is in a file in PEM is passed over without a word. A start goes on with the
// rest, if there is any.
func TestDamagedPEM(t *testing.T) {
	one, two := certtest.NewAuthority(t, "one", nil), certtest.NewAuthority(t, "two", nil)
	leaf := two.Issue("www")
	join := func(parts ...any) []byte {
		return fmt.Append(nil, fmt.Sprintf(strings.Repeat("%s", len(parts)), parts...))
	}
	crlf := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n")) }
	mac := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\r")) }
	first, second := one.PEM(), two.PEM()
	lines := bytes.Count(first, []byte("\n"))
	middle := bytes.Index(second, []byte("\n")) + 70 // in its second line
	gap := slices.Concat(second[:middle], second[middle+2:])
	const begins, ends, reads = `the block "CERTIFICATE" does not begin a line of its own`, `the block "CERTIFICATE" has no end: the file is truncated`, `the block "CERTIFICATE" is malformed: part of it is missing or was changed`
	for _, c := range []struct {
		name, want  string
		authorities []byte
		left        int // authorities with which a start goes on
	}{
		{"good", "", join(first, second), 2},
		{"mark", "", join(byteOrderMark, first, second), 2},
		{"mark between files", "", join(byteOrderMark, first, byteOrderMark, second), 2},
		{"Windows", "", crlf(join("# ours\n", first, "\n", second)), 2},
		{"Mac", "", mac(join(first, second)), 2},
		{"no last line end", "", join(first, bytes.TrimSpace(second)), 2},
		{"joined", fmt.Sprintf("ca.pem:%d: %s", lines, begins), join(bytes.TrimSpace(first), second, first), 1},
		{"indented", fmt.Sprintf("ca.pem:%d: %s", lines+1, begins), join(first, "  ", second), 1},
		{"cut off", fmt.Sprintf("ca.pem:%d: %s", lines+1, ends), join(first, second[:200]), 1},
		{"cut off in the middle", fmt.Sprintf("ca.pem:2: %s", ends), join("# ours\n", second[:200], "\n", first), 1},
		{"changed", fmt.Sprintf("ca.pem:%d: %s", lines+1, reads), join(first, gap), 1},
		{"UTF-16", "", inUTF16(first), 1},
		{"only a half", fmt.Sprintf("ca.pem:1: %s", ends), first[:200], 0},
		{"DER", "has no PEM block CERTIFICATE: it is DER", one.X509.Raw, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir, ca := t.TempDir(), t.TempDir()
			s := &state.Service{Name: "default"}
			s.TLS.Certificate, s.TLS.CAFile = certtest.WriteFile(t, dir, "www.pem", leaf.Both()), certtest.WriteFile(t, ca, "ca.pem", c.authorities)
			inspect(t, s, c.want)
			if err := Check(s, nil); (err == nil) != (c.left > 0) {
				t.Errorf("a start: got %v", err)
			}
			if c.left > 0 {
				from := sources{caFile: s.TLS.CAFile, caPath: s.TLS.CAPath}
				all, _, err := from.authorities()
				if err != nil || len(all) != c.left {
					t.Errorf("a start has %d authorities, want %d, %v", len(all), c.left, err)
				}
			}
			s.TLS.CAFile, s.TLS.CAPath = "", ca
			if c.name == "DER" { // such a directory may have anything in it
				c.want = "no file in it has a certificate"
			}
			inspect(t, s, c.want)
		})
	}
}

// inspect wants one fault, or none.
func inspect(t *testing.T, s *state.Service, want string) {
	t.Helper()
	var got []string
	for _, f := range Inspect(s) {
		got = append(got, f.Err.Error())
	}
	if want == "" && len(got) > 0 || want != "" && (len(got) != 1 || !strings.Contains(got[0], want)) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDamagedChains(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	inter := certtest.NewAuthority(t, "inter", root)
	leaf := inter.Issue("www")
	dir := t.TempDir()
	s := &state.Service{Name: "default"}
	s.TLS.Key = certtest.WriteFile(t, dir, "key.pem", leaf.KeyPEM())
	for _, c := range []struct {
		name, want string
		chain      []byte
		starts     bool
	}{
		{"good", "", slices.Concat(leaf.PEM(), inter.PEM()), true},
		{"mark", "", slices.Concat([]byte(byteOrderMark), leaf.PEM(), inter.PEM()), true},
		{"joined", "does not begin a line of its own", slices.Concat(leaf.PEM(), bytes.TrimSpace(inter.PEM()), root.PEM()), true},
		{"order", "the key belongs to certificate 2 of the file: the server's own has to be the first", slices.Concat(inter.PEM(), leaf.PEM()), false},
		{"other", "private key does not match public key", inter.PEM(), false},
		{"cut off", "chain.pem:1: the block", leaf.PEM()[:100], false},
	} {
		s.TLS.Certificate = certtest.WriteFile(t, dir, "chain.pem", c.chain)
		t.Run(c.name, func(t *testing.T) {
			inspect(t, s, c.want)
			if err := Check(s, nil); (err == nil) != c.starts {
				t.Errorf("a start: got %v", err)
			}
		})
	}
}

func TestEveryBadCertificateOfANameIsReported(t *testing.T) {
	root := certtest.NewAuthority(t, "root", nil)
	dir, names := t.TempDir(), t.TempDir()
	s := &state.Service{Name: "default"}
	s.TLS.Certificate, s.TLS.SNIPath = certtest.WriteFile(t, dir, "www.pem", root.Issue("www").Both()), names
	add := func(name string, cert, key []byte) {
		certtest.WriteFile(t, names, name+".crt", cert)
		if key != nil {
			certtest.WriteFile(t, names, name+".key", key)
		}
	}
	good, old := root.Issue("good.example"), certtest.Sign(t, &x509.Certificate{NotAfter: time.Now().Add(-time.Minute)}, root)
	add("good.example", good.PEM(), good.KeyPEM())
	add("_.good.example", good.PEM(), good.KeyPEM())
	add("ca", root.PEM(), nil) // an authority
	inspect(t, s, "")
	add("bad.example", []byte("text"), good.KeyPEM())
	add("half.example", good.PEM()[:100], good.KeyPEM())
	add("keyless.example", good.PEM(), nil)
	add("other.example", good.PEM(), root.KeyPEM())
	add("old.example", old.PEM(), old.KeyPEM())
	add("*.example", good.PEM(), good.KeyPEM())
	certtest.WriteFile(t, names, "good.example.ca", root.PEM())
	if err := Check(s, nil); err != nil {
		t.Errorf("a start: %v", err)
	}
	var got []string
	for _, f := range Inspect(s) {
		got = append(got, fmt.Sprintf("%v %v %v", f.Option, f.Warning, strings.ReplaceAll(f.Err.Error(), names+string(filepath.Separator), "")))
	}
	want := []string{
		"ssl_sni_path true *.example.crt: no client asks for this name",
		"ssl_sni_path false certificate bad.example.crt: has no PEM block CERTIFICATE",
		`ssl_sni_path false half.example.crt:1: the block "CERTIFICATE" has no end`,
		"ssl_sni_path false read keyless.example.key: no such file or directory",
		"ssl_sni_path true certificate old.example.crt: expired on",
		"ssl_sni_path false certificate other.example.crt with key other.example.key: tls: private key does not match public key",
	}
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	for i := range maxFaults + 10 {
		add(fmt.Sprintf("bad%d.example", i), []byte("text"), nil)
	}
	if all := Inspect(s); len(all) != maxFaults+1 {
		t.Errorf("got %d faults, want %d and a last word", len(all), maxFaults)
	}
	if err := os.RemoveAll(names); err != nil {
		t.Fatal(err)
	}
	inspect(t, s, "ssl_sni_path: read "+names)
}

// The log is told of each name, once a minute.
func TestEachBadNameHasItsOwnPace(t *testing.T) {
	var s cache
	now := time.Now()
	for _, c := range []struct {
		name  string
		after time.Duration
		want  bool
	}{
		{"one", 0, true},
		{"two", time.Second, true},
		{"one", 59 * time.Second, false},
		{"one", time.Minute, true},
		{"two", time.Minute, false},
	} {
		if got := s.shouldLog(c.name, now.Add(c.after)); got != c.want {
			t.Errorf("%s after %v: got %v", c.name, c.after, got)
		}
	}
	for i := range 2 * maxCachedCerts {
		s.shouldLog(fmt.Sprint(i), now.Add(time.Minute))
	}
	if len(s.badCertLog) > maxCachedCerts {
		t.Errorf("%d names are remembered", len(s.badCertLog))
	}
}

func TestAKeyInTheCertificatesFileWinsAlsoInUTF16(t *testing.T) {
	s := newServer(t)
	certtest.WriteFile(t, s.dir, "site.key", s.root.Issue("other").KeyPEM())
	own := s.root.Issue("localhost")
	s.text(state.OptTLSCertificate, certtest.WriteFile(t, s.dir, "site.pem", inUTF16(own.Both())))
	if got := s.connect(s.client()).ConnectionState().PeerCertificates[0]; !got.Equal(own.X509) {
		t.Errorf("got the certificate for %s, want that of site.pem", got.Subject)
	}
}
