package files

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"
)

func TestRead(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "a")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if b, err := Read(name, 5); err != nil || string(b) != "12345" {
		t.Errorf("got %q and %v", b, err)
	}
	for _, c := range []struct {
		name string
		want string
	}{
		{name, "read " + name + ": is longer than 4 bytes"},
		{dir, "read " + dir + ": is not a regular file"},
		{name + "b", "read " + name + "b: no such file or directory"},
	} {
		if _, err := Read(c.name, 4); err == nil || err.Error() != c.want {
			t.Errorf("got %v, want %s", err, c.want)
		}
	}
}

func TestALargeFileIsRefusedUnread(t *testing.T) {
	const limit = 64 << 20
	name := filepath.Join(t.TempDir(), "a")
	if err := errors.Join(os.WriteFile(name, nil, 0o600), os.Truncate(name, limit+1)); err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := Read(name, limit)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err == nil || allocated > 1<<20 {
		t.Errorf("got %v after allocating %d bytes, want an error at once", err, allocated)
	}
}

func TestReadTail(t *testing.T) {
	name := filepath.Join(t.TempDir(), "a")
	if err := os.WriteFile(name, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	for n, want := range map[int64]string{2: "45", 5: "12345", 9: "12345"} {
		if got, err := ReadTail(name, 5, n); err != nil || string(got) != want {
			t.Errorf("the last %d bytes: got %q and %v, want %q", n, got, err, want)
		}
	}
	if _, err := ReadTail(name, 4, 2); err == nil {
		t.Error("a file beyond the limit is accepted")
	}
}

func TestStampsDetectChanges(t *testing.T) {
	name := filepath.Join(t.TempDir(), "a")
	none := Stamps(name)
	if !none[0].Missing() || !Same(none, Stamps(name)) {
		t.Errorf("without a file: %v", none)
	}
	if err := os.WriteFile(name, []byte("1"), 0o600); err != nil {
		t.Fatal(err)
	}
	first := Stamps(name)
	if Same(none, first) || first[0].Missing() || !Same(first, Stamps(name)) {
		t.Errorf("a new file: %v", first)
	}
	if err := os.Chtimes(name, time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	if Same(first, Stamps(name)) {
		t.Error("another time is no change")
	}
}

func TestAReplacementWithTheSameSizeAndTimeIsAChange(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	replace := func() []Stamp {
		then := time.Unix(1e9, 0)
		if err := errors.Join(os.WriteFile(name+".new", nil, 0o600), os.Chtimes(name+".new", then, then), os.Rename(name+".new", name)); err != nil {
			t.Fatal(err)
		}
		return Stamps(name)
	}
	if first := replace(); !Same(first, Stamps(name)) || Same(first, replace()) {
		t.Error("the stamps do not tell a file from its replacement")
	}
}
