package bugreport

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const (
	hexKey    = "8f14e45fceea167a5a36dedd4bea2543c9f0f895fb98ab9159f51fd0297e236d"
	base64Key = "jxRe5FZm6hZ6WjbevUvqJUPJ8Pj1Zr6rkVn1HQKX4jY="
)

func TestRedact(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"cluster_key /etc/pen/cluster.key", "cluster_key /etc/pen/cluster.key"},
		{"key " + hexKey + " found", "key [removed] found"},
		{"key=" + base64Key, "key=[removed]"},
		{"member id=305c7838106d4aa5efe9c2d42b63839f", "member id=305c7838106d4aa5efe9c2d42b63839f"},
		{"GET http://admin:pass1@10.0.0.1/x", "GET http://[removed]10.0.0.1/x"},
		{"Authorization: Basic YW5uYTpwYXNz\r\nHost: x", "Authorization: [removed]\r\nHost: x"},
		{`{"password": "pass1", "n": 1}`, `{"password": "[removed]", "n": 1}`},
		{"GET /?api_key=pass1&x=1", "GET /?api_key=[removed]&x=1"},
		{"-----BEGIN EC PRIVATE KEY-----\npass1\n-----END EC PRIVATE KEY-----\nrest", "[removed]\nrest"},
		{"-----BEGIN PRIVATE KEY-----\npass1", "[removed]"},
	} {
		if got := string(Redact([]byte(c.in))); got != c.want {
			t.Errorf("%q: got %q, want %q", c.in, got, c.want)
		}
	}
}

func TestAReportHasOnlyThePublicWordsOfSettings(t *testing.T) {
	for _, c := range []struct{ in, want string }{
		{"header request set X-Origin-Verify pass1 b\nhttp", "header request set X-Origin-Verify (hidden)\nhttp"},
		{"header request set X-Real-IP $client\r\nhttp", "header request set X-Real-IP $client\r\nhttp"},
		{"  divert header X-Canary pass1 canary", "  divert header X-Canary (hidden) canary"},
		{"# no effect: auth basic users except /pass1", "# no effect: auth basic users except (hidden)"},
		{"+ service a health_header K pass1  # 2026-01-02 03:04:05 root", "+ service a health_header K (hidden)  # 2026-01-02 03:04:05 root"},
		{"no difference\n\n# a comment", "no difference\n\n# a comment"},
		{`msg="settings changed" change="timeout 5; path /a deny except /pass1" by=root`, `msg="settings changed" change="timeout 5; path /a deny except (hidden)" by=root`},
		{`what="- auth forward sso /c?k=pass1; + http"`, `what="- auth forward sso /c?(hidden); + http"`},
		{`ExecStart=pen --http --health-header="K pass1" -f`, `ExecStart=pen --http --health_header K (hidden)`},
		{`ExecStart=pen --http --timeout=5 -f`, `ExecStart=pen --http --timeout=5 -f`},
	} {
		text, _ := publicSettings([]byte(c.in))
		if got := string(publicLog(text)); got != c.want {
			t.Errorf("%q: got %q, want %q", c.in, got, c.want)
		}
	}
}

// A report has what the node says, what it can not say, and no secret, whoever has told it.
func TestReportHasNoSecrets(t *testing.T) {
	dir := t.TempDir()
	log := filepath.Join(dir, "pen.log")
	if err := os.WriteFile(log, []byte("a line\noncall operate pass1-0123456789abcdef\ntoken "+hexKey+"\nurl=https://admin:pass1@10.0.0.1/\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	ask := func(_ context.Context, words ...string) ([]byte, error) {
		if words[0] == "events" {
			return []byte("half"), errors.New("it hangs")
		}
		return []byte(strings.Join(words, " ") + " says " + base64Key + " password=pass1\n"), nil
	}
	name := filepath.Join(dir, "report.tar.gz")
	if err := Write(t.Context(), name, ask, []string{log}); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(name); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	all := unpack(t, name)
	for _, secret := range []string{hexKey, base64Key, "pass1", "admin"} {
		if strings.Contains(all, secret) {
			t.Errorf("%q is in the report", secret)
		}
	}
	for _, want := range []string{"doctor says", "cluster log 100 says", "half\nincomplete: it hangs", "Linux", "a line\n"} {
		if !strings.Contains(all, want) {
			t.Errorf("%q is not in the report:\n%s", want, all)
		}
	}
	if err := Write(t.Context(), name, ask, nil); !errors.Is(err, os.ErrExist) {
		t.Errorf("a file that is there: got %v", err)
	}
}

func unpack(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	z, err := gzip.NewReader(bytes.NewReader(b))
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for r := tar.NewReader(z); ; {
		if _, err := r.Next(); errors.Is(err, io.EOF) {
			return all.String()
		} else if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(&all, r); err != nil {
			t.Fatal(err)
		}
	}
}
