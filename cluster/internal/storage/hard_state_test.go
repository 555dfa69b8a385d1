package storage

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestHardState: what was kept is there again; a vote is kept whole or not at all.
func TestHardState(t *testing.T) {
	dir := t.TempDir()
	open := func() Log {
		t.Helper()
		s, err := OpenLog(dir, NewHealth(dir, quiet()), hclog.NewNullLogger())
		must(t, err)
		return s
	}
	want := func(s Log, term, voteTerm uint64, voteFor string) {
		t.Helper()
		a, err1 := s.GetUint64([]byte(keyTerm))
		b, err2 := s.GetUint64([]byte(keyVoteTerm))
		c, err3 := s.Get([]byte(keyVoteFor))
		if a != term || b != voteTerm || string(c) != voteFor || err1 != nil || err2 != nil || err3 != nil {
			t.Errorf("term %d, vote in %d for %q (%v, %v, %v), want %d, %d, %q", a, b, c, err1, err2, err3, term, voteTerm, voteFor)
		}
	}
	vote := func(s Log, term uint64, who string) {
		t.Helper()
		must(t, s.SetUint64([]byte(keyVoteTerm), term))
		must(t, s.Set([]byte(keyVoteFor), []byte(who)))
	}
	s := open()
	want(s, 0, 0, "")
	must(t, s.SetUint64([]byte(keyTerm), 3))
	vote(s, 3, "10.0.0.1:7950")
	must(t, s.SetUint64([]byte(keyTerm), 4))
	must(t, s.SetUint64([]byte(keyVoteTerm), 4)) // and the power goes
	must(t, s.Close())
	s = open()
	want(s, 4, 3, "10.0.0.1:7950")
	vote(s, 4, "10.0.0.2:7950")
	must(t, s.Close())

	// A copy is damaged: the other counts.
	path := filepath.Join(dir, hardStateName)
	b, err := os.ReadFile(path)
	must(t, err)
	for i := range 4 {
		torn := bytes.Clone(b)
		clear(torn[i*slotSpacing+100 : i*slotSpacing+slotSize])
		must(t, os.WriteFile(path, torn, 0o600))
		s = open()
		want(s, 4, 4, "10.0.0.2:7950")
		must(t, s.Close())
		again, err := os.ReadFile(path)
		must(t, err)
		if _, _, ok := parseSlot(again[i*slotSpacing:][:slotSize]); !ok {
			t.Errorf("copy %d is still damaged", i)
		}
	}
	// Both of a pair are: nobody knows what the last vote was.
	for pair := range 2 {
		bad := bytes.Clone(b)
		bad[2*pair*slotSpacing+20] ^= 1
		bad[(2*pair+1)*slotSpacing+30] ^= 1
		must(t, os.WriteFile(path, bad, 0o600))
		if _, err := OpenLog(dir, NewHealth(dir, quiet()), hclog.NewNullLogger()); err == nil ||
			!strings.Contains(err.Error(), fmt.Sprintf("%s: bytes %d and %d: both copies are damaged: raft's term and vote are missing: remove the cluster directory", path, 2*pair*slotSpacing, (2*pair+1)*slotSpacing)) {
			t.Errorf("pair %d damaged: %v", pair, err)
		}
	}
	must(t, os.WriteFile(path, b, 0o600))
	s = open()
	must(t, s.StoreLog(entry(1, 4)))
	must(t, s.Close())

	// Without memory of its votes a node must not vote.
	must(t, os.WriteFile(path, make([]byte, len(b)), 0o600))
	if s, err := OpenLog(dir, NewHealth(dir, quiet()), hclog.NewNullLogger()); err == nil {
		s.Close()
		t.Error("opened with both copies damaged")
	}
	must(t, os.Remove(path))
	if s, err := OpenLog(dir, NewHealth(dir, quiet()), hclog.NewNullLogger()); err == nil {
		s.Close()
		t.Error("opened a log without its hard state")
	}
}

// TestHardStateFull: a write that fails changes nothing.
func TestHardStateFull(t *testing.T) {
	h, err := openHardState(t.TempDir(), raft.NewInmemStore(), NewHealth("", quiet()))
	must(t, err)
	defer h.close()
	h.disk.Wrap = nil // one attempt
	must(t, h.setTerm(2))
	h.disk.Write = func(*os.File, []byte, int64) (int, error) { return 0, os.ErrPermission }
	h.setVoteTerm(2)
	if err := h.setVoteFor([]byte("a")); err == nil {
		t.Error("a vote was kept on a disk that takes nothing")
	}
	if p := h.get(); p.term != 2 || p.voteTerm != 0 || p.voteFor != nil {
		t.Errorf("it has %+v nevertheless", p)
	}
	h.disk.Write = nil
	must(t, h.setTerm(3))
	if p := h.get(); p.term != 3 || p.voteTerm != 0 {
		t.Errorf("%+v", p)
	}
}

func FuzzHardState(f *testing.F) {
	f.Add(hardState{term: 3, voteTerm: 2, voteFor: []byte("10.0.0.1:7950")}.encode(7))
	f.Fuzz(func(t *testing.T, b []byte) {
		seq, h, ok := parseSlot(b)
		if ok && !bytes.HasPrefix(b, h.encode(seq)[:len(hardStateMagic)+25+len(h.voteFor)]) {
			t.Errorf("%x is %d %+v", b, seq, h)
		}
	})
}
