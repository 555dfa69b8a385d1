package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestWordsWithANoAnswer(t *testing.T) {
	v := state.New().View()
	for _, c := range []struct{ text, before, after string }{
		{"proxy_out v2", "off\n", "v2\n"},
		{"no proxy_out", "v2\n", "off\n"},
		{"proxy_in 4", "off\n", "4\n"},
		{"proxy_in edge", "4\n", "edge\n"},
		{"proxy_in 0", "edge\n", "0\n"},
		{"no proxy_in", "0\n", "off\n"},
		{"resolve 30", "off\n", "30\n"},
		{"no resolve", "30\n", "off\n"},
	} {
		question, _, _ := strings.Cut(strings.TrimPrefix(c.text, "no "), " ")
		ask := func() string {
			s, r := ParseControl(question)
			if r != nil {
				t.Fatalf("%s: got %+v", question, r)
			}
			return s.Reply(v, &Local{})
		}
		if got := ask(); got != c.before {
			t.Errorf("before %s: got %q, want %q", c.text, got, c.before)
		}
		s, r := ParseControl(c.text)
		if r != nil {
			t.Fatalf("%s: got %+v", c.text, r)
		}
		ops, err := s.Ops(t.Context(), nil, v, noon)
		if err != nil {
			t.Fatal(err)
		}
		if v, err = v.Preview(state.Command{Ops: ops}); err != nil {
			t.Fatal(err)
		}
		if got := s.Reply(v, &Local{}); got != "" {
			t.Errorf("%s: answers %q", c.text, got)
		}
		if got := ask(); got != c.after {
			t.Errorf("after %s: got %q, want %q", c.text, got, c.after)
		}
	}
}
