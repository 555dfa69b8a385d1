// Package acme finds the answers to http-01 challenges (RFC 8555, 8.3) where a program such as certbot
// has left them. Whatever is asked for, it reads nothing but small plain files of one directory.
package acme

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Path is where challenges are asked for, and where they lie below a web root.
const Path = "/.well-known/acme-challenge/"

const (
	maxToken  = 128
	maxAnswer = 1 << 10 // ten times what it takes
)

// IsToken reports whether a name can be that of a challenge.
func IsToken(name string) bool {
	const base64url = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
	return name != "" && len(name) <= maxToken && strings.Trim(name, base64url) == ""
}

// Read returns the answer to a challenge. The error is fs.ErrNotExist if there is no such one.
func Read(webRoot, token string) ([]byte, error) {
	if !IsToken(token) {
		return nil, fs.ErrNotExist
	}
	root, err := os.OpenRoot(webRoot) // no link on the way leads out of it
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("no such directory; with chroot it is looked for inside the jail")
	}
	if err != nil {
		return nil, err
	}
	defer root.Close()
	name := filepath.Join(".", Path, token)
	seen, err := root.Lstat(name)
	if err != nil {
		return nil, err
	}
	if !seen.Mode().IsRegular() || seen.Size() > maxAnswer {
		return nil, fmt.Errorf("%s is no plain file of %d bytes at most", name, maxAnswer)
	}
	f, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if opened, err := f.Stat(); err != nil || !os.SameFile(seen, opened) {
		return nil, errors.New(name + " was replaced while it was read")
	}
	return io.ReadAll(io.LimitReader(f, maxAnswer))
}
