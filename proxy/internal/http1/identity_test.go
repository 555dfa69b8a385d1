package http1

import (
	"bytes"
	"testing"

	"pen/state"
)

// Restrictions and routes must see the same path.
func FuzzPathOf(f *testing.F) {
	for _, line := range []string{"GET /a#b?c", "GET HTTP://a", "GET http://a/b?c://d/e", "OPTIONS *", "GET ?"} {
		f.Add(line)
	}
	f.Add("OPTIONS *?x://a/app/b") // routes find a path in its query
	f.Fuzz(func(t *testing.T, line string) {
		head, _, event, _ := new(RequestParser).Next(nil, []byte(line+" HTTP/1.1\r\n\r\n"))
		if event != HeadRead {
			return
		}
		path, ok := PathOf(head)
		path, _, _ = bytes.Cut(path, []byte("#"))
		if routed := TargetOf(head).Path; ok && !bytes.Equal(bytes.TrimPrefix(path, rootPath), bytes.TrimPrefix(routed, rootPath)) {
			t.Errorf("got %q, and routes see %q", path, routed)
		}
	})
}

func TestAFoldedValueIsEditedWhole(t *testing.T) {
	e := Edits{cookies: "Set-Cookie: a=1\r\n", Entry: NewRules(state.HeaderRules{{Response: true, Action: state.HeaderAppend, Name: "set-cookie", Value: "; Secure"}})}
	got := new(Exchange).editResponse(nil, []byte("HTTP/1.1 200 OK\nSet-Cookie:b=2;\n Path=/ \nC: d\n\n"), &e.LastingEdits, "", false)
	if want := "HTTP/1.1 200 OK\nSet-Cookie: a=1; Secure\r\nSet-Cookie: b=2; Path=/; Secure\r\nC: d\nCache-Control: private\r\n\n"; string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
