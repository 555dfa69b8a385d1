package transport

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"strings"

	"pen/internal/base/plaintext"
)

// Key is the cluster's shared secret. Anyone who has it can join. Nothing is encrypted or signed with
// it directly: a separate secret is derived from it for each purpose.
//
// A Key does not show its value when it is printed or logged.
type Key [32]byte

// keyFileMax is the size limit of a key file, more than any valid one needs.
const keyFileMax = 4096

// GenerateKey makes a new key.
func GenerateKey() Key {
	var k Key
	_, _ = rand.Read(k[:]) // never returns an error
	return k
}

// ReadKey reads a key from a file: 64 hexadecimal digits or 44 characters of base64, surrounded only by
// white space. During a key rotation the previous key may follow; otherwise old is zero. Except on
// Windows, it rejects a file that its group may write, or that other users may access.
func ReadKey(path string) (key, old Key, err error) {
	b, err := readKeyFile(path)
	if err == nil {
		key, old, err = parseKeys(b)
		if err != nil {
			err = fmt.Errorf("%s: %w", path, err)
		}
	}
	if err != nil {
		return Key{}, Key{}, fmt.Errorf("cluster key: %w", err)
	}
	return key, old, nil
}

// parseKeys reads one key or two.
func parseKeys(b []byte) (key, old Key, err error) {
	words := bytes.Fields(b)
	if len(words) != 2 || len(b) > keyFileMax {
		key, err = ParseKey(b)
		return key, old, err
	}
	if key, err = ParseKey(words[0]); err == nil {
		old, err = ParseKey(words[1])
	}
	if err == nil && key == old {
		err = errors.New("the same key twice")
	}
	return key, old, err
}

func readKeyFile(path string) ([]byte, error) {
	// Stat before opening, too: opening a FIFO would block until it has a writer.
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s: not a regular file", path)
	}
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("%w: the user that pen runs as has to read it: %s", err, keyPermissionHint(path))
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err = f.Stat(); err != nil {
		return nil, err
	}
	if mode := info.Mode().Perm(); mode&0o027 != 0 && runtime.GOOS != "windows" { // mode bits mean nothing on Windows
		return nil, fmt.Errorf("%s: mode %04o gives other users access: %s", path, mode, keyPermissionHint(path))
	}
	return io.ReadAll(io.LimitReader(f, keyFileMax+1))
}

// keyPermissionHint returns the shell command that gives a key file the right permissions.
func keyPermissionHint(path string) string {
	return fmt.Sprintf("chown root:%s %s && chmod 0640 %[2]s", readerGroup(), path)
}

// serviceGroup is the group of the user that the systemd unit runs pen as.
const serviceGroup = "pen"

// ProtectKey restricts a key file to its owner and, if root creates it, to serviceGroup.
func ProtectKey(f *os.File) error {
	if err := f.Chmod(0o600); err != nil || os.Geteuid() != 0 {
		return err
	}
	g, err := user.LookupGroup(serviceGroup)
	if err != nil {
		return nil // without serviceGroup, the key file stays readable by its owner alone
	}
	gid, err := strconv.Atoi(g.Gid)
	if err != nil {
		return fmt.Errorf("group %s: %w", serviceGroup, err)
	}
	return errors.Join(f.Chown(-1, gid), f.Chmod(0o640))
}

// readerGroup returns the group that must be able to read the key: for root serviceGroup if
// it exists, otherwise this process's group. It returns a name if there is one, else the gid.
func readerGroup() string {
	if _, err := user.LookupGroup(serviceGroup); err == nil && os.Geteuid() == 0 {
		return serviceGroup
	}
	id := strconv.Itoa(os.Getgid())
	if g, err := user.LookupGroupId(id); err == nil {
		return g.Name
	}
	return id
}

// ParseKey reads a key from the content of a key file. The error never shows
// what was there.
func ParseKey(b []byte) (Key, error) {
	text := strings.TrimSpace(plaintext.Of(b))
	var raw []byte
	var err error
	switch {
	case len(text) == 0:
		return Key{}, errors.New("no key in it")
	case len(b) > keyFileMax:
		return Key{}, errors.New("too long for a key")
	case len(text) == hex.EncodedLen(len(Key{})):
		raw, err = hex.DecodeString(text)
	case len(text) == base64.StdEncoding.EncodedLen(len(Key{})):
		raw, err = base64.StdEncoding.Strict().DecodeString(text)
	default:
		return Key{}, fmt.Errorf("the key has %d characters, expected 64 hexadecimal digits or 44 in base64", len(text))
	}
	if err != nil || len(raw) != len(Key{}) {
		return Key{}, errors.New("not a key: neither hexadecimal digits nor base64")
	}
	if bytes.Count(raw, raw[:1]) == len(raw) {
		return Key{}, errors.New("insecure key: all its bytes are equal")
	}
	return Key(raw), nil
}

// WriteTo writes the key as a line that ReadKey understands.
func (k Key) WriteTo(w io.Writer) (int64, error) {
	n, err := io.WriteString(w, hex.EncodeToString(k[:])+"\n")
	return int64(n), err
}

// Format prints a placeholder instead of the key.
func (k Key) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, "(cluster key)") }

// MarshalText keeps the key out of structured logs and documents.
func (k Key) MarshalText() ([]byte, error) { return []byte("(cluster key)"), nil }

// Derive makes a secret for one purpose. Two purposes, or two keys, give
// unrelated secrets.
func (k Key) Derive(purpose string, size int) []byte {
	b, err := hkdf.Key(sha256.New, k[:], nil, "pen cluster 1 "+purpose, size)
	if err != nil {
		panic("cluster: derive " + purpose + ": " + err.Error()) // hkdf fails only for a size beyond 8160 bytes
	}
	return b
}

// authority returns the secret from which the certificate authority's private key is made. Each purpose
// has its own derived secret, so a secret that is sent in the clear reveals nothing about the others.
func (k Key) authority() []byte { return k.Derive("certificate authority", 32) }

// gossip is the gossip encryption key. It differs between clusters that share a Key.
func (k Key) gossip(name string) []byte { return k.Derive("gossip "+name, 32) }

const labelPrefix = "pen-"

// label is a public fingerprint of the key. Nodes with different labels have different keys.
func (k Key) label() string { return labelPrefix + hex.EncodeToString(k.Derive("label", 16)) }
