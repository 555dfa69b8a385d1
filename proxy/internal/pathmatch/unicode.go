package pathmatch

import (
	"bytes"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// otherSpellings are the alternative spellings of a pattern that has blanks or non-ASCII characters.
type otherSpellings struct {
	normal spelling // matches a path that normalize has processed
	// folded is like normal, but the case is folded before normalize runs. The results differ for the
	// Greek iota subscript, an accent that folding turns into a letter.
	folded spelling
	// legacy ends before the first character beyond ASCII. It is for a path that is not in UTF-8, which
	// a server may read in any character set.
	legacy spelling
}

// otherSpellingsOf returns the alternative spellings of an unescaped path, or nil if it is ASCII without
// blanks.
func otherSpellingsOf(path string) *otherSpellings {
	if !strings.ContainsFunc(path, beyondASCII) && !strings.Contains(path, " ") {
		return nil
	}
	head := norm.NFC.String(path)
	if i := strings.IndexFunc(head, beyondASCII); i >= 0 {
		head, _, _ = strings.Cut(head[:i], "*")
		head += "*"
	}
	normal := func(text string) spelling { return spellingOf(string(normalize([]byte(text)))) }
	return &otherSpellings{normal(path), normal(strings.Map(fold, path)), normal(head)}
}

func beyondASCII(r rune) bool { return r > unicode.MaxASCII }

// inASCII replaces each character that Unicode's NFKC turns into ASCII, such as a letter in full width or
// the two dots of U+2025. It makes no asterisk, which a pattern would take for its wildcard.
func inASCII(text []byte) []byte {
	if !bytes.ContainsFunc(text, beyondASCII) {
		return text
	}
	out := make([]byte, 0, len(text))
	for len(text) > 0 {
		_, size := utf8.DecodeRune(text)
		plain := norm.NFKD.Properties(text).Decomposition()
		if plain == nil || bytes.ContainsFunc(plain, beyondASCII) || string(plain) == "*" {
			plain = text[:size]
		}
		out = append(out, plain...)
		text = text[size:]
	}
	return out
}

func (o *otherSpellings) cover(path *Path) bool {
	if path.normal == nil {
		path.normal = normalize(path.folded)
	}
	return o.normal.covers(path.normal, path.loose) || o.folded.covers(path.normal, path.loose) ||
		(bytes.Contains(path.normal, undecodable) && o.legacy.covers(path.normal, path.loose))
}

// undecodable is what Read makes of a byte that is not in UTF-8.
var undecodable = []byte(string(utf8.RuneError))

// equivalents replaces "+" with a blank, as form decoding does, and "ß" with "ss", since its upper case
// is two characters.
var equivalents = strings.NewReplacer("+", " ", "ß", "ss")

// normalize gives one form to a letter and its accents, which macOS and many applications take for the
// same whether they are one character or several, and to the characters that NFKC makes equal.
func normalize(path []byte) []byte {
	if isFolded(path) {
		return path
	}
	return []byte(equivalents.Replace(withoutDotsOnI(strings.Map(fold, norm.NFKD.String(string(path))))))
}

// withoutDotsOnI drops the dot of a decomposed İ, as fold does for the single character. Other accents
// may come between the letter and its dot.
func withoutDotsOnI(text string) string {
	var letter rune
	return strings.Map(func(r rune) rune {
		if !unicode.IsMark(r) {
			letter = r
		} else if r == '\u0307' && letter == 'i' {
			return -1
		}
		return r
	}, text)
}

// asBrowsersSend escapes the characters beyond ASCII.
func asBrowsersSend(path string) string {
	var sent strings.Builder
	for _, r := range path {
		if beyondASCII(r) {
			sent.WriteString(url.PathEscape(string(r)))
		} else {
			sent.WriteRune(r)
		}
	}
	return sent.String()
}
