package cluster

import (
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestReportedAddressesAreBounded(t *testing.T) {
	many := strings.Repeat(`"10.0.0.1",`, 1000)
	var r nodeReport
	if err := json.Unmarshal([]byte(`{"vips":{"own":["","fe80::1%\u001b[2J","fd00::1"],"unheld":[`+many+`"10.0.0.1"]}}`), &r); err != nil {
		t.Fatal(err)
	}
	got := r.Addresses.bounded()
	if want := []netip.Addr{netip.MustParseAddr("fd00::1")}; !slices.Equal(got.Own, want) || got.Expected != nil || len(got.Unheld) != maxReportedAddresses {
		t.Errorf("got own %q, expected %q and %d unheld; want %v, none and %d", got.Own, got.Expected, len(got.Unheld), want, maxReportedAddresses)
	}
}
