package commands

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"

	"pen/state"
)

// stateDigest is a checksum of the replicated state: nodes that have applied the same changes have
// the same digest. It is not atomic: changes may arrive while it is computed.
type stateDigest struct {
	Changes  uint64 // commands applied
	Settings [8]byte
	Clients  int
	Table    uint64
}

func (d stateDigest) String() string {
	return fmt.Sprintf("changes %d settings %x clients %d table %016x", d.Changes, d.Settings, d.Clients, d.Table)
}

// digestOf reads all affinity tables, which takes a second for millions of clients.
func digestOf(v *state.View) (stateDigest, error) {
	d := stateDigest{Changes: v.Index}
	settings, err := state.Command{Ops: state.Ops(v)}.Append(nil)
	if err != nil {
		return d, fmt.Errorf("digest of the settings: %w", err)
	}
	copy(d.Settings[:], sum(settings))
	h := sha256.New()
	for _, s := range v.Services {
		for e := range s.Clients().All() {
			d.Clients++
			d.Table += clientSum(h, s.Name, e)
		}
	}
	return d, nil
}

func sum(b []byte) []byte {
	all := sha256.Sum256(b)
	return all[:]
}

// clientSum hashes one entry. The hashes are added, so that the order of entries does not matter:
// it differs in a restored state.
func clientSum(h hash.Hash, service string, e state.Entry) uint64 {
	h.Reset()
	fmt.Fprintf(h, "%s %s %d %d", service, e.Client, e.Server, e.Used)
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// digest answers `cluster digest`.
func (h *Handler) digest(_ context.Context, r request) error {
	d, err := digestOf(h.State.View())
	if err != nil {
		return replyError(r.w, err)
	}
	_, err = fmt.Fprintln(r.w, d)
	return err
}
