package config

import "testing"

func TestHelpHintPlacesOnlyWordsWithoutAnEntry(t *testing.T) {
	for word, want := range map[string]string{
		"drain":    "drain is an argument; see the help of cluster or machine",
		"maxconn":  "maxconn is another program's keyword: write `conn_max N`",
		"drai":     "",
		"nonsense": "",
		"http":     "", // a keyword, and an argument of health
	} {
		if got := HelpHint(word); got != want {
			t.Errorf("%s: got %q, want %q", word, got, want)
		}
	}
}
