package inet

import (
	"net/netip"
	"testing"
)

var sampleFlows = []Flow{
	{Local: netip.MustParseAddrPort("192.0.2.10:443"), Remote: netip.MustParseAddrPort("198.51.100.7:50000")},
	{Local: netip.MustParseAddrPort("[2001:db8::10]:53"), Remote: netip.MustParseAddrPort("[2001:db8:1::7]:5353"), UDP: true},
	{Local: netip.MustParseAddrPort("192.0.2.10:40000")},
}

func TestFlowKeyRoundTrip(t *testing.T) {
	for _, want := range sampleFlows {
		if got, err := ParseFlow(want.Key()); err != nil || got != want {
			t.Errorf("ParseFlow(Key(%v)) = %v, %v", want, got, err)
		}
	}
}

func FuzzParseFlow(f *testing.F) {
	for _, flow := range sampleFlows {
		f.Add(flow.Key())
	}
	f.Fuzz(func(t *testing.T, key string) {
		if flow, err := ParseFlow(key); err == nil && flow.Key() != key {
			t.Errorf("%q is read as %v, whose key is %q", key, flow, flow.Key())
		}
	})
}
