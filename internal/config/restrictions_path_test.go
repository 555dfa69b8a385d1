package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestAPatternAsAPathIsRefusedAndItsEscapeIsPrinted(t *testing.T) {
	for pattern, escaped := range map[string]string{
		"/admin/.* deny":          "/admin/%2E* deny",
		"/admin/.*/delete deny":   "/admin/%2E*/delete deny",
		"/.* request_rate 1/1":    "/%2E* request_rate 1/1",
		"/admin(.*) deny":         "/admin%28.*) deny",
		"/admin/:id/delete deny":  "/admin/%3Aid/delete deny",
		"/a/<id>/[b]/(v1)/c deny": "/a/%3Cid>/%5Bb]/%28v1)/c deny",
	} {
		wantFault(t, "path "+pattern, "or "+strings.Fields(escaped)[0]+" if you mean")
		wantFault(t, "path "+escaped, "")
		stored := planned(t, siteWithHTTP+"path "+pattern+"\n")
		written := writtenPlan(t, stored)
		if !strings.Contains(written, "path "+escaped+"\n") || len(state.Diff(stored.View, planned(t, written).View)) > 0 {
			t.Errorf("%s: want the same settings with %s, got\n%s", pattern, escaped, written)
		}
		query, _ := ParseControl("service site path")
		equal(t, "reply", query.Reply(stored.View, nil), "path "+escaped+"\n")
	}
}

func TestRealPathsNeedNoEscape(t *testing.T) {
	for _, path := range []string{"/wiki/Special:Export", "/@user", "/wiki/Go_(game)", "/a[1]", "/.*", "/.*.swp", "/.git", "/backup.*.sql"} {
		line := "path " + path + " deny"
		wantFault(t, line, "")
		if written := writtenPlan(t, planned(t, siteWithHTTP+line+"\n")); !strings.Contains(written, line+"\n") {
			t.Errorf("%s: got\n%s", line, written)
		}
	}
}
