package state

import (
	"errors"
	"fmt"
	"strings"
)

// HashKey is the part of an HTTP request that `balance hash` uses instead of the client's address.
// The zero value is no key.
type HashKey struct {
	Source KeySource
	Name   string // the query parameter or header to hash; empty if the path is hashed
}

// KeySource says where in a request the HashKey is.
type KeySource string

// The sources of a HashKey.
const (
	KeyInQuery  KeySource = "query"
	KeyInHeader KeySource = "header"
	KeyIsPath   KeySource = "path"
)

// maxKeyName bounds the name of a HashKey's query parameter or header.
const maxKeyName = 100

// ParseHashKey reads `query NAME`, `header NAME` or `path`. An empty text is no key.
func ParseHashKey(text string) (HashKey, error) {
	source, name, _ := strings.Cut(text, " ")
	key := HashKey{KeySource(source), name}
	if err := key.check(); text != "" && err != nil {
		return HashKey{}, err
	}
	return key, nil
}

func (k HashKey) check() error {
	switch {
	case k.Source == KeyIsPath && k.Name == "":
		return nil
	case k.Source == KeyIsPath:
		return errors.New("path takes no name")
	case k.Source != KeyInQuery && k.Source != KeyInHeader:
		return fmt.Errorf("unknown key %.40q; keys: query NAME, header NAME, path", k.Source)
	case k.Name == "":
		return fmt.Errorf("%s needs a name", k.Source)
	case len(k.Name) > maxKeyName:
		return fmt.Errorf("the name has more than %d characters", maxKeyName)
	case k.Source == KeyInHeader && !isToken(k.Name):
		return fmt.Errorf("%q is not a header's name", k.Name)
	case k.Source == KeyInQuery && strings.ContainsFunc(k.Name, endsParameterName):
		return fmt.Errorf("%q is not a parameter's name; write it as it stands in a URL, without ? and =", k.Name)
	}
	return nil
}

// endsParameterName reports whether the name of a query parameter cannot contain r, unless it is escaped.
func endsParameterName(r rune) bool {
	return r <= ' ' || r > '~' || strings.ContainsRune("?&=#", r)
}

// String returns what ParseHashKey reads.
func (k HashKey) String() string {
	return strings.TrimSuffix(string(k.Source)+" "+k.Name, " ")
}

// HashesKey reports whether the service balances by the hash of its HashKey. That is not so if another
// method, such as LeastConn or Weight, is also switched on: these override any hash.
func (s *Settings) HashesKey() bool {
	return s.HashKey.Source != "" && s.method() == method{hash: HashOn, key: s.HashKey}
}
