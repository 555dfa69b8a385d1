package config

import (
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// secretHead is the number of bytes by which a secret is recognized, since messages shorten long words.
const secretHead = 24

// commonWord matches a text that a message may also have for its own reasons.
var commonWord = regexp.MustCompile(`^(?:[A-Za-z]{1,11}|.{1,4})$`)

// restOfWord matches what follows the head of a long secret, except for a quote that ends the word.
var restOfWord = regexp.MustCompile(`^(?:\\"|"+[^\s":,;]|[^\s"])*`)

// A secretFilter has secrets by their heads, in lower case. Its time for a message does not depend on the
// number of secrets: a large file may have thousands of both.
type secretFilter map[string]*headRule

// A headRule says where a head in a message is a secret.
type headRule struct {
	isCut bool // a secret is longer than this head

	// A common word counts only in quotes, after another secret, or after what precedes it in its line.
	isCommon      bool
	befores       map[string]bool
	longestBefore int
}

// Filter returns a function that does what Hide does, and is faster for many messages. Messages quote
// words as they are, with escapes, in lower case, or shortened.
func (s Secrets) Filter() func(message string) string {
	f := secretFilter{}
	for _, one := range s {
		quoted := strconv.Quote(one.text)
		for _, text := range []string{one.text, quoted[1 : len(quoted)-1], strings.ToLower(one.text)} {
			f.add(one.before, text)
		}
	}
	return f.hide
}

func (f secretFilter) add(before, text string) {
	n := min(len(text), secretHead)
	for n < len(text) && n > secretHead-utf8.UTFMax && !utf8.RuneStart(text[n]) {
		n--
	}
	head := lowerKeepingLength(text[:n])
	rule := f[head]
	if rule == nil {
		rule = &headRule{isCommon: commonWord.MatchString(head), befores: map[string]bool{}}
		f[head] = rule
	}
	rule.isCut = rule.isCut || n < len(text)
	if rule.isCommon {
		rule.befores[lowerKeepingLength(before)] = true
		rule.longestBefore = max(rule.longestBefore, len(before))
	}
}

func (f secretFilter) hide(message string) string {
	lower := lowerKeepingLength(message)
	var out strings.Builder
	for i := 0; i < len(message); {
		n := f.secretAt(lower, i, strings.HasSuffix(out.String(), hidden+" "))
		if n == 0 {
			out.WriteByte(message[i])
			i++
			continue
		}
		out.WriteString(hidden)
		i += n
	}
	return out.String()
}

// secretAt returns the length of the longest secret that begins at message[i], or 0.
func (f secretFilter) secretAt(message string, i int, followsSecret bool) int {
	left, rest := message[:i], message[i:]
	for n := min(len(rest), secretHead); n > 0; n-- {
		rule := f[rest[:n]]
		if rule == nil || !rule.mayFollow(left, followsSecret) {
			continue
		}
		if rule.isCut {
			return n + len(restOfWord.FindString(rest[n:]))
		}
		if next, _ := utf8.DecodeRuneInString(rest[n:]); !isAlphanumeric(next) {
			return n
		}
	}
	return 0
}

// mayFollow reports whether the head counts after the text left, which is in lower case.
func (r *headRule) mayFollow(left string, followsSecret bool) bool {
	if !r.isCommon {
		last, _ := utf8.DecodeLastRuneInString(left)
		return !isAlphanumeric(last)
	}
	if followsSecret || strings.HasSuffix(left, `"`) {
		return true
	}
	for n := min(len(left), r.longestBefore); n > 0; n-- {
		if r.befores[left[len(left)-n:]] {
			return true
		}
	}
	return false
}

func isAlphanumeric(r rune) bool { return unicode.IsLetter(r) || unicode.IsNumber(r) }

// lowerKeepingLength is strings.ToLower, except that every character keeps its position. So it leaves invalid
// bytes, and the few letters whose lower case has another length.
func lowerKeepingLength(text string) string {
	out := []byte(text)
	for i, r := range text {
		if lower := unicode.ToLower(r); lower != r && utf8.RuneLen(lower) == utf8.RuneLen(r) {
			utf8.EncodeRune(out[i:], lower)
		}
	}
	return string(out)
}
