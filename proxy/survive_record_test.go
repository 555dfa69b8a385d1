package proxy

import (
	"net/netip"
	"testing"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/kernelpath"
	"pen/state"
)

func samplePromotedRecord(t testing.TB) promotedRecord {
	b := []byte{1}
	for _, remote := range []string{"[2001:db8::7]:40000", "[2001:db8::9]:5432"} {
		key := inet.Flow{Local: netip.MustParseAddrPort("[2001:db8::1]:443"), Remote: netip.MustParseAddrPort(remote)}.Key()
		b = append(append(append(b, byte(len(key))), key...), make([]byte, 23)...)
	}
	joined, _, err := kernelpath.ParseJoined(b)
	if err != nil {
		t.Fatal(err)
	}
	return promotedRecord{
		joined: joined, service: "db", server: state.Emergency, client: netip.MustParseAddrPort("192.0.2.1:7"),
		began: time.UnixMicro(1700000000123456), connected: time.Millisecond, firstByte: time.Second, received: 1 << 40, sent: 3,
	}
}

func TestPromotedRecordEncoding(t *testing.T) {
	named, unnamed := samplePromotedRecord(t), samplePromotedRecord(t)
	unnamed.client = netip.AddrPort{} // a PROXY header without an address
	for _, want := range []promotedRecord{named, unnamed} {
		b := want.encode()
		if got, err := parsePromotedRecord(append(b, "a later field"...)); got != want || err != nil {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
		for n := range b {
			if _, err := parsePromotedRecord(b[:n]); err == nil {
				t.Errorf("%d of %d bytes are accepted", n, len(b))
			}
		}
	}
}

func FuzzPromotedRecord(f *testing.F) {
	sample := samplePromotedRecord(f)
	f.Add(sample.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parsePromotedRecord(b); err == nil {
			if again, err := parsePromotedRecord(r.encode()); again != r || err != nil {
				t.Errorf("got %+v, %v; want %+v", again, err, r)
			}
		}
	})
}
