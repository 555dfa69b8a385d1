// Package apikeys checks the credentials of HTTP's Bearer scheme (RFC 6750) against a file of names and
// keys. No error quotes the file's contents.
package apikeys

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"pen/internal/base/plaintext"
)

// Bounds of a line, in bytes. A key is checked without delay, so a short one could be guessed.
const (
	minKey  = 16
	maxKey  = 1024
	maxName = 255
)

// File is the keys of one file. It is immutable.
type File struct{ names map[digest]string }

// A digest stands for a key. Its salt is secret, so the time that a look-up takes tells a client nothing
// about how much of its guess is right.
type digest [sha256.Size]byte

var salt = sync.OnceValue(rand.Text)

func digestOf(key []byte) digest {
	var room [128]byte
	salted := append(room[:0], salt()...)
	return sha256.Sum256(append(salted, key...))
}

// Parse reads lines of NAME KEY. A name may have several keys. A line with ! or * before either word is
// locked, as in a password file, and admits nobody. A file without any key is valid.
func Parse(contents []byte) (*File, error) {
	f := &File{names: map[digest]string{}}
	for number, line := range plaintext.Entries(contents) {
		if err := f.add(wordsOf(line)); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
	return f, nil
}

// wordsOf returns the words of a line before its comment.
func wordsOf(line string) []string {
	words := strings.Fields(line)
	if i := slices.IndexFunc(words, func(word string) bool { return word[0] == '#' }); i >= 0 {
		return words[:i]
	}
	return words
}

// SplitLine returns the parts of a line without its locks, and does not check them. A part that the line
// lacks is empty.
func SplitLine(line string) (name, key string, locked bool) {
	for _, word := range wordsOf(line) {
		locked = locked || isLocked(word)
		word = strings.TrimLeft(word, "!*")
		if name == "" {
			name = word
		} else if key == "" {
			key = word
		}
	}
	return name, key, locked
}

func (f *File) add(words []string) error {
	if slices.ContainsFunc(words, isLocked) {
		return nil
	}
	if len(words) != 2 || len(words[0]) > maxName || strings.ContainsFunc(words[0], unicode.IsControl) {
		return errors.New("expected a name and a key, with a blank between them")
	}
	name, key := words[0], words[1]
	sum := digestOf([]byte(key))
	switch {
	case len(key) < minKey, len(key) > maxKey, strings.ContainsFunc(key, func(r rune) bool { return r < '!' || r > '~' }):
		return fmt.Errorf("a key has %d to %d characters of ASCII, and follows its name: make one with openssl rand -hex 24", minKey, maxKey)
	case f.names[sum] != "":
		return errors.New("an earlier line has the same key: remove one")
	}
	f.names[sum] = name
	return nil
}

func isLocked(word string) bool { return word[0] == '!' || word[0] == '*' }

// Len returns the number of keys.
func (f *File) Len() int { return len(f.names) }

// Check judges the value of an Authorization header. It returns the name of its key, or else "".
// isOffered says that the header has a key, be it right or wrong.
func (f *File) Check(authorization []byte) (name string, isOffered bool) {
	scheme, key, _ := bytes.Cut(authorization, []byte(" "))
	key = bytes.TrimLeft(key, " ")
	if len(key) == 0 || !bytes.EqualFold(scheme, []byte("Bearer")) {
		return "", false
	}
	return f.names[digestOf(key)], true
}

// Since returns the sorted names that old lacks, and the other names whose keys differ in old.
func (f *File) Since(old *File) (added, changed []string) {
	had := old.keysByName()
	for name, keys := range f.keysByName() {
		switch before, isKnown := had[name]; {
		case !isKnown:
			added = append(added, name)
		case !slices.Equal(before, keys):
			changed = append(changed, name)
		}
	}
	slices.Sort(added)
	slices.Sort(changed)
	return added, changed
}

func (f *File) keysByName() map[string][]digest {
	all := map[string][]digest{}
	for key, name := range f.names {
		all[name] = append(all[name], key)
	}
	for _, keys := range all {
		slices.SortFunc(keys, func(a, b digest) int { return bytes.Compare(a[:], b[:]) })
	}
	return all
}
