//go:build linux

package process

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// website is a pen with http in front of an nginx that serves files and stores what is PUT.
type website struct {
	*daemon
	plain, secure string // where pen listens
	page          string // the text of /
}

func newWebsite(t *testing.T) *website {
	t.Helper()
	d := place(t)
	// The browser may reach 127.0.0.1 only.
	s := &website{daemon: d, plain: d.block.Listen(), secure: "127.0.0.1:" + strconv.Itoa(rig.NewPort(t)), page: "a page of nginx\n"}
	root, nginx := rig.Dir(t), d.backendAddr(0)
	rig.WriteFile(t, root, "index.html", s.page)
	// h2spec also posts to /. As an application does, that location reads the body before it answers.
	d.nginxServer(t, nginx, "", fmt.Sprintf(`root %s;
        dav_methods PUT;
        location = / { proxy_method GET; proxy_pass http://%s/index.html; }`, root, nginx))
	cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
	d.start("-H", "-F", rig.WriteFile(t, d.dir, "conf", fmt.Sprintf(
		"service secure\nhttp\nlisten %s\nssl_certificate %s\nserver 0 address %s port %s\n",
		s.secure, cert, host(nginx), port(nginx))), "{listen}", nginx)
	return s
}

// output runs a client, which has to succeed, and returns what it has printed.
func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = rig.Env()
	var complaints strings.Builder
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %q: %v\n%s%s", program, args, err, &complaints, out[max(0, len(out)-8000):])
	}
	return string(out)
}

func TestH2specPasses(t *testing.T) {
	rig.Long(t, rig.MeasuresTime)
	h2spec, err := exec.LookPath("h2spec")
	rig.Need(t, err == nil, "h2spec (.ci/peers builds it)")
	s := newWebsite(t)
	t.Run("TLS", func(t *testing.T) {
		got := output(t, h2spec, "--host", host(s.secure), "--port", port(s.secure), "--timeout", "5", "--tls", "--insecure")
		contains(t, "h2spec", got, "145 tests, 145 passed, 0 skipped, 0 failed")
	})
	// A port without TLS speaks HTTP/1 too. There, what is not the preface of HTTP/2 is a bad request
	// of HTTP/1, and gets a 400 before the close that case 3.5/2 expects.
	t.Run("prior knowledge", func(t *testing.T) {
		got, _ := exec.CommandContext(t.Context(), h2spec, "--host", host(s.plain), "--port", port(s.plain), "--timeout", "5").CombinedOutput()
		contains(t, "h2spec", string(got), "145 tests, 144 passed, 0 skipped, 1 failed", "× 2: Sends invalid connection preface")
		if reply, err := rig.Send(s.plain, "INVALID CONNECTION PREFACE\r\n\r\n"); err != nil || !strings.HasPrefix(reply, "HTTP/1.1 400 ") {
			t.Errorf("an invalid preface: got %q, %v, want a 400 and the end", reply, err)
		}
	})
}

// TestCurlAndNghttpSpeakHTTP2: a file that is larger than the windows of flow control goes up and
// comes back whole, also on many streams at once.
func TestCurlAndNghttpSpeakHTTP2(t *testing.T) {
	t.Parallel()
	curl := peer(t, "curl")
	nghttp, err := exec.LookPath("nghttp")
	rig.Need(t, err == nil, "nghttp (apt-get install nghttp2-client)")
	s := newWebsite(t)
	var text strings.Builder
	for text.Len() < 2<<20 {
		text.WriteString(rand.Text())
	}
	want := text.String()
	file := rig.WriteFile(t, s.dir, "upload", want)
	for name, c := range map[string]struct{ url, flag string }{
		"TLS":             {"https://" + s.secure + "/tls", "--http2"},
		"prior knowledge": {"http://" + s.plain + "/plain", "--http2-prior-knowledge"},
	} {
		t.Run(name, func(t *testing.T) {
			byCurl := func(args ...string) string {
				return output(t, curl, append(args, c.flag, "--silent", "--show-error", "--insecure", "--max-time", "60",
					"--write-out", "HTTP/%{http_version} %{response_code}")...)
			}
			byNghttp := func(args ...string) string { return output(t, nghttp, append(args, "--timeout", "60")...) }
			if got := byCurl("--upload-file", file, c.url+"-curl"); got != "HTTP/2 201" {
				t.Errorf("curl's upload: got %q, want HTTP/2 201", got)
			}
			byNghttp("--data", file, "--header", ":method: PUT", c.url+"-nghttp")
			if got := byCurl(c.url + "-nghttp"); got != want+"HTTP/2 200" {
				t.Errorf("curl's download: got %d bytes that end in %q, want the file and HTTP/2 200", len(got), got[max(0, len(got)-20):])
			}
			if got := byNghttp("--window-bits", "12", c.url+"-curl"); got != want {
				t.Errorf("nghttp's download through a small window: got %d bytes, want the %d of the file", len(got), len(want))
			}
			if got := byNghttp("--multiply", "10", c.url+"-curl"); len(got) != 10*len(want) {
				t.Errorf("ten streams at once: got %d bytes, want %d", len(got), 10*len(want))
			}
		})
	}
}

// TestChromiumSpeaksHTTP2: a page stores and fetches more files at once than a connection may have
// streams.
func TestChromiumSpeaksHTTP2(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	b := newBrowser(t)
	s := newWebsite(t)
	b.do("POST", "/url", map[string]string{"url": "https://" + s.secure + "/"}, nil)
	var got string
	b.look(`
		performance.setResourceTimingBufferSize(1000);
		const whole = await Promise.all(Array.from({length: 150}, async (_, i) => {
			const body = (i + ",").repeat(i * 200 + 1);
			const stored = await fetch("/file" + i, {method: "PUT", body});
			await stored.text();
			return stored.status == 201 && await (await fetch("/file" + i)).text() == body;
		}));
		const entries = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
		const protocols = new Set(entries.filter(e => !e.name.endsWith(".ico")).map(e => e.nextHopProtocol));
		return document.body.textContent + whole.filter(Boolean).length + " files by " + [...protocols];`, &got)
	if want := s.page + "150 files by h2"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
