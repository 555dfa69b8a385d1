package proxy

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"pen/proxy/internal/linefile"
	"pen/state"
)

func writeUsers(t *testing.T, file string, names ...string) {
	t.Helper()
	var text []byte
	for _, name := range names {
		text = append(text, name+":$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0\n"...)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

// htpasswd empties the file before it writes. To read the file at that moment would lock everybody out.
func TestAFileOfUsersIsReadAgainOnlyAfterItHasSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "users")
		writeUsers(t, file, "ann")
		users, _ := openLineFile(lineFileKey{fileKeyOf(nil, file), linefile.Users})
		wantReload := func(when string, want bool) {
			t.Helper()
			time.Sleep(lineFileCheckEvery)
			if got := users.needsReload(); got != want {
				t.Errorf("reload %s: got %t, want %t", when, got, want)
			}
		}
		wantReload("at first", false)
		wantReload("without a change", false)
		writeUsers(t, file)
		wantReload("of the emptied file", false)
		writeUsers(t, file, "ann", "bob")
		wantReload("just after the next write", false)
		wantReload("once it has settled", true)
	})
}

func TestCheckLineFileCountsTheUsersOrNamesTheFault(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	writeUsers(t, file, "ann", "bob")
	if got, err := CheckLineFile(nil, state.Restriction{Kind: state.RestrictBasic, Value: file}); got != 2 || err != nil {
		t.Errorf("got %d, %v, want 2 users", got, err)
	}
	writeUsers(t, file, "ann", "ann")
	if got, err := CheckLineFile(nil, state.Restriction{Kind: state.RestrictBasic, Value: file}); err == nil {
		t.Errorf("with a repeated name: got %d users, want an error", got)
	}
}
