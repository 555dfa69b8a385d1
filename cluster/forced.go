package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster/internal/storage"
	"pen/internal/base/durable"
	"pen/internal/base/wait"
	"pen/state"
)

// Limits on forced changes that are not committed yet.
const (
	MaxForced      = 256     // number of changes
	MaxForcedBytes = 1 << 20 // total size of the forced changes on disk
)

// forcedName is the file of the changes that were forced.
const forcedName = "forced"

// forcedMagic is the header of the file of forced changes.
const forcedMagic = "penforc1"

// ErrNotInFallback is returned by Force when this node is not in fallback.
var ErrNotInFallback = errors.New("this node does not hold the address without a quorum")

// forcedChanges is the changes that were made on this node without a quorum, see Fallback.Force and
// Fallback.Keep. They are in its view and, unless a write has failed, on its disk, and are proposed, in
// order, when there is a leader.
//
// Each has a request id, so it is applied only once even if it is proposed again after a restart or
// to another leader, as long as the state remembers the id.
type forcedChanges struct {
	disk *durable.Disk
	path string
	log  *slog.Logger

	changing sync.Mutex // held while the list of forced changes or its file is changed; guards outdated
	outdated bool       // the last write failed, so the file may differ from the list of forced changes

	writing atomic.Bool // the file of forced changes is being written; the caller may have timed out
	list    atomic.Pointer[forcedList]
	changed wait.Broadcast
}

// forcedList is a list of commands to apply on top of a view. It is immutable, except for its cache.
type forcedList struct {
	commands []state.Command
	cached   atomic.Pointer[overlay]
}

// overlay caches the result of applying a forcedList to a base view.
type overlay struct{ base, view *state.View }

// openForced reads the pending forced changes from their file in the data directory.
func openForced(d *storage.Dir, log *slog.Logger) (*forcedChanges, error) {
	f := &forcedChanges{disk: d.Disk, path: filepath.Join(d.Path, forcedName), log: log}
	f.list.Store(&forcedList{})
	b, err := d.Disk.Read(forcedName)
	if errors.Is(err, fs.ErrNotExist) {
		return f, nil
	}
	var all []state.Command
	if err == nil {
		all, err = decodeForced(b)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: the changes that were forced on this node cannot be read: %w; removing the file discards only those changes", f.path, err)
	}
	f.list.Store(&forcedList{commands: all})
	if len(all) > 0 {
		log.Warn("changes that were forced on this node wait for the quorum", "changes", len(all))
	}
	return f, nil
}

// encodeForced returns the file's contents: the magic, the length-prefixed commands, and a checksum
// of all that.
func encodeForced(all []state.Command) ([]byte, error) {
	if len(all) > MaxForced {
		return nil, fmt.Errorf("%d changes were forced already and wait for the quorum, more are not kept", MaxForced)
	}
	b := []byte(forcedMagic)
	for _, c := range all {
		at := len(b)
		var err error
		if b, err = c.Append(append(b, 0, 0, 0, 0)); err != nil {
			return nil, err
		}
		binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, durable.Castagnoli))
	if len(b) > MaxForcedBytes {
		return nil, fmt.Errorf("the changes that were forced would be %d bytes, more than %d are not kept before there is a quorum", len(b), MaxForcedBytes)
	}
	return b, nil
}

// decodeForced parses the output of encodeForced, and rejects anything else.
func decodeForced(b []byte) ([]state.Command, error) {
	n := len(b) - 4
	switch {
	case len(b) > MaxForcedBytes:
		return nil, fmt.Errorf("%d bytes exceed the limit of %d", len(b), MaxForcedBytes)
	case n < len(forcedMagic) || string(b[:len(forcedMagic)]) != forcedMagic:
		return nil, errors.New("unknown file format")
	case crc32.Checksum(b[:n], durable.Castagnoli) != binary.BigEndian.Uint32(b[n:]):
		return nil, errors.New("its checksum is wrong")
	}
	var all []state.Command
	for b = b[len(forcedMagic):n]; len(b) > 0; {
		if len(b) < 4 || uint64(len(b)-4) < uint64(binary.BigEndian.Uint32(b)) {
			return nil, errors.New("it is truncated in the middle of a change")
		}
		size := int(binary.BigEndian.Uint32(b))
		c, err := state.Decode(b[4 : 4+size])
		if err != nil {
			return nil, fmt.Errorf("change %d: %w", len(all)+1, err)
		}
		if !hasRequestID(c) {
			return nil, fmt.Errorf("change %d has no id", len(all)+1)
		}
		if all = append(all, c); len(all) > MaxForced {
			return nil, fmt.Errorf("there are more than %d changes in it", MaxForced)
		}
		b = b[4+size:]
	}
	return all, nil
}

// commands returns the pending changes. The caller must not modify the slice.
func (f *forcedChanges) commands() []state.Command { return f.list.Load().commands }

// add appends a change. base is the view without the pending changes. An operator's change takes effect
// only once it is on the disk. An observation (see IsObservation) or an undrain takes effect even if
// the write fails, since clients depend on it.
func (f *forcedChanges) add(base *state.View, addressesAt state.Time, c state.Command) error {
	f.changing.Lock()
	defer f.changing.Unlock()
	if IsObservation(c) {
		return f.replace(withObservation(base, addressesAt, f.commands(), c), false)
	}
	return f.replace(append(slices.Clip(f.commands()), c), !isUndrain(c))
}

// isUndrain reports whether c does nothing but undrain a node.
func isUndrain(c state.Command) (found bool) {
	for _, o := range c.Ops {
		switch o := o.(type) {
		case state.Request, state.Timestamp:
		case state.SetNode:
			found = !o.Drained
		default:
			return false
		}
	}
	return found
}

// drop removes a change once it is committed or rejected. It may have been merged into a later one
// meanwhile, see withObservation.
func (f *forcedChanges) drop(c state.Command) {
	f.changing.Lock()
	defer f.changing.Unlock()
	id := c.Ops[0].(state.Request)
	rest := slices.DeleteFunc(slices.Clone(f.commands()), func(o state.Command) bool {
		return o.Ops[0].(state.Request) == id
	})
	_ = f.replace(rest, false) // a shorter list cannot exceed MaxForced or MaxForcedBytes
}

// replace sets the list of pending changes to all, and writes the file. If the write fails and
// needsDisk is set, it keeps the old list and returns the error. The caller holds the mutex f.changing.
func (f *forcedChanges) replace(all []state.Command, needsDisk bool) error {
	b, err := encodeForced(all)
	if err != nil {
		return err
	}
	defer f.changed.Send()
	if err := f.write(b); err != nil && needsDisk {
		return err
	}
	f.list.Store(&forcedList{commands: all})
	return nil
}

// rewrite brings the file up to date after a failed write, and reports whether the file is now
// current.
func (f *forcedChanges) rewrite() bool {
	f.changing.Lock()
	defer f.changing.Unlock()
	if !f.outdated {
		return true
	}
	b, err := encodeForced(f.commands())
	return err == nil && f.write(b) == nil
}

var errDiskStalled = errors.New("the disk of data_dir does not take writes")

// write replaces the file, and gives up waiting for a stalled disk. The caller holds the mutex
// f.changing.
func (f *forcedChanges) write(b []byte) error {
	err := errDiskStalled
	if !f.writing.Swap(true) {
		done := make(chan error, 1)
		go func() {
			err := f.disk.Create(f.path, func(w io.Writer) error {
				_, err := w.Write(b)
				return err
			})
			f.writing.Store(false)
			done <- err
		}()
		select {
		case err = <-done:
		case <-time.After(2 * syncTimeout): // two syncs: the file and its directory
		}
	}
	if err != nil && !f.outdated {
		f.log.Warn("forced changes not saved; trying again", "err", err)
	}
	f.outdated = err != nil
	return err
}

// applyTo returns base with the pending changes applied. A change that does not apply is skipped;
// that is logged when it is proposed. Until the settings are known, base is returned unchanged.
func (f *forcedChanges) applyTo(base *state.View, addressesAt state.Time) *state.View {
	return f.list.Load().applyTo(base, func(v *state.View, all []state.Command) *state.View {
		return previewForced(v, addressesAt, all)
	})
}

func (l *forcedList) applyTo(base *state.View, preview func(*state.View, []state.Command) *state.View) *state.View {
	if len(l.commands) == 0 || len(base.Seed) == 0 {
		return base
	}
	if o := l.cached.Load(); o != nil && o.base == base {
		return o.view
	}
	view := preview(base, l.commands)
	l.cached.Store(&overlay{base, view})
	return view
}

// previewAll returns view with the commands applied in order. Commands that do not apply are skipped.
func previewAll(view *state.View, commands []state.Command) *state.View {
	for _, c := range commands {
		if next, err := view.Preview(c); err == nil {
			view = next
		}
	}
	return view
}

// Force applies the command to this node's view and persists it locally. It returns
// ErrNotInFallback unless this node holds the address without a quorum. The command is proposed
// when the quorum is back; if the state rejects it then, it is logged and dropped. At most MaxForced
// changes can be pending.
func (f *Fallback) Force(c state.Command) error {
	k := f.core.Load()
	if k == nil || !k.elector.InFallback() {
		return ErrNotInFallback
	}
	return f.Keep(c)
}

// Keep is Force without the check that this node is in fallback. The caller decides whether the change
// may take effect without a quorum.
func (f *Fallback) Keep(c state.Command) error {
	c = withRequestID(c)
	if _, err := f.replica.view().Preview(c); err != nil {
		return err
	}
	if err := f.replica.forced.add(f.replica.unforced(), f.replica.addressesAt(), c); err != nil {
		return fmt.Errorf("force: %w", err)
	}
	if !IsObservation(c) {
		f.log.Warn("a change was forced without a quorum", "by", c.By, "change", f.commandText(c), "waiting", f.Forced())
	}
	f.viewChanged()
	return nil
}

// Forced is how many changes were forced here and are not committed yet.
func (f *Fallback) Forced() int { return len(f.replica.forced.commands()) }

// ForcedByOperator is how many of the pending forced changes an operator has made. It leaves out those
// that the node has forced by itself, see IsObservation.
func (f *Fallback) ForcedByOperator() int {
	return len(slices.DeleteFunc(slices.Clone(f.replica.forced.commands()), IsObservation))
}

// viewChanged tells the watchers that the view has changed, although the replicated state has not.
func (f *Fallback) viewChanged() {
	f.replica.fsm.machine.WakeWatchers()
	f.core.changed.Send()
}

// forcedRetry is how soon a proposal or a write that failed is made again.
const forcedRetry = 250 * time.Millisecond

// proposeForced proposes what was forced, in order, whenever there is a leader.
func (f *Fallback) proposeForced(ctx context.Context) {
	for {
		changed := f.core.changed.Next()
		added := f.replica.forced.changed.Next()
		var pause <-chan time.Time
		if !f.replica.forced.rewrite() {
			pause = time.After(forcedRetry)
		}
		if len(f.replica.forced.commands()) > 0 {
			if leader, _ := f.core.leader(); leader != "" && f.proposeFirstForced(ctx) {
				continue
			}
			pause = time.After(forcedRetry)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-added:
		case <-pause:
		}
	}
}

// proposeFirstForced proposes the oldest forced change, and reports whether it is no longer
// pending.
func (f *Fallback) proposeFirstForced(ctx context.Context) bool {
	c := f.replica.forced.commands()[0]
	res, err := f.commitForced(ctx, c)
	if err == nil && res.Err != nil {
		err = f.commitSalvage(ctx, c)
	}
	if err != nil {
		return false // a retry is safe: the state recognises the request id
	}
	f.replica.forced.drop(c)
	if res.Err != nil {
		f.log.Warn("a forced change is dropped: it does not apply any more", "by", c.By, "change", f.commandText(c), "err", f.errorText(c, res.Err))
	} else {
		f.log.Info("forced change committed", "by", c.By, "change", f.commandText(c))
	}
	f.viewChanged()
	return true
}

// commitSalvage proposes the operations that Config.Salvage wants to keep from a forced change that
// the state has rejected. If the state rejects those too, that is logged and is no error.
func (f *Fallback) commitSalvage(ctx context.Context, rejected state.Command) error {
	if f.salvage == nil {
		return nil
	}
	ops, lost := f.salvage(f.replica.fsm.machine.View(), rejected)
	if lost == nil && len(ops) > 0 {
		res, err := f.propose(ctx, state.Command{Time: rejected.Time, By: rejected.By, Ops: ops})
		if err != nil {
			return err
		}
		lost = res.Err
	}
	if lost != nil {
		f.log.Warn("nothing of a dropped change could be kept", "by", rejected.By, "err", lost)
	}
	return nil
}

// maxRefreshes is how often commitForced proposes a compare-and-swap again with a new expected value.
// The state ignores such an attempt only if the value has changed once more in between.
const maxRefreshes = 8

// commitForced proposes c. If c is a compare-and-swap that the state has ignored because the expected
// value was outdated, it may propose c again with the current value, see refresh. The first proposal
// also brings this node's state up to date.
func (f *Fallback) commitForced(ctx context.Context, c state.Command) (state.Result, error) {
	res, err := f.propose(ctx, c)
	for range maxRefreshes {
		again, differs := refresh(f.replica.fsm.machine.View(), f.replica.addressesAt(), c)
		if err != nil || res.Err != nil || !differs {
			break
		}
		res, err = f.propose(ctx, again)
	}
	return res, err
}

// commandText describes a command for a log message, leaving out its bookkeeping operations.
func (f *Fallback) commandText(c state.Command) string {
	text := ""
	for _, o := range c.Ops {
		switch o.(type) {
		case state.Request, state.Timestamp, state.IfSeed, state.SetSeed:
			continue
		}
		if text != "" {
			text += "; "
		}
		text += f.publicText(o)
	}
	return text
}

// errorText describes the rejection of c for a log message. err quotes the operation that has failed.
func (f *Fallback) errorText(c state.Command, err error) string {
	text := err.Error()
	for _, o := range c.Ops {
		text = strings.Replace(text, o.String(), f.publicText(o), 1)
	}
	return text
}

func (f *Fallback) publicText(o state.Op) string {
	if f.opText == nil {
		return o.String()
	}
	return f.opText(o)
}
