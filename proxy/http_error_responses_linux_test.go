package proxy

import (
	"bufio"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/proxy/internal/acme"
	"pen/proxy/internal/certs/certtest"
	"pen/proxy/internal/policy"
	"pen/state"
)

// lastAnswer sends a request, and returns all that comes.
func (s *testProxy) lastAnswer(request string) (head, body string) {
	s.t.Helper()
	c := s.dial()
	defer c.Close()
	io.WriteString(c, request)
	head, body, _ = strings.Cut(all(s.t, c), "\r\n\r\n")
	return head, body
}

func TestRedirectLeavesOutChallengesAndRoutes(t *testing.T) {
	withHTTP(t, noServers, func(t *testing.T, s *testProxy) {
		dir := t.TempDir()
		os.MkdirAll(filepath.Join(dir, acme.Path), 0o755)
		certtest.WriteFile(t, filepath.Join(dir, acme.Path), "token", []byte("token.key"))
		s.set(state.OptRedirect, state.Int(8443))
		s.set(state.OptACMEDir, state.Text(dir))
		s.route("plain.test", "plain", site(t, "plain"))
		s.answers("a.test"+acme.Path+"token", 301) // this node's own file has not named the directory
		s.setLocal(Local{PublicFiles: []string{dir}})
		if head, _ := s.lastAnswer(requestFor("a.test:80/x?y")); !strings.Contains(head, "\r\nLocation: https://a.test:8443/x?y\r\n") {
			t.Errorf("got %q, want a redirect", head)
		}
		s.answers("/", 400)
		s.answers("a.test"+acme.Path+"other", 404)
		c := s.answers("plain.test/", 200)
		if got := ask(t, c, bufio.NewReader(c), requestFor("plain.test"+acme.Path+"token")); got != "token.key" {
			t.Errorf("challenge: %q, want the file", got)
		}
	})
}

func TestErrorPageInsteadOfTheText(t *testing.T) {
	alsoOverTLS(t, func(t *testing.T) []string { return []string{refusing(t)} }, func(t *testing.T, s *testProxy) {
		page := strings.Repeat("<p>back soon</p>", maxErrorPage/16)
		file := certtest.WriteFile(t, t.TempDir(), "503.html", []byte(page))
		s.set(state.OptErrorPage, state.Text(file))
		if _, body := s.lastAnswer(requestFor("x/")); body != policy.Unavailable.Body {
			t.Errorf("a page that this node's own file has not named: %.40q, want %q", body, policy.Unavailable.Body)
		}
		s.setLocal(Local{PublicFiles: []string{file}})
		if head, body := s.lastAnswer(requestFor("x/")); !strings.HasPrefix(head, "HTTP/1.1 503 ") || !strings.Contains(head, "text/html") || body != page {
			t.Errorf("got %q and %d bytes, want 503 and %d", head, len(body), len(page))
		}
		if head, body := s.lastAnswer("HEAD / HTTP/1.0\r\n\r\n"); head == "" || body != "" {
			t.Errorf("HEAD: %q and %d bytes, want a head alone", head, len(body))
		}
		s.route("routed.test", "routed", refusing(t))
		if _, body := s.lastAnswer(requestFor("routed.test/")); body != page {
			t.Errorf("a service without a page: %.40q, want that of its entry", body)
		}
		for _, text := range []string{"new", "HTTP/1.0 503 with a head\r\n\r\n"} {
			os.WriteFile(file, []byte(text), 0o644)
			err := s.ReloadFiles()
			if _, body := s.lastAnswer(requestFor("x/")); body != "new" || (err == nil) != (text == "new") {
				t.Errorf("after a reload of %q: %.20q, %v", text, body, err)
			}
		}
	})
}
