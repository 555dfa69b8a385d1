package commands

import (
	"bufio"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/state/standalone"
)

func TestWriteSaysThatItDropsTheEdition(t *testing.T) {
	file, log := filepath.Join(t.TempDir(), "pen.conf"), slog.New(slog.DiscardHandler)
	must(t, os.WriteFile(file, []byte(config.Edition+"\n"), 0o600))
	store, err := standalone.Open("", log)
	must(t, err)
	h := New(Config{Daemon: alone{local: config.Local{File: file}}, State: store, Log: log})
	for _, want := range []int{1, 0} { // the second write finds no edition
		ctx, notices := notice.Collect(t.Context())
		must(t, h.write(ctx, request{Statement: &config.Statement{Keyword: config.Lookup("write")}, w: bufio.NewWriter(io.Discard)}))
		if got := notices.Take(); len(got) != want {
			t.Errorf("got %v, want %d notices", got, want)
		}
	}
}
