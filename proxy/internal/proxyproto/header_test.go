package proxyproto

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"errors"
	"net/netip"
	"strings"
	"testing"
)

func endsOf(client, local string) Addrs {
	return Addrs{netip.MustParseAddrPort(client), netip.MustParseAddrPort(local)}
}

// binHeader is a header of version 2 with whatever is given.
func binHeader(command, family byte, rest string) string {
	return v2Signature + string([]byte{command, family, byte(len(rest) >> 8), byte(len(rest))}) + rest
}

// field is one of a header's.
func field(kind byte, value string) string {
	return string([]byte{kind, byte(len(value) >> 8), byte(len(value))}) + value
}

const (
	four = "\x0a\x00\x00\x01" + "\x0a\x00\x00\x63" + "\x11\x5c" + "\x00\x50" // 10.0.0.1:4444 to 10.0.0.99:80
	six  = " \x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01" + " \x01\x0d\xb8\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x99" + "\x11\x5c" + "\x00\x50"
)

func TestHeadersAreRead(t *testing.T) {
	v4, v6 := endsOf("10.0.0.1:4444", "10.0.0.99:80"), endsOf("[2001:db8::1]:4444", "[2001:db8::99]:80")
	for text, want := range map[string]Addrs{
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 80\r\n":               v4,
		"PROXY TCP6 2001:db8::1 2001:db8::99 4444 80\r\n":         v6,
		"PROXY TCP6 ::ffff:10.0.0.1 ::ffff:10.0.0.99 4444 80\r\n": v4,
		"PROXY UNKNOWN\r\n":                                                  {},
		"PROXY UNKNOWN ff:: what ever \x01 65536\r\n":                        {},
		"PROXY UNKNOWN" + strings.Repeat(" ", maxV1-15) + "\r\n":             {},
		binHeader(v2Proxy, v2TCP4, four):                                     v4,
		binHeader(v2Proxy, v2UDP4, four):                                     v4,
		binHeader(v2Proxy, v2TCP6, six):                                      v6,
		binHeader(v2Proxy, v2TCP4, four+field(0xe0, "own")):                  v4,
		binHeader(v2Proxy, v2TCP4, four+field(4, "")):                        v4,
		binHeader(v2Proxy, v2Unspec, ""):                                     {},
		binHeader(v2Proxy, v2Unspec, field(tlvAuthority, "a")):               {},
		binHeader(v2Proxy, v2UnixStream, strings.Repeat("\x00", v2UnixSize)): {},
		binHeader(v2Local, v2Unspec, ""):                                     {},
		binHeader(v2Local, v2TCP4, four+"what ever it says"):                 {},
		binHeader(v2Local, 0x77, ""):                                         {},
		summed(four):                                                         v4,
		binHeader(v2Proxy, v2TCP4, four+field(4, strings.Repeat("x", maxV2-v2HeadSize-len(four)-3))): v4,
	} {
		const data = "PROXY data \r\n"
		got, size, err := Parse([]byte(text + data))
		if err != nil || size != len(text) || got != want {
			t.Errorf("%q: got %v, %d bytes, %v; want %v and %d", text, got, size, err, want, len(text))
		}
		for n := range len(text) {
			if got, size, err := Parse([]byte(text[:n])); err != nil || size != 0 || got != (Addrs{}) {
				t.Fatalf("%q, cut off: got %v, %d, %v; want that more is needed", text[:n], got, size, err)
			}
		}
	}
}

// summed is a header of version 2 with a checksum.
func summed(addresses string) string {
	b := []byte(binHeader(v2Proxy, v2TCP4, addresses+field(tlvCRC32C, "\x00\x00\x00\x00")))
	binary.BigEndian.PutUint32(b[len(b)-4:], crcWithoutField(b, len(b)-4))
	return string(b)
}

func TestBadHeadersAreRefused(t *testing.T) {
	wrong := []byte(summed(four))
	wrong[len(wrong)-1] ^= 1
	for text, want := range map[string]error{
		"GET / HTTP/1.0\r\n\r\n": ErrMissing,
		"PROXX":                  ErrMissing,
		"proxy TCP4":             ErrMissing,
		"\r\n\r\n\x01":           ErrMissing,
		"\x16\x03\x01":           ErrMissing,
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 80\n": errMalformed,
		"PROXY \n":           errMalformed,
		"PROXY \r\n":         errMalformed,
		"PROXY UNKNOWNS\r\n": errMalformed,
		"PROXY TCP5 10.0.0.1 10.0.0.99 4444 80\r\n":               errMalformed,
		"PROXY  TCP4 10.0.0.1 10.0.0.99 4444 80\r\n":              errMalformed,
		"PROXY TCP4 10.0.0.1  10.0.0.99 4444 80\r\n":              errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444\r\n":                  errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 80 \r\n":              errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 80\r\r\n":             errMalformed,
		"PROXY TCP4 10.0.0.01 10.0.0.99 4444 80\r\n":              errMalformed,
		"PROXY TCP4 10.0.1 10.0.0.99 4444 80\r\n":                 errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 04444 80\r\n":              errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 +4444 80\r\n":              errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 65536\r\n":            errMalformed,
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 -1\r\n":               errMalformed,
		"PROXY TCP4 2001:db8::1 2001:db8::99 4444 80\r\n":         errMalformed,
		"PROXY TCP6 10.0.0.1 10.0.0.99 4444 80\r\n":               errMalformed,
		"PROXY TCP6 fe80::1%eth0 2001:db8::99 4444 80\r\n":        errMalformed,
		"PROXY UNKNOWN" + strings.Repeat(" ", maxV1):              errLong,
		binHeader(0x11, v2TCP4, four):                             errMalformed,
		binHeader(0x22, v2TCP4, four):                             errMalformed,
		binHeader(v2Proxy, 0x41, four):                            errMalformed,
		binHeader(v2Proxy, v2TCP4, four[:11]):                     errMalformed,
		binHeader(v2Proxy, v2TCP6, four):                          errMalformed,
		binHeader(v2Proxy, v2UnixStream, four):                    errMalformed,
		binHeader(v2Proxy, v2TCP4, four+"\x01"):                   errMalformed,
		binHeader(v2Proxy, v2TCP4, four+"\x01\x00\x02a"):          errMalformed,
		binHeader(v2Proxy, v2TCP4, four+field(tlvCRC32C, "\x00")): errMalformed,
		binHeader(v2Proxy, v2TCP4, strings.Repeat("x", maxV2-15)): errLong,
		string(wrong): errChecksum,
	} {
		if a, size, err := Parse([]byte(text)); !errors.Is(err, want) || size != 0 || a != (Addrs{}) {
			t.Errorf("%q: got %v, %d, %v; want %v", text, a, size, err, want)
		}
	}
}

func TestHeadersAreWritten(t *testing.T) {
	for _, c := range []struct {
		Addrs
		line, binary string
	}{
		{endsOf("10.0.0.1:4444", "10.0.0.99:80"), "PROXY TCP4 10.0.0.1 10.0.0.99 4444 80\r\n", binHeader(v2Proxy, v2TCP4, four)},
		{endsOf("[::ffff:10.0.0.1]:4444", "[::ffff:10.0.0.99]:80"), "PROXY TCP4 10.0.0.1 10.0.0.99 4444 80\r\n", binHeader(v2Proxy, v2TCP4, four)},
		{endsOf("[2001:db8::1]:4444", "[2001:db8::99]:80"), "PROXY TCP6 2001:db8::1 2001:db8::99 4444 80\r\n", binHeader(v2Proxy, v2TCP6, six)},
		{endsOf("[fe80::1%lo]:1", "[fe80::2%lo]:2"), "PROXY TCP6 fe80::1 fe80::2 1 2\r\n", ""},
		{endsOf("10.0.0.1:4444", "[2001:db8::99]:80"), "PROXY TCP6 ::ffff:10.0.0.1 2001:db8::99 4444 80\r\n", ""},
		{Addrs{}, "PROXY UNKNOWN\r\n", binHeader(v2Local, v2Unspec, "")},
	} {
		if got := string(appendV1([]byte("x"), c.Addrs)); got != "x"+c.line {
			t.Errorf("%v: got %q, want %q", c.Addrs, got, c.line)
		}
		if got := string(appendV2([]byte("x"), c.Addrs, nil)); c.binary != "" && got != "x"+c.binary {
			t.Errorf("%v: got %q, want %q", c.Addrs, got, c.binary)
		}
	}
	longest := endsOf("[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535", "[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535")
	if n := len(appendV1(nil, longest)); n > maxV1 {
		t.Errorf("a line of %d bytes is longer than %d", n, maxV1)
	}
}

func TestHeadersDescribeTLS(t *testing.T) {
	s := &tls.ConnectionState{Version: tls.VersionTLS13, CipherSuite: tls.TLS_AES_128_GCM_SHA256, ServerName: "www.example.com", NegotiatedProtocol: "h2"}
	want := field(tlvALPN, "h2") + field(tlvAuthority, "www.example.com") +
		field(tlvSSL, "\x01\x00\x00\x00\x01"+field(tlvSSLVersion, "TLSv1.3")+field(tlvSSLCipher, "A-CIPHER"))
	if got := string(TLSFields(s, "A-CIPHER")); got != want {
		t.Errorf("without a certificate: got %q, want %q", got, want)
	}
	s.Version, s.CipherSuite, s.ServerName, s.NegotiatedProtocol = tls.VersionTLS12, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "", ""
	shown := &x509.Certificate{Subject: pkix.Name{CommonName: "somebody"}}
	s.PeerCertificates, s.VerifiedChains = []*x509.Certificate{shown}, [][]*x509.Certificate{{shown}}
	for resumed, about := range map[bool]string{false: "\x07", true: "\x05"} {
		s.DidResume = resumed
		want = field(tlvSSL, about+"\x00\x00\x00\x00"+field(tlvSSLVersion, "TLSv1.2")+field(tlvSSLCipher, "A-CIPHER")+field(tlvSSLCN, "somebody"))
		if got := string(TLSFields(s, "A-CIPHER")); got != want {
			t.Errorf("with a certificate, resumed %v: got %q, want %q", resumed, got, want)
		}
	}
	shown.Subject.CommonName = strings.Repeat("x", maxTLVValue+1)
	b := appendV2(nil, endsOf("10.0.0.1:1", "10.0.0.2:2"), TLSFields(s, "A-CIPHER"))
	if _, size, err := Parse(b); err != nil || size != len(b) || strings.Contains(string(b), "xxx") {
		t.Errorf("with a name that is too long: got %d of %d bytes, %v", size, len(b), err)
	}
}

// FuzzHeader: what is taken for a header is one however much of it is there, what
// follows it changes nothing, and what it says comes back from a header of ours.
func FuzzHeader(f *testing.F) {
	for _, s := range []string{
		"PROXY TCP4 10.0.0.1 10.0.0.99 4444 80\r\n", "PROXY TCP6 ::1 ::2 1 2\r\n", "PROXY UNKNOWN x\r\n", "PROXY ", "GET /",
		binHeader(v2Proxy, v2TCP4, four), binHeader(v2Proxy, v2TCP6, six+field(tlvAuthority, "a")), binHeader(v2Local, 0, "abc"), summed(four),
	} {
		f.Add([]byte(s), uint(5))
	}
	f.Fuzz(func(t *testing.T, b []byte, cut uint) {
		a, size, err := Parse(b)
		if size < 0 || size > len(b) || size > MaxSize || err != nil && size != 0 {
			t.Fatalf("got %d of %d bytes, %v", size, len(b), err)
		}
		if size == 0 && err == nil && len(b) > MaxSize {
			t.Fatalf("more than %d bytes are asked for", len(b))
		}
		if a.Client.IsValid() != a.Local.IsValid() || size == 0 && a.Known() {
			t.Fatalf("half a header: %v", a)
		}
		if size == 0 {
			return
		}
		n := int(cut % uint(size))
		if _, some, err := Parse(b[:n]); some != 0 || err != nil {
			t.Fatalf("the first %d bytes: got %d, %v; want that more is needed", n, some, err)
		}
		if again, same, err := Parse(append(bytes.Clone(b[:size]), b...)); again != a || same != size || err != nil {
			t.Fatalf("with more behind it: got %v, %d, %v; want %v, %d", again, same, err, a, size)
		}
		if !a.Known() {
			return
		}
		for _, ours := range [][]byte{appendV1(nil, a), appendV2(nil, a, field2(b))} {
			if back, n, err := Parse(ours); back != a || n != len(ours) || err != nil {
				t.Fatalf("%q: got %v, %d, %v; want %v", ours, back, n, err, a)
			}
		}
	})
}

// field2 is a field out of anything.
func field2(b []byte) []byte { return appendTLV(nil, 0xe0, string(b)) }

func TestDatagramsHaveTheirHeaderWhole(t *testing.T) {
	for _, a := range []Addrs{endsOf("10.0.0.1:4444", "10.0.0.99:80"), endsOf("[2001:db8::1]:4444", "[2001:db8::99]:80"), {}} {
		b := AppendDatagram([]byte("x"), a)[1:]
		if family := b[13]; a.Known() && family&0xf != 2 {
			t.Errorf("%v: family %#x is none of datagrams", a, family)
		}
		if got, size, err := ParseDatagram(append(b, "data"...)); got != a || size != len(b) || err != nil {
			t.Errorf("got %v, %d of %d bytes, %v; want %v", got, size, len(b), err, a)
		}
		for n := range len(b) {
			if _, size, err := ParseDatagram(b[:n]); size != 0 || err == nil {
				t.Fatalf("%v, the first %d bytes: got %d, %v", a, n, size, err)
			}
		}
	}
	for _, text := range []string{"", "PROXY UDP4 10.0.0.1 10.0.0.99 4444 80\r\n", "PROXY UNKNOWN\r\n", "query"} {
		if _, size, err := ParseDatagram([]byte(text)); size != 0 || err == nil {
			t.Errorf("%q: got %d, %v", text, size, err)
		}
	}
}

// FuzzDatagram: a header is in its datagram or there is none, and what it says comes back.
func FuzzDatagram(f *testing.F) {
	f.Add([]byte(binHeader(v2Proxy, v2UDP4, four) + "data"))
	f.Add([]byte(binHeader(v2Proxy, v2UDP6, six+field(tlvAuthority, "a"))))
	f.Add([]byte(binHeader(v2Local, 0, "")))
	f.Add([]byte("PROXY UNKNOWN\r\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, size, err := ParseDatagram(b)
		if size < 0 || size > len(b) || (err == nil) != (size > 0) || a.Client.IsValid() != a.Local.IsValid() || err != nil && a.Known() {
			t.Fatalf("got %v, %d of %d bytes, %v", a, size, len(b), err)
		}
		if !a.Known() {
			return
		}
		ours := AppendDatagram(nil, a)
		if back, n, err := ParseDatagram(ours); back != a || n != len(ours) || err != nil {
			t.Fatalf("%q: got %v, %d, %v; want %v", ours, back, n, err, a)
		}
	})
}
