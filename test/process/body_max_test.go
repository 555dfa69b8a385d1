//go:build linux

package process

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// TestCurlUploadsUpToBodyMax uses a limit above 1 MiB, from which curl sends Expect over HTTP/1.1.
func TestCurlUploadsUpToBodyMax(t *testing.T) {
	t.Parallel()
	peer(t, "curl")
	const limit = 2 << 20
	d := place(t)
	ln, err := net.Listen("tcp", d.backendAddr(0))
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprintln(w, n, r.TransferEncoding)
	})}
	go server.Serve(ln)
	defer server.Close()
	cert := rig.WriteFile(t, d.dir, "cert.pem", rig.Certificate(t))
	secure := d.block.Addr(2, 8443)
	service := "http\nbody_max 2M\nserver web " + d.backendAddr(0) + "\n"
	d.start("-F", rig.WriteFile(t, d.dir, "conf", fmt.Sprintf(
		"%sservice secure\nlisten %s\nssl_certificate %s\n%s", service, secure, cert, service)), "{listen}")
	d.wantReply("body_max", "2M\n")

	fits := rig.WriteFile(t, d.dir, "fits", strings.Repeat("x", limit))
	above := rig.WriteFile(t, d.dir, "above", strings.Repeat("x", limit+1))
	for _, c := range []struct{ url, version string }{
		{"http://" + d.block.Listen(), "1.1"},
		{"https://" + secure, "1.1"},
		{"https://" + secure, "2"},
	} {
		// Over HTTP/2, this header makes curl send no length.
		for header, encoding := range map[string]string{"Accept: */*": "[]", "Transfer-Encoding: chunked": "[chunked]"} {
			for file, want := range map[string]string{
				fits:  fmt.Sprintf("%d %s\n200 %s", limit, encoding, c.version),
				above: "the request's body is too large\n413 " + c.version,
			} {
				got := d.curl(t, "127.0.0.1", c.url+"/file", "--insecure", "--http"+c.version, "--header", header,
					"--upload-file", file, "--write-out", "%{http_code} %{http_version}")
				if got != want {
					t.Errorf("%s to %s with %s: got %q, want %q", file, c.url, header, got, want)
				}
			}
		}
	}
}
