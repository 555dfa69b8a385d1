package web

import (
	"net/http"
	"testing"
)

func TestUnauthorizedNamesTheScheme(t *testing.T) {
	s, _ := start(t, Settings{}, nil)
	for _, authorization := range []string{"", "Bearer wrong"} {
		status, _, header := ask(t, s, "POST", "/api/v1/token", "", "Authorization", authorization)
		if got := header.Get("WWW-Authenticate"); status != http.StatusUnauthorized || got != `Bearer realm="pen"` {
			t.Errorf("%q: status %d with challenge %q, want 401 with Bearer", authorization, status, got)
		}
	}
}
