package control

import (
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"unicode"

	"pen/internal/base/plaintext"
)

// Level is what a peer may do. Each level includes the permissions of the lower levels.
type Level int

// The levels.
const (
	None    Level = iota
	Read          // queries
	Operate       // drain and restore servers and nodes, move the addresses, close connections
	All
)

var levelNames = []string{"none", "read", "operate", "all"}

// String is the level as files have it.
func (l Level) String() string { return levelNames[l] }

// ParseLevel is the reverse of String. An unknown word is None.
func ParseLevel(word string) Level { return Level(max(slices.Index(levelNames, word), 0)) }

// Token is a line of the file of control_tokens. Its text is not kept.
type Token struct {
	Name  string
	Level Level
	sum   [sha256.Size]byte
}

// Tokens are the tokens of one file.
type Tokens []Token

// The bounds of the file with tokens.
const (
	tokensSize     = 64 << 10
	minTokenLength = 20 // minimum length of a token, against brute force
)

var errPublicTokens = errors.New("others on this machine can read it: chmod o-rwx")

// ReadTokens reads a file with one token a line: NAME LEVEL TOKEN. LEVEL alone decides what the
// token permits; NAME identifies its user in the log.
func ReadTokens(file string) (Tokens, error) {
	if file == "" {
		return nil, nil
	}
	if info, err := os.Stat(file); err == nil && !info.Mode().IsRegular() { // opening a pipe could block
		return nil, fmt.Errorf("control_tokens %s: not a regular file", file)
	}
	f, err := os.Open(file)
	if err != nil {
		return nil, fmt.Errorf("control_tokens: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err == nil && runtime.GOOS != "windows" && info.Mode().Perm()&0o007 != 0 {
		err = errPublicTokens
	}
	var text []byte
	if err == nil {
		text, err = io.ReadAll(io.LimitReader(f, tokensSize+1))
	}
	if err == nil && len(text) > tokensSize {
		err = fmt.Errorf("more than %d bytes", tokensSize)
	}
	var all Tokens
	if err == nil {
		all, err = parseTokens(text)
	}
	if err != nil {
		return nil, fmt.Errorf("control_tokens %s: %w", file, err)
	}
	return all, nil
}

// parseTokens never quotes a line in an error: it may contain a token.
func parseTokens(text []byte) (all Tokens, err error) {
	n := 0
	for line := range strings.Lines(plaintext.Of(text)) {
		n++
		words, err := tokenWords(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if len(words) == 0 {
			continue
		}
		level := ParseLevel(words[1])
		if level == None {
			return nil, fmt.Errorf("line %d: expected read, operate or all after the name", n)
		}
		if len(words[2]) < minTokenLength {
			return nil, fmt.Errorf("line %d: the token has less than %d characters: make one with `openssl rand -hex 24`", n, minTokenLength)
		}
		if all.Find(words[2]) != nil {
			return nil, fmt.Errorf("line %d: an earlier line has the same token", n)
		}
		all = append(all, Token{Name: words[0], Level: level, sum: sha256.Sum256([]byte(words[2]))})
	}
	return all, nil
}

// quotes are the quotation marks that shells and word processors use.
const quotes = "\"'`“”„‘’«»"

// tokenWords returns the three words of a line, or none. It refuses what would become part of a
// token, or hide one, without the writer's knowledge. A token may begin with '#'.
func tokenWords(line string) ([]string, error) {
	line, rest, _ := strings.Cut(strings.TrimSpace(line), "\r")
	for hidden := range strings.SplitSeq(rest, "\r") {
		if hidden = strings.TrimSpace(hidden); hidden != "" && hidden[0] != '#' {
			return nil, errors.New("a carriage return (CR) without a line feed, expected LF or CR LF")
		}
	}
	words := strings.Fields(line)
	switch {
	case len(words) == 0 || words[0][0] == '#':
		return nil, nil
	case len(words) < 3 || (len(words) > 3 && words[3][0] != '#'):
		return nil, errors.New("expected NAME LEVEL TOKEN")
	}
	token := words[2]
	if strings.TrimLeft(token, quotes) != token && strings.TrimRight(token, quotes) != token {
		return nil, errors.New("the token is in quotes, which would be part of it: remove them")
	}
	if strings.ContainsFunc(token, func(c rune) bool { return !unicode.IsGraphic(c) }) {
		return nil, errors.New("the token has an invisible character: type the line again")
	}
	return words[:3], nil
}

// Find returns the entry for a token, or nil. It takes constant time, whichever entry matches.
func (t Tokens) Find(text string) (found *Token) {
	sum := sha256.Sum256([]byte(text))
	for i := range t {
		if hmac.Equal(sum[:], t[i].sum[:]) {
			found = &t[i]
		}
	}
	return found
}
