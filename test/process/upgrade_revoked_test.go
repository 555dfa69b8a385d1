//go:build linux

package process

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/rig"
)

func TestARevocationEndsAWebSocketTwoUpgradesAgo(t *testing.T) {
	t.Parallel()
	t.Run("of the listener", func(t *testing.T) { revokeAfterTwoUpgrades(t, "") })
	t.Run("of a target", func(t *testing.T) { revokeAfterTwoUpgrades(t, "route a staff\nservice staff\n") })
}

// revokeAfterTwoUpgrades has route before the lines about client certificates.
func revokeAfterTwoUpgrades(t *testing.T, route string) {
	t.Parallel()
	const switched = "HTTP/1.1 101 \r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n"
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		c, _, _ := http.NewResponseController(w).Hijack()
		defer c.Close()
		io.Copy(c, io.MultiReader(strings.NewReader(switched), c))
	}))
	defer server.Close()
	p, ca := place(t), rig.NewAuthority(t, "a")
	d, listen := upgradableAt(t, p, rig.WriteFile(t, p.dir, "pen.conf", "stored_config\n")), p.expand([]string{"{listen}"})[0]
	for name, text := range map[string]string{"www.pem": rig.Certificate(t), "ca.pem": ca.PEM(), "crl.pem": ca.CRL("", 1)} {
		rig.WriteFile(t, d.dir, name, text)
	}
	site := "listen " + listen + "\nhttp\nssl_certificate www.pem\n" + route +
		"ssl_client_certificate require\nssl_ca_file ca.pem\nssl_crl_file crl.pem\n" +
		"server web " + server.Listener.Addr().String() + "\n"
	contains(t, "apply", d.penctl("apply", rig.WriteFile(t, d.dir, "site.conf", site)), "revision 1")
	exchange := func(c *tls.Conn, sent, want string) {
		t.Helper()
		c.SetDeadline(time.Now().Add(rig.Patience))
		io.WriteString(c, sent)
		if got, err := io.ReadAll(io.LimitReader(c, int64(len(want)))); string(got) != want {
			t.Fatalf("got %q and %v, want %q", got, err, want)
		}
	}
	open := func(client *tls.Config) *tls.Conn {
		client.ServerName = "a"
		c, err := tls.Dial("tcp", listen, client)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		exchange(c, "GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n", switched)
		return c
	}
	ann := ca.Client()
	anns, bobs := open(ann), open(ca.Client())
	d.upgrade()
	d.upgrade()
	exchange(anns, "before", "before")
	contains(t, "replace", d.penctl("replace", "crl.pem="+rig.WriteFile(t, d.dir, "new.pem", ca.CRL("", 2, ann))), "revision 2")
	if _, err := io.ReadAll(anns); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the revoked client's connection ends with %v, want a reset", err)
	}
	exchange(bobs, "after", "after")
}
