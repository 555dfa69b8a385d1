package http1

import (
	"strings"
	"testing"

	"pen/state"
)

func TestAUserWhomAServerWouldMistakeIsNotSent(t *testing.T) {
	for user, want := range map[string]bool{"ann": true, "ann lee": true, "ann ": false, "": false} {
		d := &driver{size: MaxHeadSize}
		d.Init(Rewriter{Mode: state.ForwardedOff, Router: sameEdits(Edits{Entry: rulesOf("request set User $user"), User: user})})
		d.client(crlfs("GET / HTTP/1.1|User: forged||"))
		got := string(d.out)
		if strings.Contains(got, "User: "+user+"\r\n") != want || strings.Contains(got, "forged") {
			t.Errorf("%q: the server gets %q, want the user: %t", user, got, want)
		}
	}
}
