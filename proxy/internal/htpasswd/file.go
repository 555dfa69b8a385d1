// Package htpasswd checks the credentials of HTTP's Basic scheme (RFC 7617) against a file that the
// program htpasswd has written. A correct password is remembered, so later requests with it do not wait
// for the hash. No error quotes the file's contents.
package htpasswd

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"unicode"

	hashes "github.com/tg123/go-htpasswd"

	"pen/internal/base/plaintext"
)

// maxField is htpasswd's own limit for a name and for a password. The cost of some hashes grows with the
// square of the password's length.
const maxField = 255

// File is the users of one file. It is safe for concurrent use.
type File struct {
	users  map[string]*user
	locked map[string]bool // the names whose lines admit nobody
	// decoy is the user against whose hash the password of an unknown name is checked, so that timing
	// does not reveal which users exist. It is nil if there are no users.
	decoy *user
}

type user struct {
	name, hash string
	remembered atomic.Pointer[digest] // the digest of the password that was last correct
}

// Parse reads lines of NAME:HASH. A file without any is valid, and admits nobody. A HASH that begins
// with ! or * locks its user, as in /etc/shadow: the name then counts as unknown.
func Parse(text []byte) (*File, error) {
	f := &File{users: map[string]*user{}, locked: map[string]bool{}}
	for number, line := range plaintext.Entries(text) {
		if err := f.add(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", number, err)
		}
	}
	return f, nil
}

// usableHash matches complete password hashes that take at most about a second to compute. The limit
// matters because any client can make pen compute them.
var usableHash = sync.OnceValue(func() *regexp.Regexp {
	const char, rounds = `[./0-9A-Za-z]`, `(rounds=([1-9]\d{3,5}|1000000)\$)?`
	return regexp.MustCompile(`^\$(` + strings.Join([]string{
		`apr1\$` + char + `{1,8}\$` + char + `{22}`,
		`2[aby]\$(0[4-9]|1[0-4])\$` + char + `{53}`,
		`5\$` + rounds + char + `{1,16}\$` + char + `{43}`,
		`6\$` + rounds + char + `{1,16}\$` + char + `{86}`,
	}, "|") + `)$`)
})

// SplitLine returns the parts of a line, without checking them. The hash of a locked user is what follows
// the lock, and may be empty.
func SplitLine(line string) (name, hash string, locked bool) {
	name, rest, _ := strings.Cut(line, ":")
	field, _, _ := strings.Cut(rest, ":") // a comment may follow
	hash = strings.TrimLeft(field, "!*")
	return name, hash, hash != field
}

func (f *File) add(line string) error {
	name, hash, locked := SplitLine(line)
	switch {
	case !strings.Contains(line, ":") || name == "" || len(name) > maxField || strings.ContainsFunc(name, unicode.IsControl):
		return errors.New("expected NAME:HASH, as htpasswd writes it")
	case f.users[name] != nil, f.locked[name]:
		return errors.New("an earlier line has the same user: remove one")
	case locked:
		f.locked[name] = true
		return nil
	case !usableHash().MatchString(hash):
		return errors.New("the hash is damaged, too weak or too slow: set the password again with htpasswd -B, and a cost of at most 14")
	}
	f.decoy = &user{name: name, hash: hash}
	f.users[name] = f.decoy
	return nil
}

func (u *user) accepts(password []byte) bool {
	for _, parse := range []hashes.PasswdParser{hashes.AcceptBcrypt, hashes.AcceptMd5, hashes.AcceptCryptSha} {
		if hash, err := parse(u.hash); err == nil && hash != nil {
			return hash.MatchesPassword(string(password))
		}
	}
	return false
}

// Len returns the number of users.
func (f *File) Len() int { return len(f.users) }

// Since returns the sorted names of the users that old lacks, and of the users whose hash differs in
// old.
func (f *File) Since(old *File) (added, changed []string) {
	for name, u := range f.users {
		if was := old.users[name]; was == nil {
			added = append(added, name)
		} else if was.hash != u.hash {
			changed = append(changed, name)
		}
	}
	slices.Sort(added)
	slices.Sort(changed)
	return added, changed
}

// Inherit copies the remembered passwords from old, for the users whose hashes are unchanged. Either
// file may be nil.
func (f *File) Inherit(old *File) {
	if f == nil || old == nil || f == old {
		return
	}
	for name, u := range f.users {
		if was := old.users[name]; was != nil && was.hash == u.hash {
			u.remembered.CompareAndSwap(nil, was.remembered.Load())
		}
	}
}

// Recall judges the value of an Authorization header without the slow hash. It returns the user if
// the password is remembered. Otherwise worthHashing says whether a Queue has to check the header.
func (f *File) Recall(authorization []byte) (user string, worthHashing bool) {
	var room [128]byte
	name, password, ok := credentials(room[:0], authorization)
	if !ok {
		return "", false
	}
	sum := digestOf(password)
	if u := f.users[string(name)]; u != nil {
		if known := u.remembered.Load(); known != nil && subtle.ConstantTimeCompare(known[:], sum[:]) == 1 {
			return u.name, false
		}
	}
	return "", f.decoy != nil
}

// Contradicts reports whether the password in an Authorization header differs from the remembered
// password of its user. That lets the caller record a wrong guess before the hash is computed: a
// remembered password is accepted at once, so the sender can tell from the delay that its guess is
// wrong, and may disconnect early.
func (f *File) Contradicts(authorization []byte) bool {
	name, password, _ := credentials(nil, authorization)
	u := f.users[string(name)]
	if u == nil {
		return false
	}
	known, sum := u.remembered.Load(), digestOf(password)
	return known != nil && subtle.ConstantTimeCompare(known[:], sum[:]) != 1
}

// verify hashes the password in an Authorization header, and returns the user if it is correct, or else
// "". Recall must have found the header worth hashing. A check that is cancelled proves and remembers
// nothing: its sender could otherwise learn the verdict from the next request, without a line in the log.
func (f *File) verify(ctx context.Context, authorization []byte) string {
	name, password, _ := credentials(nil, authorization)
	switch u := f.users[string(name)]; {
	case u == nil:
		f.decoy.accepts(password)
	case u.accepts(password) && ctx.Err() == nil:
		u.remembered.Store(new(digestOf(password)))
		return u.name
	}
	return ""
}

func credentials(room, authorization []byte) (name, password []byte, ok bool) {
	scheme, encoded, _ := bytes.Cut(authorization, []byte(" "))
	decoded, err := base64.StdEncoding.AppendDecode(room, bytes.TrimLeft(encoded, " "))
	name, password, ok = bytes.Cut(decoded, []byte(":"))
	return name, password, ok && err == nil && len(password) <= maxField && bytes.EqualFold(scheme, []byte("Basic"))
}

// A digest is a fast, salted hash of a password. It is remembered in place of the password.
type digest [sha256.Size]byte

var digestSalt = sync.OnceValue(rand.Text)

func digestOf(password []byte) digest {
	var room [128]byte
	return sha256.Sum256(append(append(room[:0], digestSalt()...), password...))
}
