package proxy

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pen/state"
	"pen/test/lib/rig"
	"pen/test/lib/servers"
)

// TestDefaultProbesLeaveMariaDBAlone: it blocks an address after 100 connections that end before a
// login. Only addresses count that have a name and are not loopback ones.
func TestDefaultProbesLeaveMariaDBAlone(t *testing.T) {
	if !inChild(t, syscall.CLONE_NEWNET|syscall.CLONE_NEWNS) {
		return
	}
	const host, slots = "192.0.2.1", 70
	hosts := rig.WriteFile(t, rig.Dir(t), "hosts", host+" lb.test\n")
	if out, err := exec.Command("sh", "-ec", `mount --make-rprivate /; chmod a+r "$1"; mount --bind "$1" /etc/hosts
		ip link set lo up; ip address add "$2" dev lo`, "sh", hosts, host).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	db := servers.StartMariaDB(t, host, "--performance-schema")
	db.SQL("CREATE USER app")
	at := net.JoinHostPort(host, fmt.Sprint(db.Port))
	quiet := db.Complaints()
	unharmedBy := func(what string) {
		t.Helper()
		if diff := cmp.Diff(quiet, db.Complaints()); diff != "" {
			t.Fatalf("after %s:\n%s", what, diff)
		}
	}

	s := newTestProxy(t, Options{Standby: true, CheckOnStandby: true}, slices.Repeat([]string{at}, slots)...)
	for i := range slots {
		eventually(t, "a standby's probe", func() bool { passed, _ := s.LastCheck("", i); return passed })
	}
	unharmedBy("a standby's probes")

	for i := range slots {
		if err := s.TryServer(t.Context(), "", i); err != nil {
			t.Fatal(err)
		}
	}
	unharmedBy("reachability probes")

	marks := []state.Op{state.SetLevel{Level: state.NewestLevel}}
	for i, v := range s.machine.View().Service("").Servers {
		marks = append(marks, state.MarkFailed{Index: i, Was: v.Address, Port: v.Port, FailedAt: present()})
	}
	s.apply(marks...)
	s.SetMode(Serving)
	eventually(t, "the retrier's probes", func() bool {
		return !slices.ContainsFunc(s.machine.View().Service("").Servers, func(v state.Server) bool { return v.FailedAt != 0 })
	})
	unharmedBy("the retrier's probes")

	pen := netip.MustParseAddrPort(s.Address(""))
	if got := db.Run("mariadb", "--no-defaults", "-N", "-u", "app", "-h", pen.Addr().String(), "-P", fmt.Sprint(pen.Port()), "-e", "SELECT USER()"); got != "app@lb.test\n" {
		t.Errorf("a client is %q", got)
	}
	// An ordinary connect does count here.
	bare := dial(t, at)
	bare.Read(make([]byte, 512))
	bare.Close()
	eventually(t, "a connect error", func() bool { return db.SQL("SELECT sum_connect_errors FROM performance_schema.host_cache") == "1\n" })
}

// TestChecksOverTLSNameTheServer as it was given, in the handshake and in the request alike.
func TestChecksOverTLSNameTheServer(t *testing.T) {
	for check, toServers := range map[string]state.ServerTLSMode{"https /": state.ServerTLSOff, "http /": state.ServerTLSInsecure} {
		t.Run(strings.Fields(check)[0], func(t *testing.T) {
			var names atomic.Pointer[string]
			web := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				names.Store(new(r.TLS.ServerName + " " + r.Host))
				io.WriteString(w, "well")
			}))
			web.StartTLS()
			t.Cleanup(web.Close)
			at := strings.TrimPrefix(web.URL, "https://")
			s := newTestProxy(t, Options{})
			s.server(0, at, func(o *state.SetServer) { o.Server.Host = "app.test" })
			s.checked(check, state.Set{Option: state.OptServerTLS, Value: state.Int(int(toServers))})
			eventually(t, "a check", func() bool { _, known := s.LastCheck("", 0); return known })
			passed, _ := s.LastCheck("", 0)
			if want := fmt.Sprint("app.test app.test:", netip.MustParseAddrPort(at).Port()); !passed || *names.Load() != want {
				t.Errorf("%s: passed %t with %q, want %q", check, passed, *names.Load(), want)
			}
		})
	}
}

// TestProbeOfUnixSocketSendsProxyHeader: such a probe can not stay half open, and servers log a
// connection that ends without the header.
func TestProbeOfUnixSocketSendsProxyHeader(t *testing.T) {
	var heard atomic.Pointer[string]
	s := newTestProxy(t, Options{}, startServer(t, filepath.Join(t.TempDir(), "back"), func(c duplex) {
		b, _ := io.ReadAll(c)
		heard.Store(new(string(b)))
	}))
	s.set(state.OptProxyOut, state.Int(int(state.ProxyV1)))
	if err := s.TryServer(t.Context(), "", 0); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the probe", func() bool { return heard.Load() != nil })
	if got := *heard.Load(); got != "PROXY UNKNOWN\r\n" {
		t.Errorf("the server got %q", got)
	}
}
