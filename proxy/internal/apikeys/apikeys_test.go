package apikeys

import (
	"fmt"
	"strings"
	"testing"
)

const (
	first  = "0123456789abcdef"
	second = "second!/key+of=ann~"
	third  = "the-key-of-bob-0123"
)

func parsed(t *testing.T, file string) *File {
	t.Helper()
	f, err := Parse([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func TestKeyGivesItsName(t *testing.T) {
	f := parsed(t, "\ufeff# keys\r\nann "+first+"\r\n\r\n ann\t"+second+" # from May\nbob "+third)
	if f.Len() != 3 {
		t.Errorf("got %d keys, want 3", f.Len())
	}
	for header, want := range map[string]string{
		"Bearer " + first:                  "ann true",
		"bearer   " + second:               "ann true",
		"Bearer " + third:                  "bob true",
		"Bearer " + first[:15]:             " true",
		"Bearer " + first + "0":            " true",
		"Bearer " + strings.ToUpper(first): " true",
		"Bearer ann " + first:              " true",
		"Bearer ":                          " false",
		"Basic " + first:                   " false",
		first:                              " false",
		"":                                 " false",
	} {
		name, isOffered := f.Check([]byte(header))
		if got := fmt.Sprint(name, " ", isOffered); got != want {
			t.Errorf("%q: got %q, want %q", header, got, want)
		}
	}
	header := []byte("Bearer " + first)
	if n := testing.AllocsPerRun(10, func() { f.Check(header) }); n != 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

func TestALockedLineAdmitsNobody(t *testing.T) {
	for _, line := range []string{"ann !" + first, "ann *" + first, "!ann " + first, "ann ! " + first, "ann !"} {
		if f := parsed(t, line+"\nbob "+second+" # !"); f.Len() != 1 {
			t.Errorf("%q: got %d keys, want only that of bob", line, f.Len())
		}
	}
}

func TestFaultyLineRefusesTheFileAndIsNotQuoted(t *testing.T) {
	for line, want := range map[string]string{
		first:                   "a name and a key",
		"ann:" + first:          "a name and a key",
		"ann #" + first:         "a name and a key",
		"ann Bearer " + first:   "a name and a key",
		"a\x01n " + first:       "a name and a key",
		first + " ann":          "16 to 1024 characters",
		"ann " + first[:15]:     "16 to 1024 characters",
		"ann " + first + "é":    "16 to 1024 characters",
		"ann " + first + "\x01": "16 to 1024 characters",
		"ann " + third:          "the same key",
		strings.Repeat("n", maxName+1) + " " + first: "a name and a key",
		"ann " + strings.Repeat("k", maxKey+1):       "16 to 1024 characters",
	} {
		_, err := Parse([]byte("bob " + third + "\n" + line))
		got := fmt.Sprint(err)
		if !strings.HasPrefix(got, "line 2: ") || !strings.Contains(got, want) || strings.Contains(got, "0123") {
			t.Errorf("%.40q: got %v, want %q", line, err, want)
		}
	}
	parsed(t, strings.Repeat("n", maxName)+" "+strings.Repeat("k", maxKey))
}

func TestSinceNamesWhatHasChanged(t *testing.T) {
	old := parsed(t, "ann "+first+"\nann "+second+"\nbob "+third)
	for file, want := range map[string]string{
		"bob " + third + "\nann " + second + "\nann " + first: "[] []",
		"ann " + first:                      "[] [ann]",
		"bob " + first + "\nann " + third:   "[] [ann bob]",
		"dan " + third + "\ncarl " + second: "[carl dan] []",
	} {
		if got := fmt.Sprint(parsed(t, file).Since(old)); got != want {
			t.Errorf("%q: got %s, want %s", file, got, want)
		}
	}
}

func FuzzOnlyAKeyOfTheFileIsAccepted(f *testing.F) {
	f.Add("ann "+first+" # a\r\n", "Bearer "+first)
	f.Fuzz(func(t *testing.T, file, header string) {
		keys, err := Parse([]byte(file))
		if err != nil || strings.ContainsAny(file, "\x00\ufeff") { // these may belong to an encoding
			return
		}
		name, _ := keys.Check([]byte(header))
		key := header[strings.LastIndexByte(header, ' ')+1:]
		if name != "" && (len(key) < minKey || !strings.Contains(file, key)) {
			t.Errorf("%q is accepted as %q", header, name)
		}
	})
}
