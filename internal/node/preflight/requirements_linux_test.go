package preflight

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/node/privileges"
	"pen/state"
	"pen/test/lib/tier"
)

func TestKeysAreReadWithTheEyesOfTheUser(t *testing.T) {
	tier.NeedRoot(t)
	names := t.TempDir()
	if err := os.Chmod(filepath.Dir(names), 0o755); err != nil {
		t.Fatal(err)
	}
	s := &state.Service{Name: "web"}
	s.Listen = state.Listen{Text: "80", Addr: netip.MustParseAddrPort("0.0.0.0:80")}
	s.TLS.Certificate, s.TLS.SNIPath = "/any", names
	key := filepath.Join(names, "www.example.key")
	if err := os.WriteFile(key, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	nobody, err := privileges.Lookup("nobody")
	if err != nil {
		t.Skip(err)
	}
	local := &config.Local{User: "nobody"}
	if got := missingForService(local, nobody, s); len(got) != 1 || got[0].Keyword != "ssl_sni_path" || !strings.Contains(got[0].Err.Error(), "user nobody cannot read "+names) {
		t.Errorf("a key for root alone: got %v", got)
	}
	s.TLS.Key, s.TLS.SNIPath = key, ""
	if got := missingForService(local, nobody, s); len(got) != 1 || got[0].Keyword != "ssl_key" || !got[0].Warning {
		t.Errorf("the service's own key for root alone: got %v", got)
	}
	s.TLS.Key, s.TLS.SNIPath = "", names
	if err := os.Chmod(names, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(key, 0o644); err != nil {
		t.Fatal(err)
	}
	if got := missingForService(local, nobody, s); len(got) != 0 {
		t.Errorf("a key for everybody: got %v", got)
	}
}
