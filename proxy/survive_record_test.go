package proxy

import (
	"net/netip"
	"testing"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/kernelpath"
	"pen/state"
)

// samplePromotedRecord returns a record with flows of its own for each n.
func samplePromotedRecord(t testing.TB, n int) promotedRecord {
	b := []byte{1}
	for _, remote := range []string{"[2001:db8::7]:40000", "[2001:db8::9]:5432"} {
		local := netip.AddrPortFrom(netip.AddrFrom16([16]byte{0x20, 0x01, 0x0d, 0xb8, 15: byte(n >> 15)}), uint16(1+n&0x7fff))
		key := inet.Flow{Local: local, Remote: netip.MustParseAddrPort(remote)}.Key()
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
	named, unnamed := samplePromotedRecord(t, 0), samplePromotedRecord(t, 0)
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
	sample := samplePromotedRecord(f, 0)
	f.Add(sample.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parsePromotedRecord(b); err == nil {
			if again, err := parsePromotedRecord(r.encode()); again != r || err != nil {
				t.Errorf("got %+v, %v; want %+v", again, err, r)
			}
		}
	})
}
