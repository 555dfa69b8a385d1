package storage

import (
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"

	walfs "github.com/hashicorp/raft-wal/fs"
)

// The module in third_party replaces etcd's. go test does not enter it, so it is tested here.
func TestSegmentsArePreallocated(t *testing.T) {
	const size = 1 << 20
	dir := t.TempDir()
	f, err := walfs.New().Create(dir, "segment", size)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	got, err := os.ReadFile(filepath.Join(dir, "segment"))
	if err != nil || len(got) != size || strings.Trim(string(got), "\x00") != "" {
		t.Errorf("got %d bytes, %v, want %d zeros", len(got), err, size)
	}
}

func TestLoggingOfEtcdIsNotLinked(t *testing.T) {
	if log.Flags() != log.LstdFlags {
		t.Errorf("a dependency has taken over package log: flags %d, writer %T", log.Flags(), log.Writer())
	}
}
