package notice

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestARequestGetsEachNoticeOnce(t *testing.T) {
	ctx, list := Collect(t.Context())
	Warn(t.Context(), "of no request")
	for range 2 {
		Warn(ctx, "service %s is gone", "shop")
		Hint(ctx, "try rollback")
	}
	want := []Notice{{Kind: KindWarning, Text: "service shop is gone"}, {Kind: KindHint, Text: "try rollback"}}
	if got := append(list.Take(), list.Take()...); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAListIsBounded(t *testing.T) {
	ctx, list := Collect(t.Context())
	for i := range maxNotices + 7 {
		Hint(ctx, "%d %s", i, strings.Repeat("ä", maxText))
	}
	all := list.Take()
	if last := all[len(all)-1]; len(all) != maxNotices || !strings.HasPrefix(last.Text, "8 more ") {
		t.Errorf("got %d notices, and last %q", len(all), last)
	}
	if text := all[0].Text; len(text) > maxText || !utf8.ValidString(text) {
		t.Errorf("got a text of %d bytes: %q", len(text), text)
	}
}
