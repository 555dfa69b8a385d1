package health

import (
	"crypto/x509"
	"testing"
	"time"
)

func TestAClockThatJumpsEndsNoCertificate(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	certificate := &x509.Certificate{NotBefore: day(10), NotAfter: day(20)}
	for _, c := range []struct {
		name        string
		now, steady int
		counts      bool
	}{
		{"set ahead", 25, 15, true},
		{"set back", 5, 15, true},
		{"wrong at the start", 15, 1, true},
		{"wrong at the start, expired", 25, 1, false},
		{"expired", 25, 25, false},
		{"not yet", 5, 5, false},
	} {
		if err := outOfDate(certificate, day(c.now), day(c.steady)); (err == nil) != c.counts {
			t.Errorf("%s: got %v", c.name, err)
		}
	}
}
