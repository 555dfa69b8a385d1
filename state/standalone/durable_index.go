package standalone

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"

	"pen/internal/base/durable"
)

// A deleted or truncated write-ahead log looks like a new one, or like the result of a crash. So a
// separate file records the last index known to be on disk: the log may have more, never less.

const (
	durableIndexName  = "reached"
	durableIndexMagic = "pen state 1 "
)

var errLogLost = errors.New("restore the files from a copy; to go on with what is there, remove " + durableIndexName + " beside them")

// readDurableIndex returns the recorded index; 0 if there is no such file.
func (s *files) readDurableIndex() (uint64, error) {
	b, err := s.disk.Read(filepath.Join(s.dir, durableIndexName))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	line, sum, _ := bytes.Cut(bytes.TrimSuffix(b, []byte("\n")), []byte(" sum "))
	number, ours := bytes.CutPrefix(line, []byte(durableIndexMagic))
	index, err := strconv.ParseUint(string(number), 10, 64)
	if !ours || err != nil || string(sum) != fmt.Sprintf("%08x", crc32.Checksum(line, durable.Castagnoli)) {
		return 0, fmt.Errorf("%s: it is damaged: remove it if the rest of the directory is as it was", filepath.Join(s.dir, durableIndexName))
	}
	return index, nil
}

// checkDurableIndex refuses a log that ends before the recorded index.
func (s *files) checkDurableIndex(path string, last uint64) error {
	if last >= s.durableIndex {
		return nil
	}
	return fmt.Errorf("%s: the log had reached command %d, and ends with command %d now: %w", path, s.durableIndex, last, errLogLost)
}

// saveDurableIndex records that all commands up to index are on disk. A failure only causes a warning,
// since it does not harm the write-ahead log.
func (s *files) saveDurableIndex(index uint64) {
	if index <= s.durableIndex {
		return
	}
	line := fmt.Appendf(nil, "%s%d", durableIndexMagic, index)
	err := s.disk.Create(filepath.Join(s.dir, durableIndexName), func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%s sum %08x\n", line, crc32.Checksum(line, durable.Castagnoli))
		return err
	})
	if err != nil {
		s.log.Warn("a log that gets lost from now on would not be noticed", "err", err)
		return
	}
	s.durableIndex = index
}

// durableIndexEvery is the number of Run's one-second ticks between two saves of the durable index.
const durableIndexEvery = 60

// saveDurableIndex records the last index, if the whole log is synced.
func (s *Store) saveDurableIndex() {
	s.mu.Lock()
	defer s.unlock()
	if s.files != nil && !s.detached && !s.closed && s.damaged == nil && s.files.tail.safe == s.files.tail.end {
		s.files.saveDurableIndex(s.View().Index)
	}
}
