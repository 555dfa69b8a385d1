package review

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"testing"

	"pen/internal/base/notice"
	"pen/internal/config"
)

// text is a config.FileSource with one text.
type text string

func (t text) Read(string, bool) ([]byte, error) { return []byte(t), nil }
func (text) List(string) ([]string, error)       { return nil, fs.ErrNotExist }

func begin(t *testing.T, anyway bool) (context.Context, *notice.List) {
	statements, _, err := config.ReadRevision("site.conf", text("acl 1 deny 10.0.0.1\nlisten 80\n\nservice shop\nlisten 81\n"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, notices := notice.Collect(Begin(t.Context(), anyway))
	Of(ctx).SetText(statements, nil)
	return ctx, notices
}

func TestARefusalHasEachReasonOnceWithItsLine(t *testing.T) {
	ctx, notices := begin(t, false)
	r := Of(ctx)
	r.Object("shop", "no server")
	r.Object("default", "no route")
	r.Object("shop", "no server")
	r.Object("gone", "no port")
	r.Object("", "two\nlines")
	overridden, err := r.Conclude(ctx)
	refusal, ok := errors.AsType[*Refusal](err)
	if !ok || overridden || len(notices.Take()) > 0 {
		t.Fatalf("got %v, %v, want only a refusal", overridden, err)
	}
	want := []string{"site.conf:4: no server", "site.conf:2: no route", "no port", "two lines"}
	if !slices.Equal(refusal.Reasons, want) {
		t.Errorf("got %q, want %q", refusal.Reasons, want)
	}
}

func TestAnywayTurnsReasonsIntoWarnings(t *testing.T) {
	ctx, notices := begin(t, true)
	Of(ctx).Object("shop", "no server")
	if overridden, err := Of(ctx).Conclude(ctx); !overridden || err != nil {
		t.Errorf("got %v, %v, want an override", overridden, err)
	}
	want := []notice.Notice{{Kind: notice.KindWarning, Text: "site.conf:4: no server"}}
	if got := notices.Take(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if overridden, _ := Of(ctx).Conclude(ctx); overridden {
		t.Error("got an override without an objection")
	}
}

func TestAnotherAttemptBeginsWithoutObjections(t *testing.T) {
	ctx, _ := begin(t, false)
	Of(ctx).Object("", "outdated")
	Of(ctx).SetText(nil, nil)
	if _, err := Of(ctx).Conclude(ctx); err != nil {
		t.Error(err)
	}
}

func TestAChangeWithoutAReviewIsNotRefused(t *testing.T) {
	r := Of(t.Context())
	r.SetText(nil, nil)
	r.Object("shop", "no server")
	if overridden, err := r.Conclude(t.Context()); overridden || err != nil {
		t.Errorf("got %v, %v, want neither", overridden, err)
	}
}
