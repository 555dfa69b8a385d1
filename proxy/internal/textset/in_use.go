package textset

import (
	"crypto/sha256"
	"maps"
	"sync"
	"weak"
)

// inUse lets the revisions that have one file, and the checks of each change, share its Set. Otherwise every
// change would build each Set several times beside the old one.
var inUse = setsByFile{sets: map[[sha256.Size]byte]weak.Pointer[Set]{}}

// setsByFile finds a Set by the digest of its file, for as long as something else refers to it.
type setsByFile struct {
	mu   sync.Mutex
	sets map[[sha256.Size]byte]weak.Pointer[Set] // guarded by mu
}

func (all *setsByFile) get(file [sha256.Size]byte) *Set {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.sets[file].Value()
}

func (all *setsByFile) put(file [sha256.Size]byte, s *Set) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.sets, func(_ [sha256.Size]byte, s weak.Pointer[Set]) bool { return s.Value() == nil })
	all.sets[file] = weak.Make(s)
}
