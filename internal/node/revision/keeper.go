// Package revision makes, encrypts and decrypts the revisions of the configuration that a cluster
// keeps. It takes their contents from no file of this machine, and leaves the merge of their settings
// to package reload.
package revision

import (
	"bytes"
	"compress/gzip"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/textfmt"
	"pen/state"
)

// Keys encrypt a small secret under the cluster keys.
type Keys interface {
	Seal(plain []byte) []byte
	// Unseal returns nil if no key fits. current says that Seal would use the same keys.
	Unseal(sealed []byte) (plain []byte, current bool)
}

// A Keeper encrypts and decrypts revisions. It is safe for concurrent use.
type Keeper struct {
	Keys Keys

	history atomic.Pointer[[]Summary] // the last result of History

	mu     sync.Mutex // guards opened
	opened []opened   // the most recently used first
}

type opened struct {
	id    string
	key   []byte // the encrypted key that was last found readable
	files *state.Files
}

const (
	// maxOpened is how many decrypted revisions are cached: enough for the current revision and the
	// revisions that are being checked. The proxy loads its files again when their pointer changes.
	maxOpened = 4
	// maxJSON bounds the decompressed contents.
	maxJSON = 8 << 20
)

// Seal encrypts files, and returns the operation that adds them as the next revision of v.
func (k *Keeper) Seal(v *state.View, files *state.Files, by string) (state.AddRevision, error) {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	aead, err := newCipher(key)
	if err != nil {
		return state.AddRevision{}, err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	if err := errors.Join(json.NewEncoder(w).Encode(withoutCopiedLists(files)), w.Close()); err != nil {
		return state.AddRevision{}, err
	}
	r := state.Revision{
		ID:       rand.Text(),
		Number:   v.Revision().Number + 1,
		Time:     state.At(time.Now()),
		By:       textfmt.Truncate(textfmt.Printable(by), state.MaxText),
		Key:      k.Keys.Seal(key),
		Contents: aead.Seal(nil, nil, packed.Bytes(), nil),
	}
	_, err = k.open(append(v.Revisions(), r)) // what exceeds a bound must not be committed
	return state.AddRevision{Revision: r}, err
}

func newCipher(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// Open returns the files of the current revision of v, which the caller must not modify; nil if there is
// none.
func (k *Keeper) Open(v *state.View) (*state.Files, error) { return k.open(v.Revisions()) }

// open returns the files of the last of these revisions.
func (k *Keeper) open(history []state.Revision) (*state.Files, error) {
	if len(history) == 0 {
		return nil, nil
	}
	r := history[len(history)-1]
	k.mu.Lock()
	defer k.mu.Unlock()
	found := opened{id: r.ID}
	if i := slices.IndexFunc(k.opened, func(o opened) bool { return o.id == r.ID }); i >= 0 {
		found = k.opened[i]
		// A backup's copy of the revision may be readable where the state's is not.
		if !bytes.Equal(found.key, r.Key) && !k.canUnseal(r) {
			return nil, unreadable(r, errOtherKey)
		}
		k.opened = slices.Delete(k.opened, i, i+1)
	} else if err := k.decrypt(r, &found.files); err != nil {
		return nil, unreadable(r, err)
	}
	found.key = r.Key
	k.complete(history, found.files)
	k.opened = slices.Insert(k.opened[:min(len(k.opened), maxOpened-1)], 0, found)
	return found.files, nil
}

func unreadable(r state.Revision, err error) error {
	return fmt.Errorf("revision %d cannot be read: %w", r.Number, err)
}

func (k *Keeper) canUnseal(r state.Revision) bool {
	key, _ := k.Keys.Unseal(r.Key)
	return key != nil
}

var errOtherKey = errors.New("it is encrypted with another cluster key: restart pen with that as the second line of cluster_key, or run penctl apply")

func (k *Keeper) decrypt(r state.Revision, into **state.Files) error {
	key, _ := k.Keys.Unseal(r.Key)
	aead, err := newCipher(key)
	if err != nil {
		return errOtherKey
	}
	packed, err := aead.Open(nil, nil, r.Contents, nil)
	if err != nil {
		return err
	}
	text, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return err
	}
	*into = &state.Files{}
	if err := json.NewDecoder(io.LimitReader(text, maxJSON)).Decode(*into); err != nil {
		return err
	}
	restoreCopiedLists(*into)
	return nil
}

// WithFiles returns v with the files of its revision. If they cannot be read, they are missing.
func (k *Keeper) WithFiles(v *state.View) *state.View {
	if files, _ := k.Open(v); files != v.Files() {
		return v.WithFiles(files)
	}
	return v
}

// Reseal returns the operations that encrypt the revisions of v for exactly this node's cluster keys.
func (k *Keeper) Reseal(v *state.View) (ops []state.Op) {
	for _, r := range v.Revisions() {
		if key, current := k.Keys.Unseal(r.Key); key != nil && !current {
			ops = append(ops, state.SetRevisionKey{ID: r.ID, Key: k.Keys.Seal(key)})
		}
	}
	return ops
}

// KeysOf returns the operations that give the revisions the keys that they have in a backup, from the
// newest back to the first key that this node cannot decrypt. So it returns none if the key of the
// backup's current revision cannot be decrypted.
func (k *Keeper) KeysOf(backup *state.View) (ops []state.Op) {
	for _, r := range slices.Backward(backup.Revisions()) {
		key, _ := k.Keys.Unseal(r.Key)
		if key == nil {
			break
		}
		ops = append(ops, state.SetRevisionKey{ID: r.ID, Key: r.Key})
	}
	return ops
}

// ErrNone says what to do while there is no revision.
var ErrNone = errors.New("there is no revision: with stored_config in the nodes' files, penctl apply FILE makes the first")

// Numbered returns the files of the revision with that number.
func (k *Keeper) Numbered(v *state.View, number int) (*state.Files, error) {
	all := v.Revisions()
	if len(all) == 0 {
		return nil, ErrNone
	}
	i := slices.IndexFunc(all, func(r state.Revision) bool { return r.Number == number })
	if i < 0 && number > all[0].Number && number < v.Revision().Number {
		return nil, fmt.Errorf("there is no revision %d any more: it changed no text; penctl revisions lists those that are kept", number)
	}
	if i < 0 {
		return nil, fmt.Errorf("there is no revision %d: the oldest is %d, and the current one %d", number, all[0].Number, v.Revision().Number)
	}
	return k.open(all[:i+1])
}
