package proxy

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/state"
)

func TestPasswordGoesOnlyWhereItIsAllowed(t *testing.T) {
	named, other := newRedisLike(t), newRedisLike(t)
	file := filepath.Join(t.TempDir(), "password")
	write := func(password string) {
		if err := os.WriteFile(file, []byte(password+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	hears := func(password string) {
		t.Helper()
		eventually(t, "a login with "+password, func() bool {
			heard := named.heard.Load()
			return heard != nil && strings.HasSuffix(*heard, "\r\nlb\r\n$3\r\n"+password+"\r\n")
		})
	}
	write("one")
	s := newTestProxy(t, Options{}, named.at, other.at)
	at := netip.MustParseAddrPort(named.at)
	s.setLocal(Local{Passwords: []state.PasswordUse{{File: file, Protocol: "redis", Host: at.Addr().String(), Port: at.Port()}}})
	s.checked("redis", state.Set{Option: state.OptHealthUser, Value: state.Text("lb")}, state.Set{Option: state.OptHealthPasswordFile, Value: state.Text(file)})
	hears("one")
	write("two")
	if err := s.ReloadFiles(); err != nil {
		t.Fatal(err)
	}
	hears("two")
	other.isAskedAgain(t)
	s.apply(state.RemoveServer{Index: 1}, state.SetServer{Fields: state.FieldHealthPort, Server: state.Server{HealthPort: netip.MustParseAddrPort(other.at).Port()}})
	other.isAskedAgain(t)
	s.apply(state.SetServer{Fields: state.FieldHealthPort})
	s.set(state.OptHealthPort, state.Int(int(netip.MustParseAddrPort(other.at).Port())))
	other.isAskedAgain(t)
	if heard := other.heard.Load(); heard != nil {
		t.Errorf("a server that the file does not name got %q", *heard)
	}
}
