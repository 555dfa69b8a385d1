package commands

import (
	"bytes"
	"errors"
	"io"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"

	"pen/state"
)

func TestOnlyABackupIsReadToItsEnd(t *testing.T) {
	for beginning, want := range map[string]string{
		"site.tar":           "it is not a pen backup",
		backupName + "2\n":   "its format is newer",
		backupName + "1\r\n": "its line endings were converted",
	} {
		input := strings.NewReader(beginning + strings.Repeat("x", 1<<20))
		b, err := loadBackup(input, 0)
		if err == nil {
			_, _, err = readBackup(b)
		}
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", beginning, err, want)
		}
		if read := int(input.Size()) - input.Len(); read > headMax {
			t.Errorf("%q: %d bytes were read, want at most %d", beginning, read, headMax)
		}
	}
	for _, want := range [][]byte{backupOf(t, true), []byte(backupMagic + strings.Repeat("x", 3*headMax))} {
		if got, err := loadBackup(iotest.OneByteReader(bytes.NewReader(want)), 0); err != nil || !bytes.Equal(got, want) {
			t.Errorf("got %d bytes and %v, want all %d", len(got), err, len(want))
		}
	}
	if _, err := loadBackup(iotest.ErrReader(io.ErrClosedPipe), 0); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("got %v, want the error of the read", err)
	}
}

func TestARestoreKeepsTheTunnelsOfAnOlderBackup(t *testing.T) {
	apply := func(m *state.Machine, ops ...state.Op) *state.Machine {
		t.Helper()
		if r := m.Apply(state.Command{Ops: ops}); r.Err != nil {
			t.Fatal(r.Err)
		}
		return m
	}
	const older, newer = state.ConnectLevel - 1, state.ConnectLevel
	listen := netip.MustParseAddrPort("127.0.0.1:3128")
	for _, c := range []struct {
		backup, present state.Level
		want            state.Connect
	}{
		{older, newer, state.ConnectKept},
		{older, older, state.ConnectUnset},
		{newer, newer, state.ConnectUnset},
	} {
		backup := apply(state.New(), state.SetLevel{Level: c.backup},
			state.Set{Option: state.OptListen, Value: state.Bind(state.Listen{Text: listen.String(), Addr: listen})},
			state.Set{Option: state.OptHTTP, Value: state.Bool(true)},
		).View()
		m := apply(state.New(), state.SetLevel{Level: c.present})
		apply(m, settingsToRestore(m.View(), backup)...)
		if got := m.View().Service("").HTTP.Connect; got != c.want {
			t.Errorf("level %d into %d: got http_connect %d, want %d", c.backup, c.present, got, c.want)
		}
		if again := settingsToRestore(m.View(), backup); len(again) > 0 {
			t.Errorf("level %d into %d: a second restore changes %v, want nothing", c.backup, c.present, again)
		}
	}
}
