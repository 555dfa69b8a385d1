package config

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"

	"pen/state"
)

// memoryFiles is a FileSource.
type memoryFiles map[string]string

func (m memoryFiles) Read(name string, _ bool) ([]byte, error) {
	if text, ok := m[name]; ok {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

func (m memoryFiles) List(dir string) (names []string, _ error) {
	for _, name := range slices.Sorted(maps.Keys(m)) {
		if path.Dir(name) == dir {
			names = append(names, path.Base(name))
		}
	}
	return names, nil
}

func filesWith(text string) memoryFiles {
	return memoryFiles{
		"site": text, "a.crt": "", "a.key": "", "cluster.key": "", "/abs/ca": "", "page": "", "odd/a\nb.pem": "",
		"d/1.conf": "error_page 503 ../page", "d/.hidden.conf": "nonsense", "d/loop": "include loop",
	}
}

var revisionCases = map[string]string{
	"ssl_certificate .":                     "[site] [a.crt a.key]",
	"\ufeffssl_key a.key\r\nno ssl_key":     "[site] [a.key]",
	"defaults\nssl_ca_path /abs\nservice a": "[site] [/abs/ca]",
	"include d/*.conf":                      "[d/1.conf site] [page]",
	"geoip_db /abs/ca":                      "[site] []",
	"geoip_db db":                           "give its absolute path",
	"include d/loop":                        "includes itself",
	"ssl_key ../a.key":                      "is outside",
	"ssl_certificate odd":                   "unprintable",
	"http\nssl_key none":                    "site:2:1: ssl_key: file does not exist",
	"notify /bin/true":                      "each node's own file",
	"# nothing":                             "[site] []",
	"ssl_key large":                         "exceeds its limit",
	"ssl_ca_path many":                      "exceeds its limit",
}

func TestReadRevision(t *testing.T) {
	for text, want := range revisionCases {
		from := filesWith(text)
		from["large"] = strings.Repeat("x", MaxRevisionBytes)
		for i := range MaxRevisionFiles {
			from[fmt.Sprint("many/", i)] = ""
		}
		_, files, err := ReadRevision("site", from)
		got := fmt.Sprint(slices.Sorted(maps.Keys(files.Texts)), slices.Sorted(maps.Keys(files.Data)))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

// No file that a revision names, and none in a directory that it names, is one of the machine.
func FuzzReadRevision(f *testing.F) {
	for text := range revisionCases {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		statements, _, err := ReadRevision("site", filesWith(text))
		for _, s := range statements {
			k := s.Keyword
			if err != nil || k.Kind != KindReplicated || len(s.Args) == 0 || k.Name == "geoip_db" || k.Name == "acme_dir" {
				continue
			}
			if slices.ContainsFunc(k.Args, func(a Arg) bool { return a.Type == TypePath }) && !state.IsStored(path.Join(s.file(), "x")) {
				t.Errorf("%q names %s", s.Text, s.file())
			}
		}
	})
}
