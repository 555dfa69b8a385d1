package ciphers

import (
	"crypto/tls"
	"slices"
	"testing"
)

func TestCipherList(t *testing.T) {
	const ecdsa128, rsa128 = tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
	for list, want := range map[string][]uint16{
		"":                            nil,
		"ECDHE-RSA-AES128-GCM-SHA256": {rsa128},
		"ECDHE+AESGCM+AES128:!aNULL":  {ecdsa128, rsa128},
		"ECDHE+AESGCM:-AES256:!aRSA":  {ecdsa128},
		"DES-CBC3-SHA, ECDHE-ECDSA-AES128-GCM-SHA256 RC4": {ecdsa128},
		"RC4":      {},
		"RSA":      {}, // an exchange of keys that there is no more
		"!ALL":     {},
		":":        {},
		"ALL:!ALL": {},
	} {
		got, err := Parse(list)
		if !slices.Equal(got, want) || (err != nil) != (list != "" && len(want) == 0) {
			t.Errorf("%q: got %x and %v, want %x", list, got, err, want)
		}
	}
	for _, list := range []string{"ALL", "HIGH", "DEFAULT", "HIGH:MEDIUM:!aNULL:!MD5@STRENGTH", "ECDHE"} {
		if got, err := Parse(list); err != nil || len(got) != len(ciphers) {
			t.Errorf("%q: got %d and %v, want all %d", list, len(got), err, len(ciphers))
		}
	}
	known := map[uint16]bool{}
	for _, s := range tls.CipherSuites() {
		known[s.ID] = true
	}
	for _, c := range ciphers {
		if !known[c.id] {
			t.Errorf("%s is none of the good ones", c.name)
		}
	}
}

func TestCipherNamesAreOpenSSLs(t *testing.T) {
	for id, want := range map[uint16]string{
		tls.TLS_AES_128_GCM_SHA256:                "TLS_AES_128_GCM_SHA256",
		tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256: "ECDHE-RSA-AES128-GCM-SHA256",
	} {
		if got := Name(id); got != want {
			t.Errorf("%x: got %s, want %s", id, got, want)
		}
	}
}

func FuzzCipherList(f *testing.F) {
	f.Add("ECDHE+AESGCM:!aNULL")
	f.Add("+-!:::++")
	f.Fuzz(func(t *testing.T, list string) {
		got, err := Parse(list)
		if err == nil && list != "" && (len(got) == 0 || len(got) > len(ciphers)) {
			t.Errorf("%q: %x", list, got)
		}
	})
}
