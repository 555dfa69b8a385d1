package textset

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"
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
		for at := range 2 * maxTextBytes {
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

// largestList returns a file at the limits whose texts have little in common.
func largestList() string {
	var file strings.Builder
	random := rand.New(rand.NewPCG(1, 2))
	for range maxTexts {
		fmt.Fprintf(&file, "%016x%08x\n", random.Uint64(), random.Uint32())
	}
	return file.String()
}

func TestMemoryIsInProportionToTheList(t *testing.T) {
	file := largestList()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	if _, err := parse([]byte(file)); err != nil {
		t.Fatal(err)
	}
	runtime.ReadMemStats(&after)
	if got := after.TotalAlloc - before.TotalAlloc; got > 40*maxTotalBytes {
		t.Errorf("reading %d bytes allocates %d", len(file), got)
	}
}

func TestOnlyTheSameFileSharesASetThatIsInUse(t *testing.T) {
	s := parsed(t, "shared")
	if parsed(t, "shared") != s || parsed(t, "shared\nmore") == s {
		t.Error("got another Set for the same file, or the same for another")
	}
	unused := weak.Make(parsed(t, "unused"))
	runtime.GC()
	if unused.Value() != nil {
		t.Error("a Set that nobody uses is kept")
	}
}

// Texts of two letters begin with each other, and overlap, far more often than real ones.
func TestSimilarTextsAreFoundAsByASearchForEach(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	word := func(letters int) (text string) {
		for range letters {
			text += string(rune('a' + random.IntN(2)))
		}
		return text
	}
	for range 5000 {
		var texts []string
		for range 1 + random.IntN(8) {
			texts = append(texts, word(1+random.IntN(8)))
		}
		value := word(random.IntN(10))
		want := slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(value, text) })
		if got := build(texts).OccursIn([]byte(value)); got != want {
			t.Fatalf("%q in %q: got %v, want %v", texts, value, got, want)
		}
	}
}

// BenchmarkWorstCase searches values that nearly match many texts at every position.
func BenchmarkWorstCase(b *testing.B) {
	for _, length := range []int{maxTotalBytes / maxTexts, maxTextBytes} {
		var texts []string
		for i := range maxTotalBytes / length {
			texts = append(texts, fmt.Sprintf("%s%05d", strings.Repeat("a", length-5), i))
		}
		s := build(texts)
		for _, size := range []int{4 << 10, 16 << 10, 64 << 10} {
			value := bytes.Repeat([]byte("a"), size)
			b.Run(fmt.Sprintf("length=%d/bytes=%d", length, size), func(b *testing.B) {
				for b.Loop() {
					s.OccursIn(value)
				}
			})
		}
	}
}

// BenchmarkWalkOfTheLargestList nearly matches one text after another, so that few states are in a cache.
func BenchmarkWalkOfTheLargestList(b *testing.B) {
	s := parsed(b, largestList())
	var value []byte
	for _, i := range rand.Perm(maxTexts)[:2800] {
		value = append(value, s.texts[i][:len(s.texts[i])-2]+" "...)
	}
	b.SetBytes(int64(len(value)))
	for b.Loop() {
		s.OccursIn(value)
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
