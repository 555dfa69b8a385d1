package holder

import (
	"log/slog"
	"net/netip"
	"testing"

	"pen/vip"
)

func TestAnnouncerStateIsLoggedInWords(t *testing.T) {
	s := AnnouncerState{Held: true, Problems: []vip.AddressProblem{{Addr: netip.MustParseAddr("10.0.0.10"), Why: "no carrier"}}}
	const want = "held, not answering, not removed, not connected, 10.0.0.10: no carrier"
	if got := slog.AnyValue(s).String(); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAnInvalidConfigurationGivesAnErrorAndNoAnnouncer(t *testing.T) {
	if got, err := ARP(vip.Config{}, vip.Gateway{}, netip.Addr{}); got != nil || err == nil {
		t.Errorf("ARP: got %v and the error %v, want only an error", got, err)
	}
	if got, err := Routed(vip.Config{}); got != nil || err == nil {
		t.Errorf("Routed: got %v and the error %v, want only an error", got, err)
	}
}
