package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/types"

	"pen/internal/durable"
)

// logMeta is which files the log is made of, in a file that is replaced whole and
// has a checksum. It is what the package that writes the log asks for.
type logMeta struct {
	disk   *durable.Disk
	path   string
	health *Health

	mu   sync.Mutex // guards what follows
	data logState
}

// logState are what the file holds.
type logState struct {
	types.PersistentState
	Stable map[string][]byte `json:",omitempty"`
	// Closed is the last entry that the log had when it was closed in order; 0: it
	// was not, or its end was cut since.
	Closed uint64 `json:",omitempty"`
	// Begun is the last file that entries are in: it was there, and must be.
	Begun string `json:",omitempty"`
}

const (
	logMetaName  = "segments"
	logMetaMagic = "pen segments 1 "
)

func openLogMeta(dir string, h *Health) (*logMeta, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	m := &logMeta{disk: &durable.Disk{Root: root}, path: filepath.Join(dir, logMetaName), health: h}
	b, err := m.disk.Read(m.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if err = nil; exists(filepath.Join(dir, hardStateName)) {
			err = fmt.Errorf("it is gone: %w", errLogDamaged) // the hard state comes later than the list
		}
	case err == nil:
		m.data, err = parseLogState(b)
	}
	if err != nil {
		_ = m.Close()
		return nil, fmt.Errorf("%s: %w", m.path, err)
	}
	return m, nil
}

// encode is the metadata as the file holds them: a line with the checksum, then JSON.
func (l logState) encode() ([]byte, error) {
	b, err := json.MarshalIndent(l, "", "\t")
	return append(fmt.Appendf(nil, "%s%08x\n", logMetaMagic, crc32.Checksum(b, durable.Castagnoli)), b...), err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

var errLogDamaged = errors.New("it is damaged: remove the cluster directory, and this node joins as a new one")

func parseLogState(b []byte) (l logState, err error) {
	head, body, _ := bytes.Cut(b, []byte("\n"))
	if !bytes.Equal(head, fmt.Appendf(nil, "%s%08x", logMetaMagic, crc32.Checksum(body, durable.Castagnoli))) {
		return l, fmt.Errorf("byte 0: its checksum does not match: %w", errLogDamaged)
	}
	if err := json.Unmarshal(body, &l); err != nil {
		return l, fmt.Errorf("%w: %w", err, errLogDamaged)
	}
	return l, nil
}

func (m *logMeta) state() types.PersistentState {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.PersistentState
}

// save makes the metadata what counts, on the disk first. It is called with mu held.
func (m *logMeta) save(l logState) error {
	return m.health.run("write", m.path, func() error { return m.write(l) })
}

// write is one attempt.
func (m *logMeta) write(l logState) error {
	b, err := l.encode()
	if err != nil {
		return err
	}
	err = m.disk.Create(m.path, func(w io.Writer) error {
		_, err := w.Write(b)
		return err
	})
	if err == nil {
		m.data = l
	}
	return err
}

// recordClose notes that the log ends in order, and where.
func (m *logMeta) recordClose(last uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.data
	l.Closed = last
	return m.write(l)
}

// checkEnd compares where the log ends with where it ended.
func (m *logMeta) checkEnd(last uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if last >= m.data.Closed {
		return nil
	}
	name := "the last file"
	if n := len(m.data.Segments); n > 0 {
		name = segmentName(m.data.Segments[n-1])
	}
	return fmt.Errorf("%s: the log ended with entry %d when it was closed, and ends with entry %d now: %w", name, m.data.Closed, last, errLogDamaged)
}

// recordUse notes that a file has something on the disk, before that is promised.
func (m *logMeta) recordUse(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.data.Begun == name {
		return nil
	}
	l := m.data
	l.Begun = name
	return m.save(l)
}

// checkFiles refuses a log whose last file is gone. The package that writes the log
// takes it for one that was to be begun when a crash came, and begins it: a voter
// would have forgotten what it has promised. It was to be begun if nothing was ever
// synced in it, and it is not the first, which is there before the hard state is.
func (m *logMeta) checkFiles(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := len(m.data.Segments)
	if n == 0 {
		return nil
	}
	name := segmentName(m.data.Segments[n-1])
	path := filepath.Join(dir, name)
	first := m.data.NextSegmentID == 1 && exists(filepath.Join(dir, hardStateName))
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && (first || m.data.Begun == name) {
		return fmt.Errorf("%s: it is gone, and entries were in it: %w", path, errLogDamaged)
	}
	return nil
}

// Load is of types.MetaStore.
func (m *logMeta) Load(string) (types.PersistentState, error) { return m.state(), nil }

// CommitState is of types.MetaStore.
func (m *logMeta) CommitState(s types.PersistentState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.save(logState{PersistentState: s, Stable: m.data.Stable, Begun: m.data.Begun})
}

// GetStable is of types.MetaStore.
func (m *logMeta) GetStable(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Stable[string(key)], nil
}

// SetStable is of types.MetaStore.
func (m *logMeta) SetStable(key, v []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.data
	l.Stable = map[string][]byte{}
	for k, old := range m.data.Stable {
		l.Stable[k] = old
	}
	l.Stable[string(key)] = v
	if v == nil {
		delete(l.Stable, string(key))
	}
	return m.save(l)
}

// Close is of types.MetaStore.
func (m *logMeta) Close() error { return m.disk.Root.Close() }
