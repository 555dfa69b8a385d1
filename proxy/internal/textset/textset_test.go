package textset

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func parsed(t testing.TB, file string) *Set {
	t.Helper()
	s, err := Parse([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestFileHasATextOnEachLine(t *testing.T) {
	got := parsed(t, "\ufeff# crawlers\r\n\r\n  GPTBot \r\nSogou web\tspider # since May\rC#bot\t#\ngptbot\n  # no more").Texts()
	if want := []string{"c#bot", "gptbot", "sogou web\tspider"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestQuotesAndEscapedBlanksAreRemoved(t *testing.T) {
	set, err := Parse([]byte(strings.Join([]string{`"a"`, `'b c' # d`, `e\ f`, `""`, `" "`, `"`, `g="1"`, `h\i`}, "\n")))
	if err != nil {
		t.Fatal(err)
	}
	if got, want := strings.Join(set.Texts(), "|"), `"|" "|""|a|b c|e f|g="1"|h\i`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestBoundsOfAFile(t *testing.T) {
	longest := strings.Repeat("a", maxTextBytes) + "\n"
	for file, want := range map[string]string{
		strings.Repeat("a\n", maxTexts):                             "",
		strings.Repeat("a\n", maxTexts+1):                           "line 10001: a file has at most 10000 texts",
		strings.Repeat(longest, maxTotalBytes/maxTextBytes):         "",
		strings.Repeat(longest, maxTotalBytes/maxTextBytes) + "a\n": "line 513: a file has at most 10000 texts, of 256 KiB",
		"\n\na" + longest: "line 3: a text has at most 512 bytes",
		"a\x00b":          "line 1: a text has no control characters",
	} {
		_, err := Parse([]byte(file))
		if (err == nil) != (want == "") || (err != nil && !strings.HasPrefix(err.Error(), want)) {
			t.Errorf("%.20q of %d bytes: got %v, want %q", file, len(file), err, want)
		}
	}
}

func TestWhatAValueContains(t *testing.T) {
	s := parsed(t, "AZbot\nhers\nshe\nÉ\n@[")
	for value, want := range map[string]bool{
		"": false, "azbo": false, "azBOT": true, "(AZbot/1.0)": true, "usHErs": true, "her": false, "É": true, "é": false, "@[": true, "`[": false, "@{": false,
	} {
		if got := s.OccursIn([]byte(value)); got != want {
			t.Errorf("%q: got %v, want %v", value, got, want)
		}
	}
	if parsed(t, "# none").OccursIn([]byte("a")) {
		t.Error("a file without texts matches")
	}
	if !Of("").OccursIn(nil) {
		t.Error("the empty text does not occur in an empty value")
	}
}

func TestTextIsFoundAtEveryPlaceOfALongValue(t *testing.T) {
	for _, text := range []string{"B", "Bot", strings.Repeat("b", maxTextBytes)} {
		s := Of(text)
		for at := range 2*window + 2 {
			value := append(bytes.Repeat([]byte("x"), at), text...)
			if !s.OccursIn(value) || s.OccursIn(value[:len(value)-1]) {
				t.Fatalf("%.9q after %d bytes: got %v, and without its last byte %v", text, at, s.OccursIn(value), s.OccursIn(value[:len(value)-1]))
			}
		}
	}
}

// crawlers returns a file of n names.
func crawlers(n int) string {
	var file strings.Builder
	random := rand.New(rand.NewPCG(1, 2))
	for range n {
		for range 4 + random.IntN(8) {
			file.WriteByte(byte('a' + random.IntN(26)))
		}
		file.WriteString([]string{"Bot\n", "-Spider\n", "/2.0\n"}[random.IntN(3)])
	}
	return file.String()
}

const browser = "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"

func TestSearchAllocatesNothing(t *testing.T) {
	s, value := parsed(t, crawlers(200)), []byte(strings.Repeat(browser, 20))
	if n := testing.AllocsPerRun(10, func() { s.OccursIn(value) }); n != 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

func BenchmarkOccursIn(b *testing.B) {
	for _, texts := range []int{1, 200, maxTexts} {
		s := parsed(b, crawlers(texts))
		for _, repeats := range []int{1, 500} {
			value := []byte(strings.Repeat(browser, repeats))
			b.Run(fmt.Sprintf("texts=%d/bytes=%d", texts, len(value)), func(b *testing.B) {
				for b.Loop() {
					s.OccursIn(value)
				}
			})
		}
	}
}

func FuzzSetAgreesWithASearchForEachText(f *testing.F) {
	f.Add([]byte("he\nshe # a\r\nHers"), []byte("uSHErs"))
	f.Fuzz(func(t *testing.T, file, value []byte) {
		s, err := Parse(file)
		if err != nil {
			return
		}
		folded := bytes.Clone(value)
		for i, c := range folded {
			if c < 0x80 {
				folded[i] = strings.ToLower(string(rune(c)))[0]
			}
		}
		want := slices.ContainsFunc(s.Texts(), func(text string) bool { return bytes.Contains(folded, []byte(text)) })
		if got := s.OccursIn(value); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
