package doctor

import (
	"strings"
	"testing"
)

func TestRenewalByTransactionsIsANote(t *testing.T) {
	why := ""
	d := &Doctor{RenewalErr: func() string { return why }}
	if got := d.examineMachine().Notes; got != nil {
		t.Errorf("got %q, want no note", got)
	}
	why = "network is down"
	if r := d.examineMachine(); len(r.Findings) > 0 || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], why) {
		t.Errorf("got %+v, want only a note with %q", r, why)
	}
}
