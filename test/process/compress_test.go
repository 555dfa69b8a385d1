//go:build linux

package process

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// davServers serve dir/ROOT, take PUT, and append the status of each response for /page.html to
// dir/status.log.
var davServers = map[string]func(t *testing.T, dir, addr string){
	"nginx": func(t *testing.T, dir, addr string) {
		startNginxWith(t, dir, `log_format status $status;
			server { listen `+addr+`; root ROOT; location = /page.html { access_log status.log status; } }`)
	},
	"Apache": func(t *testing.T, dir, addr string) {
		startApacheWith(t, dir, addr, `LoadModule dav_module /usr/lib/apache2/modules/mod_dav.so
			LoadModule dav_fs_module /usr/lib/apache2/modules/mod_dav_fs.so
			DavLockDB ROOT/locks
			CustomLog status.log %>s "expr=%{REQUEST_URI} == '/page.html'"
			<Location />
				Dav On
				ForceType text/html
			</Location>`)
	},
}

// compressedSite is a pen with compress in front of one of davServers.
type compressedSite struct {
	*daemon
	t             *testing.T
	plain, secure string // the URLs of pen
	dir, page     string
}

func newCompressedSite(t *testing.T, server, certificate string) *compressedSite {
	d := place(t)
	s := &compressedSite{daemon: d, t: t, dir: rig.Dir(t)}
	var page strings.Builder
	for i := range 10_000 {
		fmt.Fprintf(&page, "<p>Paragraph %d of the page.</p>\n", i*i)
	}
	s.page = page.String()
	root := filepath.Join(s.dir, "ROOT")
	must(t, os.Mkdir(root, 0o755))
	file := rig.WriteFile(t, root, "page.html", s.page)
	rig.WriteFile(t, root, "index.html", "start")
	must(t, os.Chmod(s.dir, 0o755))
	must(t, os.Chmod(root, 0o777))
	must(t, os.Chmod(file, 0o666))
	must(t, os.Chtimes(file, time.Time{}, time.Now().Add(-time.Hour))) // Apache gives a new file a weak tag

	at := d.backendAddr(0)
	davServers[server](t, s.dir, at)
	poll.Until(t, rig.Patience, func() bool {
		_, err := rig.Send(at, "GET /index.html HTTP/1.0\r\n\r\n")
		return err == nil
	}, server+" does not answer")

	// The browser may reach 127.0.0.1 only.
	plain, secure := "127.0.0.1:"+strconv.Itoa(rig.NewPort(t)), "127.0.0.1:"+strconv.Itoa(rig.NewPort(t))
	s.plain, s.secure = "http://"+plain, "https://"+secure
	d.start("-F", rig.WriteFile(t, d.dir, "conf", fmt.Sprintf(`
		service plain
		listen %s
		http
		compress
		route * files

		service secure
		listen %s
		http
		ssl_certificate %s
		compress
		route * files

		service files
		server a %s
		`, plain, secure, rig.WriteFile(t, d.dir, "cert.pem", certificate), at)))
	return s
}

// curl returns what curl prints for /page.html, and then the response's version, status and encoding.
func (s *compressedSite) curl(args ...string) (body, summary string) {
	s.t.Helper()
	const format = "\x1e%{http_version} %{response_code} %header{content-encoding}"
	args = append(args, "-sSk", "-m", "60", "--compressed", "-w", format, s.secure+"/page.html")
	body, summary, _ = strings.CutLast(output(s.t, tier.NeedProgram(s.t, "curl"), args...), "\x1e")
	return body, strings.TrimSpace(summary)
}

// wantStatuses waits until the server has logged these responses for the page.
func (s *compressedSite) wantStatuses(want string) {
	s.t.Helper()
	var got string
	poll.Until(s.t, rig.Patience, func() bool {
		log, _ := os.ReadFile(filepath.Join(s.dir, "status.log"))
		got = strings.Join(strings.Fields(string(log)), " ")
		return got == want
	}, func() string { return fmt.Sprintf("the server has sent %q, want %q", got, want) })
}

func TestCurlDecodesAndRevalidatesCompressedPages(t *testing.T) {
	for server := range davServers {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			s := newCompressedSite(t, server, rig.Certificate(t))
			tag := filepath.Join(s.dir, "tag")
			for _, version := range []string{"1.1", "2"} {
				if body, got := s.curl("--http"+version, "--etag-save", tag); body != s.page || got != version+" 200 gzip" {
					t.Errorf("got %q with %d bytes, want the page by HTTP/%s with gzip", got, len(body), version)
				}
				if _, got := s.curl("--http"+version, "--etag-compare", tag); got != version+" 304" {
					t.Errorf("revalidation: got %q, want 304 by HTTP/%s", got, version)
				}
			}
			if body, got := s.curl("--range", "5-9"); body != s.page[5:10] || got != "2 206" {
				t.Errorf("a range: got %q with %q, want it plain", got, body)
			}
			s.wantStatuses("200 304 200 304 206")
			contains(t, "counters", s.ask("service files counters"), fmt.Sprint("compress_in_bytes ", 2*len(s.page)), "compress_out_bytes ")
		})
	}
}

func TestWebDAVTakesTheTagOfACompressedPage(t *testing.T) {
	t.Parallel()
	s := newCompressedSite(t, "Apache", rig.Certificate(t))
	file := filepath.Join(s.dir, "tag")
	_, got := s.curl("--etag-save", file)
	tag, err := os.ReadFile(file)
	if got != "2 200 gzip" || err != nil || !strings.HasPrefix(string(tag), "W/") {
		t.Fatalf("got %q with the tag %q, %v; want gzip with a weak tag", got, tag, err)
	}
	condition := "If-Match: " + strings.TrimSpace(string(tag))
	if _, got := s.curl("-X", "PUT", "-H", condition, "-d", "first"); got != "2 204" {
		t.Errorf("with the current tag: got %q, want 204", got)
	}
	if _, got := s.curl("-X", "PUT", "-H", condition, "-d", "second"); got != "2 412" {
		t.Errorf("with the outdated tag: got %q, want 412", got)
	}
	if body, _ := s.curl(); body != "first" {
		t.Errorf("got %.40q, want the first upload", body)
	}
}

func TestChromiumDecodesAndRevalidatesCompressedPages(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	certificate := rig.Certificate(t)
	pair, err := tls.X509KeyPair([]byte(certificate), []byte(certificate))
	must(t, err)
	key := sha256.Sum256(pair.Leaf.RawSubjectPublicKeyInfo)
	// Chromium caches nothing from a site whose certificate it has only been told to tolerate.
	b := newBrowser(t, "--ignore-certificate-errors-spki-list="+base64.StdEncoding.EncodeToString(key[:]))
	for server := range davServers {
		s := newCompressedSite(t, server, certificate)
		for protocol, url := range map[string]string{"http/1.1": s.plain, "h2": s.secure} {
			b.do("POST", "/url", map[string]string{"url": url + "/index.html"}, nil)
			var got []string
			b.look(`
				document.cookie = "session=1";
				const get = async () => {
					const r = await fetch("/page.html", {cache: "no-cache"});
					return r.headers.get("Content-Encoding") + " " + await r.text();
				};
				return [await get(), await get(), performance.getEntriesByType("navigation")[0].nextHopProtocol];`, &got)
			if got[0] != "gzip "+s.page || got[1] != got[0] || got[2] != protocol {
				t.Errorf("%s: got %.40q, want the page twice with gzip, by %s", server, got, protocol)
			}
		}
		s.wantStatuses("200 304 200 304")
	}
}
