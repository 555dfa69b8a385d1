package logs

import (
	"io"
	"log/slog"
	"path/filepath"
	"testing"

	"pen/internal/config"
)

// TestLogsAreOpenedAgainAtOnce: several people, or a script, may ask before the file of a
// moment ago is closed.
func TestLogsAreOpenedAgainAtOnce(t *testing.T) {
	c := NewClients(slog.New(slog.DiscardHandler), io.Discard, func(string) error { return nil })
	opened, err := c.Prepare(t.Context(), &config.Local{AccessLog: filepath.Join(t.TempDir(), "access.log")})
	if err != nil {
		t.Fatal(err)
	}
	opened.Commit()
	defer c.Close()
	for n := range 200 {
		if err := c.Reopen(t.Context()); err != nil {
			t.Fatalf("time %d: %v", n+1, err)
		}
	}
}
