package storage

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/raft-wal/types"

	"pen/internal/base/durable"
)

// logMeta stores the list of the log's segment files, in a checksummed file that is replaced
// atomically. It implements raft-wal's types.MetaStore.
type logMeta struct {
	disk   *durable.Disk
	path   string
	health *Health

	mu   sync.Mutex // guards what follows
	data logState
}

// logState is the content of the file that lists the log's segments, see logMeta.
type logState struct {
	types.PersistentState
	Stable map[string][]byte `json:",omitempty"`
	// Closed is the last index at the last clean shutdown; 0: there was none, or the list of segments
	// has changed since, as in a truncation or a rotation.
	Closed uint64 `json:",omitempty"`
	// Begun is the file name of the newest segment known to have been synced. While that is the last
	// segment, its file must exist.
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
			// The list of log segments is created before the hard state file, so the list has been
			// lost.
			err = fmt.Errorf("it is gone: %w", errLogDamaged)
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

// encode returns the file's contents: a line with the checksum, then JSON.
func (l logState) encode() ([]byte, error) {
	b, err := json.MarshalIndent(l, "", "\t")
	return append(fmt.Appendf(nil, "%s%08x\n", logMetaMagic, crc32.Checksum(b, durable.Castagnoli)), b...), err
}

// exists reports whether path names a file, a directory or a link.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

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

// save persists l, with retries, and makes it current. It is called with mu held.
func (m *logMeta) save(l logState) error {
	return m.health.run("write", m.path, func() error { return m.write(l) })
}

// write makes one attempt to persist l, and makes l current if it succeeds.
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

// recordClose records a clean shutdown and the last index.
func (m *logMeta) recordClose(last uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.data
	l.Closed = last
	return m.write(l)
}

// checkEnd returns an error if the log is shorter than at the last clean shutdown.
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

// recordUse records that a segment contains synced entries, before they are acknowledged.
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

// checkFiles rejects a log whose last segment is lost. raft-wal would assume a crash just before
// the file's creation and create it empty, so a voter would forget entries that it has
// acknowledged. A missing segment counts as lost if a sync to it is recorded. The log's first segment
// also counts as lost if the hard state exists, since that segment is created before the hard state.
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

// Load implements types.MetaStore.
func (m *logMeta) Load(string) (types.PersistentState, error) { return m.state(), nil }

// CommitState implements types.MetaStore.
func (m *logMeta) CommitState(s types.PersistentState) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.save(logState{PersistentState: s, Stable: m.data.Stable, Begun: m.data.Begun})
}

// GetStable implements types.MetaStore.
func (m *logMeta) GetStable(key []byte) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.data.Stable[string(key)], nil
}

// SetStable implements types.MetaStore.
func (m *logMeta) SetStable(key, v []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.data
	l.Stable = map[string][]byte{}
	maps.Copy(l.Stable, m.data.Stable)
	l.Stable[string(key)] = v
	if v == nil {
		delete(l.Stable, string(key))
	}
	return m.save(l)
}

// Close implements types.MetaStore.
func (m *logMeta) Close() error { return m.disk.Root.Close() }
