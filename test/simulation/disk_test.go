package simulation

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// A disk is what a machine's data directory is on. Reads always work, as from the page cache.
type disk struct {
	syncTime time.Duration
	fault    diskFault
	brokeAt  time.Time // when it ceased to store the log; zero: it does
}

type diskFault int

const (
	working diskFault = iota
	stalling
	full // files can be overwritten, which is enough for a vote and for the log's current segment
	readOnly
)

// syncTimes are those of a site's working disks. Without such a feature a sync takes no time.
var syncTimes = map[string]time.Duration{"ssd": time.Millisecond, "hdd": 15 * time.Millisecond}

func (s *site) newDisk() (d disk) {
	for _, f := range s.features {
		d.syncTime += syncTimes[f]
	}
	return d
}

func (d *disk) stores() bool { return d.brokeAt.IsZero() }

func (d *disk) refusesWrites() bool { return d.fault == readOnly || d.fault == full }

// Do implements durable.Device. A killed process ends on a directory of its own, which works.
func (p *process) Do(op, path string, do func() error) error {
	s, d := p.site, &p.machine.disk
	defer s.lock()()
	syncs, allocates := cost(op, path)
	if !p.dead {
		s.sleep(time.Duration(syncs) * d.syncTime)
	}
	for d.fault == stalling && !p.dead {
		s.rewired.Wait()
	}
	switch {
	case p.dead:
	case d.fault == readOnly:
		return &fs.PathError{Op: op, Path: path, Err: syscall.EROFS}
	case d.fault == full && allocates:
		if strings.Contains(path, "/log/") && d.stores() {
			d.brokeAt = time.Now()
		}
		return &fs.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
	}
	var err error
	s.unlocked(func() { err = do() })
	return err
}

// cost returns how many syncs an operation of package storage includes, and whether it needs space.
func cost(op, path string) (syncs int, allocates bool) {
	switch name := filepath.Base(path); {
	case strings.HasPrefix(op, "sync"), name == "ballot":
		return 1, false
	case name == "segments":
		return 2, true
	}
	return 0, op == "create"
}

// Space implements durable.Device.
func (p *process) Space(string) (free, size uint64, ok bool) {
	defer p.site.lock()()
	if p.machine.disk.fault == full {
		return 0, 1 << 30, true
	}
	return 1 << 29, 1 << 30, true
}

func (m *machine) hasWorkingDisk() bool { return m.disk.fault == working }

func slowDisk(syncTime time.Duration) step {
	return step{false, (*machine).hasWorkingDisk, func(m *machine) {
		m.disk.syncTime, m.site.slowestSync = syncTime, max(m.site.slowestSync, syncTime)
	}}
}

func breakDisk(f diskFault) step {
	return step{false, (*machine).hasWorkingDisk, func(m *machine) {
		if m.disk.fault = f; f != full {
			m.disk.brokeAt = time.Now()
		}
	}}
}

// repairDisk also does what systemd does for a node that could not start.
func repairDisk(m *machine) {
	if m.disk = m.site.newDisk(); m.startFailed {
		m.start()
	}
}

func copyDir(from, to string) {
	must(os.MkdirAll(from, 0o700))
	must(filepath.WalkDir(from, func(path string, entry fs.DirEntry, err error) error {
		must(err)
		target := to + strings.TrimPrefix(path, from)
		if entry.IsDir() {
			return os.Mkdir(target, 0o700)
		}
		data, err := os.ReadFile(path)
		must(err)
		return os.WriteFile(target, data, 0o600)
	}))
}
