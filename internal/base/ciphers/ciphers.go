// Package ciphers maps OpenSSL's names to the cipher suites that pen offers for TLS 1.2, and parses
// cipher lists in OpenSSL's syntax.
package ciphers

import (
	"crypto/tls"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// cipher is a cipher suite of TLS 1.2 with OpenSSL's name and groups for it.
type cipher struct {
	id     uint16
	name   string
	groups string // separated by blanks
}

// OpenSSL's groups. Some are absent on purpose: RSA is a key exchange, SHA256 and SHA384 are MACs, and
// SSLv3 is the oldest version that a suite works with. No suite below has any of these.
const (
	everySuite = "ALL HIGH ECDH ECDHE EECDH kECDHE kEECDH "
	keyRSA     = everySuite + "aRSA "
	keyECDSA   = everySuite + "aECDSA ECDSA "
	aesGCM     = "AES FIPS AESGCM TLSv1.2 "
	aesCBC     = "AES FIPS CBC SHA SHA1 TLSv1 TLSv1.0 "
	chaCha     = "CHACHA20 TLSv1.2"
)

// ciphers are the TLS 1.2 suites still considered secure. The suites of TLS 1.3 are not configurable.
var ciphers = []cipher{
	{tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, "ECDHE-ECDSA-AES128-GCM-SHA256", keyECDSA + aesGCM + "AES128"},
	{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, "ECDHE-RSA-AES128-GCM-SHA256", keyRSA + aesGCM + "AES128"},
	{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, "ECDHE-ECDSA-AES256-GCM-SHA384", keyECDSA + aesGCM + "AES256"},
	{tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384, "ECDHE-RSA-AES256-GCM-SHA384", keyRSA + aesGCM + "AES256"},
	{tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-ECDSA-CHACHA20-POLY1305", keyECDSA + chaCha},
	{tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256, "ECDHE-RSA-CHACHA20-POLY1305", keyRSA + chaCha},
	{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA, "ECDHE-ECDSA-AES128-SHA", keyECDSA + aesCBC + "AES128"},
	{tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA, "ECDHE-RSA-AES128-SHA", keyRSA + aesCBC + "AES128"},
	{tls.TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA, "ECDHE-ECDSA-AES256-SHA", keyECDSA + aesCBC + "AES256"},
	{tls.TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA, "ECDHE-RSA-AES256-SHA", keyRSA + aesCBC + "AES256"},
}

// matches reports whether a word of a cipher list selects c. The word consists of names and groups,
// joined with '+'.
func (c *cipher) matches(word string) bool {
	groups := strings.Fields(c.groups)
	for part := range strings.SplitSeq(word, "+") {
		if part != c.name && !slices.Contains(groups, part) {
			return false
		}
	}
	return true
}

// rule finds one rule of a list: an optional sign, and a word. A sign needs no separator before it, as
// in DEFAULT@SECLEVEL=2.
var rule = regexp.MustCompile(`([-+!@]?)([\w.=][-+\w.=]*)`)

// isIn reports whether c is left after all rules of a list.
func (c *cipher) isIn(rules [][]string) bool {
	selected, tooWeak := false, false
	for _, r := range rules {
		sign, word := r[1], r[2]
		switch {
		case sign == "@" && strings.HasPrefix(word, "SECLEVEL="):
			// Levels 4 and 5 ask for more bits than AES-128 and SHA-1 have.
			high := word == "SECLEVEL=4" || word == "SECLEVEL=5"
			tooWeak = high && (c.matches("AES128") || c.matches("SHA1"))
		case !c.matches(word):
		case sign == "!":
			return false
		case sign == "-":
			selected = false
		case sign == "":
			selected = true
		}
	}
	return selected && !tooWeak
}

// expand replaces the words that OpenSSL knows only at the start of a list. Suite B (RFC 6460) overrides
// the rest of the list.
func expand(list string) string {
	switch {
	case strings.HasPrefix(list, "DEFAULT"):
		return "ALL:" + strings.TrimPrefix(list, "DEFAULT")
	case strings.HasPrefix(list, "SUITEB128ONLY"):
		return "ECDSA+AESGCM+AES128"
	case strings.HasPrefix(list, "SUITEB128C2"), strings.HasPrefix(list, "SUITEB192"):
		return "ECDSA+AESGCM+AES256"
	case strings.HasPrefix(list, "SUITEB128"):
		return "ECDSA+AESGCM"
	}
	return list
}

// Parse returns those of pen's suites that OpenSSL selects with a cipher list. Words for other ciphers
// are ignored; a list that selects nothing is an error. The order is ignored: the strongest suite
// common to both sides is used. The empty list gives nil, which means all.
func Parse(list string) ([]uint16, error) {
	if list == "" {
		return nil, nil
	}
	rules := rule.FindAllStringSubmatch(expand(list), -1)
	var chosen []uint16
	for i := range ciphers {
		if c := &ciphers[i]; c.isIn(rules) {
			chosen = append(chosen, c.id)
		}
	}
	if len(chosen) == 0 {
		return nil, fmt.Errorf("ciphers %q leave none for TLS 1.2; there are %s", list, cipherNames())
	}
	return chosen, nil
}

// ForKey returns the suites that a result of Parse gives a certificate with an RSA key, or with any other.
// A list without a suite for that key stands for the same ciphers with it, since a renewal may change the
// key's type.
func ForKey(list []uint16, rsa bool) []uint16 {
	own, other := "-ECDSA-", "-RSA-"
	if rsa {
		own, other = other, own
	}
	if slices.ContainsFunc(list, func(id uint16) bool { return strings.Contains(Name(id), own) }) {
		return list
	}
	var twins []uint16
	for _, c := range ciphers {
		isTwin := func(id uint16) bool { return strings.Replace(Name(id), other, own, 1) == c.name }
		if slices.ContainsFunc(list, isTwin) {
			twins = append(twins, c.id)
		}
	}
	return twins
}

func cipherNames() string {
	var names []string
	for i := range ciphers {
		names = append(names, ciphers[i].name)
	}
	return strings.Join(names, " ")
}

// Name returns OpenSSL's name of a cipher suite. For TLS 1.3, OpenSSL and Go use the same names.
func Name(id uint16) string {
	for i := range ciphers {
		if ciphers[i].id == id {
			return ciphers[i].name
		}
	}
	return tls.CipherSuiteName(id)
}

// AEAD returns the suites with authenticated encryption, for an RSA key or for any other. The caller must
// not change the result.
func AEAD(rsa bool) []uint16 {
	if rsa {
		return aeadRSA
	}
	return aeadECDSA
}

var (
	aeadRSA, _   = Parse("aRSA+AESGCM:aRSA+CHACHA20")
	aeadECDSA, _ = Parse("aECDSA+AESGCM:aECDSA+CHACHA20")
)

// Lenient returns the suites to offer a server whose certificate is not verified. They are all that
// package tls has and a current OpenSSL accepts, also those without forward secrecy.
func Lenient() (ids []uint16) {
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !strings.Contains(suite.Name, "_RC4_") && !strings.Contains(suite.Name, "_3DES_") {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}
