package certs

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"slices"
	"testing"
	"time"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

func TestAMergeLosesNoRevocationToAWrongNumberOrDate(t *testing.T) {
	ca, now := certtest.NewAuthority(t, "ca", nil), time.Now()
	list := func(number int64, hours time.Duration, serials ...int64) state.CRL {
		l := &x509.RevocationList{Number: big.NewInt(number), ThisUpdate: now.Add(hours * time.Hour), NextUpdate: now.AddDate(1, 0, 0)}
		for _, n := range serials {
			l.RevokedCertificateEntries = append(l.RevokedCertificateEntries, x509.RevocationListEntry{SerialNumber: big.NewInt(n), RevocationTime: now})
		}
		block, _ := pem.Decode(ca.SignCRL(l))
		return state.CRL{Signer: ca.X509.Raw, Lists: block.Bytes}
	}
	if twin := list(1, -9, 7); !Suffices(twin, list(1, -9, 7)) || Suffices(twin, list(1, -9, 8)) || !Suffices(twin, state.CRL{}) || Suffices(state.CRL{}, twin) {
		t.Error("a list of the same version must suffice exactly if it has the other's entries")
	}
	for name, tt := range map[string]struct {
		lists []state.CRL
		want  []int // of the lists
	}{
		"a renewal":                    {[]state.CRL{list(1, -9, 7), list(2, -8, 7, 8)}, []int{1}},
		"a released hold":              {[]state.CRL{list(1, -9, 7), list(2, -8)}, []int{1}},
		"a restored CA":                {[]state.CRL{list(9, -9, 7), list(1, -8, 8), list(2, -7, 8, 9)}, []int{0, 2}},
		"its numbers have caught up":   {[]state.CRL{list(9, -9, 7), list(1, -8, 8), list(10, -7, 8)}, []int{2}},
		"it revokes nothing more":      {[]state.CRL{list(9, -9, 7), list(1, -8, 7)}, []int{0}},
		"a wrong date that has passed": {[]state.CRL{list(1, -1), list(1, -8, 7)}, []int{0, 1}},
		"a date in the future":         {[]state.CRL{list(1, 900), list(1, -8, 7), list(1, -7, 7, 8)}, []int{0, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			backwards := slices.Clone(tt.lists)
			slices.Reverse(backwards)
			var kept state.CRL
			for _, l := range slices.Concat(tt.lists, backwards) { // as with rollbacks
				kept = Merge(kept, l)
			}
			var got []int
			for i, l := range tt.lists {
				stays := bytes.Contains(kept.Lists, l.Lists)
				if stays {
					got = append(got, i)
				}
				if Outdates(kept, l) == stays {
					t.Errorf("list %d is both kept and outdated, or neither", i)
				}
			}
			if n := len(parseKept(kept).lists); !slices.Equal(got, tt.want) || n != len(tt.want) {
				t.Errorf("kept %d lists, %v; want %v", n, got, tt.want)
			}
		})
	}
}
