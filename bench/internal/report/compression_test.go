package report

import "testing"

func TestCompressionIsComparedWithEachPeer(t *testing.T) {
	r := resultOf("gzip", [2]float64{0.5, 2})
	for i, size := range []float64{100, 100, 125, 80} {
		r.Rounds[0].Used[i].Packed = size
	}
	if got, want := (page{r}).Compression("gzip"), "20 | 2.00 | 0.80 | 0.50 | 1.25"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
