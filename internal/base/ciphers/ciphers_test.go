package ciphers

import (
	"crypto/tls"
	"flag"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "ask openssl again for the lists in "+recorded)

// recorded has a line for each cipher list: the list, a tab, and those of pen's suites that
// `openssl ciphers -s -tls1_2 LIST` prints.
const recorded = "testdata/openssl.txt"

func TestListsMeanWhatTheyMeanToOpenSSL(t *testing.T) {
	text, err := os.ReadFile(recorded)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for line := range strings.Lines(string(text)) {
		list, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if *update {
			want = askOpenSSL(t, list)
			lines = append(lines, strings.TrimSpace(list+"\t"+want)+"\n")
		}
		ids, _ := Parse(list)
		var names []string
		for _, id := range ids {
			names = append(names, Name(id))
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s:\ngot  %s\nwant %s", list, got, want)
		}
	}
	if *update {
		if err := os.WriteFile(recorded, []byte(strings.Join(lines, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// askOpenSSL returns those of pen's suites that the installed OpenSSL selects with a list.
func askOpenSSL(t *testing.T, list string) string {
	out, err := exec.Command("openssl", "ciphers", "-s", "-tls1_2", list).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "no cipher match") {
		t.Fatalf("%s: %v: %s", list, err, out)
	}
	selected := strings.Split(strings.TrimSpace(string(out)), ":")
	ours := slices.DeleteFunc(strings.Fields(cipherNames()), func(name string) bool { return !slices.Contains(selected, name) })
	return strings.Join(ours, " ")
}

func TestAEADSuitesFitTheKey(t *testing.T) {
	for rsa, key := range map[bool]string{true: "-RSA-", false: "-ECDSA-"} {
		ids := AEAD(rsa)
		unfit := func(id uint16) bool { return !strings.Contains(Name(id), key) || strings.HasSuffix(Name(id), "-SHA") }
		if len(ids) != 3 || slices.ContainsFunc(ids, unfit) {
			t.Errorf("rsa %t: got %x, want GCM and ChaCha20 for that key", rsa, ids)
		}
	}
}

func TestAListWithoutASuiteForTheKeyStandsForItsCiphers(t *testing.T) {
	const mixed = "ECDHE-ECDSA-AES128-SHA:ECDHE-RSA-AES256-SHA"
	for _, c := range []struct {
		list string
		rsa  bool
		want string
	}{
		{"aRSA+AESGCM", false, "aECDSA+AESGCM"},
		{"aECDSA+CHACHA20", true, "aRSA+CHACHA20"},
		{"aRSA+AESGCM", true, "aRSA+AESGCM"},
		{mixed, false, mixed},
		{mixed, true, mixed},
		{"", true, ""},
	} {
		list, _ := Parse(c.list)
		want, _ := Parse(c.want)
		if got := ForKey(list, c.rsa); !slices.Equal(got, want) || (got == nil) != (want == nil) {
			t.Errorf("%q, RSA %t: got %v, want %v", c.list, c.rsa, got, want)
		}
	}
}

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
