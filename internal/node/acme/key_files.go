package acme

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"

	rfc8555 "github.com/mholt/acmez/v3/acme"

	"pen/internal/base/plaintext"
	"pen/internal/node/acme/txtrecord"
	"pen/proxy"
	"pen/state"
)

const maxKeyFile = 4 << 10 // bytes

// Allowed is what a node's own file names. The settings are not trusted for that, since the control
// port and other nodes can change them.
type Allowed struct {
	Programs []string
	Keys     []state.PasswordUse
}

// loadKey returns the key in the file of an option, if the node's own file or the revision names it
// for the server that s has.
func loadKey[K any](m *Manager, s state.ACME, o state.Option, parse func(string) (K, error)) (none K, _ error) {
	uses := s.KeyUses()
	i := slices.IndexFunc(uses, func(u state.PasswordUse) bool { return u.Option() == o })
	if i < 0 {
		return none, fmt.Errorf("%v is not set", o)
	}
	use, stored := uses[i], m.Stored()
	if !slices.Contains(m.Allowed().Keys, use) && (stored == nil || !slices.Contains(stored.Passwords, use)) {
		return none, fmt.Errorf("%v: the configuration file does not name this key for %s port %d", o, use.Host, use.Port)
	}
	text, err := m.readOrRecall(stored, use)
	if err != nil {
		return none, err
	}
	return parse(text)
}

// PreloadKeys reads the key files that the node's own file names. Call it ahead of chroot and the
// change of user.
func (m *Manager) PreloadKeys() {
	for _, use := range m.Allowed().Keys {
		if use.IsOfACME() {
			_, _ = m.readOrRecall(nil, use) // an order reports the error
		}
	}
}

// keyFile is a file that was read, and had a valid key.
type keyFile struct{ name, text string }

// readOrRecall is readKey, but returns what was read before if the file is no longer of use.
func (m *Manager) readOrRecall(stored *state.Files, use state.PasswordUse) (string, error) {
	text, err := readKey(stored, use)
	m.mu.Lock()
	defer m.mu.Unlock()
	if err == nil {
		m.keyFiles[use.Option()] = keyFile{use.File, text}
	} else if m.keyFiles[use.Option()].name != use.File {
		return "", err
	}
	return m.keyFiles[use.Option()].text, nil
}

// CheckKey returns an error if the file of one of state.ACME.KeyUses has no key. The error quotes
// nothing of it. stored may be nil.
func CheckKey(stored *state.Files, use state.PasswordUse) error {
	_, err := readKey(stored, use)
	return err
}

// readKey returns the text of a file, if it is a key of the right kind.
func readKey(stored *state.Files, use state.PasswordUse) (string, error) {
	contents, err := proxy.ReadFile(stored, use.File, maxKeyFile)
	if err != nil {
		return "", fmt.Errorf("%v: %w", use.Option(), err)
	}
	text := plaintext.Of(contents)
	if use.Protocol == state.UseTSIG {
		_, err = txtrecord.ParseKey(text)
	} else {
		_, err = parseBinding(text)
	}
	if err != nil {
		return "", fmt.Errorf("%v: read %s: %w", use.Option(), use.File, err)
	}
	return text, nil
}

// parseBinding reads the credentials of an external account. CAs print the key in either alphabet of
// base64, with or without padding.
func parseBinding(text string) (rfc8555.EAB, error) {
	words := strings.Fields(text)
	if len(words) != 2 {
		return rfc8555.EAB{}, errors.New("it must hold the key ID and the HMAC key, with a space between them")
	}
	key := strings.NewReplacer("+", "-", "/", "_").Replace(strings.TrimRight(words[1], "="))
	if secret, err := base64.RawURLEncoding.DecodeString(key); err != nil || len(secret) == 0 {
		return rfc8555.EAB{}, errors.New("the HMAC key, which is the second word, is not in base64")
	}
	return rfc8555.EAB{KeyID: words[0], MACKey: key}, nil
}
