package revision

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"strings"
	"testing"

	"pen/state"
	"pen/test/lib/rig"
)

// The test measures the contents before compression. The compressed size is no measure, since gzip leaves
// some blocks of random base64 uncompressed.
func TestARevisionStoresItsRevocationListOnce(t *testing.T) {
	ca, s := rig.NewAuthority(t, "a"), newStore(t, state.BaseLevel)
	list := ca.CRL(strings.Repeat("a", 50<<10), 1, ca.Client())
	s.apply(accepted, "ssl_ca_file ca.pem\nssl_crl_file revoked.pem\n", "ca.pem", ca.PEM(), "revoked.pem", list)
	if len(s.files().CRLs) != 1 {
		t.Fatalf("got %d kept lists, want one", len(s.files().CRLs))
	}
	aead, err := newCipher(s.view.Revision().Key)
	if err != nil {
		t.Fatal(err)
	}
	packed, _ := aead.Open(nil, nil, s.view.Revision().Contents, nil)
	text, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.Copy(io.Discard, text)
	if once := int64(base64.StdEncoding.EncodedLen(len(list))); err != nil || got < once || got > once+5<<10 {
		t.Errorf("got %d bytes and the error %v, want little more than the %d of the file", got, err, once)
	}
}
