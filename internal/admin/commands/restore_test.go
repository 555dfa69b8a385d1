package commands

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"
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
