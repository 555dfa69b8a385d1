package pathmatch

import (
	"bytes"
	"net/url"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

// otherSpellings are those of a pattern that has blanks, or characters beyond ASCII.
type otherSpellings struct {
	normal spelling // for a path after normalize
	// legacy ends before the first character beyond ASCII. It is for a path that is not in UTF-8, which
	// a server may read in any character set.
	legacy spelling
}

// otherSpellingsOf returns nil if the unescaped path has none.
func otherSpellingsOf(path string) *otherSpellings {
	if !strings.ContainsFunc(path, beyondASCII) && !strings.Contains(path, " ") {
		return nil
	}
	head := norm.NFC.String(path)
	if i := strings.IndexFunc(head, beyondASCII); i >= 0 {
		head, _, _ = strings.Cut(head[:i], "*")
		head += "*"
	}
	return &otherSpellings{spellingOf(string(normalize([]byte(path)))), spellingOf(string(normalize([]byte(head))))}
}

func beyondASCII(r rune) bool { return r > unicode.MaxASCII }

func (o *otherSpellings) cover(path *Path) bool {
	if path.normal == nil {
		path.normal = normalize(path.folded)
	}
	return o.normal.covers(path.normal, path.loose) ||
		bytes.Contains(path.normal, undecodable) && o.legacy.covers(path.normal, path.loose)
}

// undecodable is what Read makes of a byte that is not in UTF-8.
var undecodable = []byte(string(utf8.RuneError))

// equivalents are a plus that is decoded as in a form, and the letters of everyday text whose other case
// is two characters.
var equivalents = strings.NewReplacer("+", " ", "ß", "ss", "i\u0307", "i")

// normalize gives one form to a letter and its accents, which macOS and many applications take for the
// same whether they are one character or several.
func normalize(path []byte) []byte {
	if isFolded(path) {
		return path
	}
	return []byte(equivalents.Replace(strings.Map(fold, norm.NFD.String(string(path)))))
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
