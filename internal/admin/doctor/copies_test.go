package doctor

import "testing"

func TestNodesWithOtherUsersAreNamed(t *testing.T) {
	got := differentUsers("lb1", map[string]map[string]string{
		"lb1": {"/a": "1", "/b": "1"}, "lb2": {"/a": "1", "/b": "2"}, "lb3": {"/a": "1", "/b": "1"}, "witness": nil,
	})
	if want := "/b has other entries on lb2 than on lb1"; len(got) != 1 || got[0].Text != want {
		t.Errorf("got %+v, want %q", got, want)
	}
}
