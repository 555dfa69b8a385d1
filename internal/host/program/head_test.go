package program

import "testing"

func TestHeadKeepsOnlyTheBeginning(t *testing.T) {
	h := &Head{Max: 4}
	for _, piece := range []string{"a\nb", "cde", "f"} {
		if n, err := h.Write([]byte(piece)); n != len(piece) || err != nil {
			t.Errorf("%q: got %d and %v, want it taken whole", piece, n, err)
		}
	}
	if got, want := string(h.Text), "a\nbc"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
