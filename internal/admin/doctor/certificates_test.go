package doctor

import (
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestBadFileInACertificateDirectoryIsAProblem(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	for want, text := range map[string][]byte{
		"no PEM block CERTIFICATE": []byte("text"),
		"no PEM block PRIVATE KEY": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}),
	} {
		var s state.Service
		s.TLS.Certificate = t.TempDir()
		if err := os.WriteFile(filepath.Join(s.TLS.Certificate, "a.pem"), text, 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := certificateProblems(newMachine(&config.Local{}, &state.View{Services: []*state.Service{&s, &s}}))
		if err != nil || len(got) != 1 || !strings.Contains(got[0].Text, want) {
			t.Errorf("got %v and %v, want one problem with %q", got, err, want)
		}
	}
}
