package cluster

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"time"

	"pen/cluster/internal/election"
	"pen/internal/base/durable"
	"pen/state"
)

// A node that stops may leave a note for its next process, with the clients that it could not
// replicate. DESIGN.md says why a pair's survivor may then take the addresses without waiting for half
// a minute.
const (
	restartName  = "restart"
	restartMagic = "penrest1"

	// resumeWithin is how old a restart note may be and still shorten the wait before a takeover. An
	// older note may be from a backup.
	resumeWithin = time.Minute
	// clientsWithin is how long the clients in a restart note may be used. Later, their server slots
	// may have been reassigned.
	clientsWithin = 15 * time.Minute
	// noteTimeout is how long an exiting process waits for the disk to take the restart note.
	noteTimeout = 2 * time.Second
)

// A restartNote is what an exiting process leaves on the disk for this node's next process.
type restartNote struct {
	at time.Time
	// unwatched says that the other node has been out of contact for too long to take this exit as
	// proof (see election.MaxWatchGap), and so needs its gateway to hold the addresses.
	unwatched bool
	// clients holds the client visits that are not replicated yet. Its Time is the time of the last
	// command that the exiting process knew.
	clients state.Command
}

// encode returns the magic, the time, the unwatched flag, the clients, and a checksum of all that.
func (r restartNote) encode() ([]byte, error) {
	b := append(binary.BigEndian.AppendUint64([]byte(restartMagic), uint64(r.at.UnixMilli())), 0)
	if r.unwatched {
		b[len(b)-1] = 1
	}
	b, err := r.clients.Append(b)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, durable.Castagnoli)), err
}

func decodeRestartNote(b []byte) (restartNote, error) {
	const flagAt = len(restartMagic) + 8
	end := len(b) - 4
	if end <= flagAt || string(b[:len(restartMagic)]) != restartMagic {
		return restartNote{}, errors.New("unknown file format")
	}
	if crc32.Checksum(b[:end], durable.Castagnoli) != binary.BigEndian.Uint32(b[end:]) {
		return restartNote{}, errors.New("its checksum is wrong")
	}
	clients, err := state.Decode(b[flagAt+1 : end])
	if err != nil {
		return restartNote{}, err
	}
	return restartNote{time.UnixMilli(int64(binary.BigEndian.Uint64(b[len(restartMagic):]))), b[flagAt] == 1, clients}, nil
}

// PrepareRestart makes Run, when it ends, save the unreplicated clients in a restart note, for
// ConsumeSaved of the next process. survivor says that this node has held the addresses in fallback
// until it was asked to stop. If that is safe, the next process then takes the addresses sooner.
func (f *Fallback) PrepareRestart(clients state.Command, survivor bool) {
	if survivor || len(clients.Ops) > 0 {
		clients.Time = f.replica.unforced().Time
		f.nextNote.Store(&restartNote{unwatched: survivor, clients: clients})
	}
}

// HasSaved reports whether ConsumeSaved would return clients.
func (n *Node) HasSaved() bool { return n.saved.Load().hasClients() }

func (r *restartNote) hasClients() bool {
	return r != nil && len(r.clients.Ops) > 0 && time.Since(r.at) < clientsWithin
}

// ConsumeSaved returns the clients that the previous process has passed to PrepareRestart, unless its
// note is older than clientsWithin. Later calls return none. now is the state's time.
//
// The state's time stands still while no node runs, so the visits are dated anew: by their real age,
// but not before the last command that the previous process knew. They then replace the older entries
// of the affinity table, and yield to what the other node has decided since.
func (n *Node) ConsumeSaved(now state.Time) state.Command {
	note := n.saved.Swap(nil)
	if !note.hasClients() {
		return state.Command{}
	}
	off := uint32(max(time.Since(note.at), 0) / time.Second)
	oldest := uint32(max(now/1000-note.clients.Time/1000, 0))
	for _, op := range note.clients.Ops {
		visits, _ := op.(state.Visits)
		for i, v := range visits.Clients {
			visits.Clients[i].Ago = min(v.Ago+off, oldest)
		}
	}
	return state.Command{Time: now, Ops: note.clients.Ops}
}

// leaveRestartNote writes the note that PrepareRestart has prepared, if any. It is called when this
// process no longer answers other nodes. Its port was open at least between the times opened and
// closed.
func (f *Fallback) leaveRestartNote(opened, closed time.Time) {
	note := f.nextNote.Load()
	if note == nil {
		return
	}
	e := f.PeerEvidence()
	e.Silence -= time.Since(closed)
	note.at = time.Now()
	note.unwatched = note.unwatched && e.exitsUnwatched(closed.Sub(opened))
	b, err := note.encode()
	if err == nil {
		// Write the file directly: it needs no sync, and storage.Health would retry a failed write
		// forever.
		written := make(chan error, 1)
		go func() { written <- f.store.Disk.Root.WriteFile(restartName, b, 0o600) }()
		select {
		case err = <-written:
		case <-time.After(noteTimeout):
			err = errors.New("the disk does not respond")
		}
	}
	if err != nil {
		f.log.Warn("the next start will lack the latest clients, and may wait for another node", "err", err)
	}
}

// exitsUnwatched reports whether the other node of the pair has been out of contact for so long that
// it may hold the address only while its gateway answers. Seeing this process exit now, or having seen
// the previous process exit, then does not free it from that condition. ranFor is how long this
// process's cluster port was open.
func (e PeerEvidence) exitsUnwatched(ranFor time.Duration) bool {
	const margin = time.Second
	return e.Pair && ((e.Resumes && e.Path == "") || (e.Silence >= election.MaxWatchGap+margin && ranFor >= processEndValid))
}

// takeRestartNote reads and removes the previous process's restart note. It is called before this
// process talks to any node, and returns the value for PeerEvidence.Resumes.
func (n *Node) takeRestartNote() (resumes bool, _ error) {
	dir := n.store.Dir
	b, err := dir.Disk.Read(restartName)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	var note restartNote
	if err == nil {
		note, err = decodeRestartNote(b)
	}
	if err != nil {
		n.log.Warn("the note of the previous process is ignored", "file", filepath.Join(dir.Path, restartName), "err", err)
	}
	age := time.Since(note.at)
	resumes = note.unwatched && age >= 0 && age < resumeWithin
	if err := errors.Join(dir.Disk.Root.Remove(restartName), durable.SyncPath(dir.Path)); err != nil && resumes {
		// If the note stayed on the disk, the next process would wrongly shorten its wait too.
		return false, fmt.Errorf("%s: %w; repair the disk, or start again in a minute", dir.Path, err)
	}
	n.saved.Store(&note)
	return resumes, nil
}
