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

// stateAfter returns a state of that level to which the operations have been applied.
func stateAfter(t *testing.T, level state.Level, ops ...state.Op) *state.Machine {
	t.Helper()
	m := state.New()
	if r := m.Apply(state.Command{Ops: append([]state.Op{state.SetLevel{Level: level}}, ops...)}); r.Err != nil {
		t.Fatal(r.Err)
	}
	return m
}

// restoreSettings gives m the settings of a backup, and returns the operations that it took.
func restoreSettings(t *testing.T, m *state.Machine, backup *state.View) []state.Op {
	t.Helper()
	ops, err := settingsToRestore(m.View(), backup)
	if err == nil {
		err = m.Apply(state.Command{Ops: ops}).Err
	}
	if err != nil {
		t.Fatal(err)
	}
	return ops
}

func TestARestoreLeavesAServerInMaint(t *testing.T) {
	server := func(ip string, weight int, wanted state.ServerState) state.Op {
		return state.SetServer{
			Fields: state.FieldAddress | state.FieldPort | state.FieldWeight | state.FieldState,
			Server: state.Server{Address: state.Address{Host: ip, IP: netip.MustParseAddr(ip)}, Port: 80, Weight: weight, State: wanted},
		}
	}
	for _, level := range []state.Level{state.NewestLevel - 1, state.NewestLevel} {
		for ip, want := range map[string]state.ServerState{"10.0.1.1": state.Maint, "10.0.1.2": state.Ready} {
			m := stateAfter(t, state.NewestLevel, server("10.0.1.1", 1, state.Maint))
			restoreSettings(t, m, stateAfter(t, level, server(ip, 5, state.Ready)).View())
			if got := m.View().Service("").Servers[0]; got.State != want || got.Weight != 5 {
				t.Errorf("level %d, server %s: got state %v and weight %d, want %v and 5", level, ip, got.State, got.Weight, want)
			}
		}
	}
}

func TestARestoreKeepsTheTunnelsOfAnOlderBackup(t *testing.T) {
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
		backup := stateAfter(t, c.backup,
			state.Set{Option: state.OptListen, Value: state.Bind(state.Listen{Text: listen.String(), Addr: listen})},
			state.Set{Option: state.OptHTTP, Value: state.Bool(true)},
		).View()
		m := stateAfter(t, c.present)
		restoreSettings(t, m, backup)
		if got := m.View().Service("").HTTP.Connect; got != c.want {
			t.Errorf("level %d into %d: got http_connect %d, want %d", c.backup, c.present, got, c.want)
		}
		if again := restoreSettings(t, m, backup); len(again) > 0 {
			t.Errorf("level %d into %d: a second restore changes %v, want nothing", c.backup, c.present, again)
		}
	}
}
