package config

import (
	"errors"
	"strings"
	"testing"
)

func TestObsoleteWordsOfTLSAreTakenWithANotice(t *testing.T) {
	line, err := ParseArgs([]string{"-Z", "-L", "tls1", "8080", "10.0.0.1:80"})
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "notices", line.Notices, []string{
		"TLS 1.2 and 1.3 need no workarounds; -Z does nothing",
		"TLS 1.2 and 1.3 are used regardless of -L; see ssl_option",
	})
	statements := read(t, "listen 8080\nserver 0 address 10.0.0.1 port 80\nssl_option no_sslv3\nssl_option cipher_server_preference\n"+
		"ssl_option no_tlsv1.2\nssl_client_renegotiation_interval 3600\n")
	var got []string
	for _, f := range (Checker{}).Examine(plan(t, statements), statements) {
		got = append(got, f.Severity+": "+f.What)
	}
	equal(t, "findings", got, []string{
		"warning: ssl_option has no effect without ssl_certificate",
		`warning: "ssl_option no_sslv3" does nothing: only TLS 1.2 and 1.3 are supported`,
		`warning: "ssl_option cipher_server_preference" does nothing: the best cipher that suits both machines is taken anyway`,
		`warning: "ssl_client_renegotiation_interval 3600" does nothing: clients cannot renegotiate at all`,
	})
}

func TestCheckOfTLS(t *testing.T) {
	const rest = "listen 8080\nserver 0 address 10.0.0.1 port 80\n"
	bad := errors.New("read /c: no such file or directory")
	for text, want := range map[string]string{
		"ssl_key /k":                     "error: ssl_key has no effect without ssl_certificate",
		"ssl_client_certificate require": "error: ssl_client_certificate has no effect without ssl_certificate",
		"ssl_sni_path /d":                "warning: ssl_sni_path has no effect without ssl_certificate", // a classic file
		"ssl_certificate /c":             "error: read /c: no such file or directory",
		"ssl_certificate /c\nssl_client_certificate request": "error: ssl_client_certificate needs the clients' CAs, since the system's admit nobody: name them with ssl_ca_file, or -G\n" +
			"error: read /c: no such file or directory",
	} {
		statements := read(t, rest+text+"\n")
		check := Checker{Machine: func(p *Plan, _ Faults) []Problem {
			s := p.View.Service("")
			if s.TLS.Certificate == "" {
				return nil
			}
			return []Problem{{Service: s.Name, Keyword: "ssl_certificate", Err: bad}}
		}}
		var got []string
		for _, f := range check.Examine(plan(t, statements), statements) {
			got = append(got, f.Severity+": "+f.What)
		}
		if all := strings.Join(got, "\n"); all != want {
			t.Errorf("%s: got %s, want %s", text, all, want)
		}
	}
}

func TestClientCertificatesNeedACA(t *testing.T) {
	const site = "listen 443, server a 10.0.0.1:80, ssl_certificate /c, ssl_client_certificate require"
	wantReport(t, site, "needs the clients' CAs", true)
	for _, line := range []string{"ssl_ca_file /ca", "ssl_ca_path /cas", "ssl_sni_path /names"} {
		wantReport(t, site+", "+line, "", false)
	}
	for args, ok := range map[string]bool{"-R": false, "-R -G /ca": true} {
		line, err := ParseArgs(strings.Fields(args + " -E /c 443 10.0.0.1:80"))
		if err != nil {
			t.Fatal(err)
		}
		if got := (Checker{Starting: true}).Check(t.Context(), line); got.OK() != ok {
			t.Errorf("a classic start with %s: got %v, want no error: %t", args, got, ok)
		}
	}
}

func TestAListWithoutCiphersIsAFault(t *testing.T) {
	for list, want := range map[string]int{"ECDHE+RSA+AESGCM": 1, "ECDHE+aRSA+AESGCM": 0} {
		statements := read(t, "listen 443\nssl_certificate /a.pem\nserver a 10.0.0.1:80\nssl_ciphers "+list+"\n")
		equal(t, list, len(Checker{}.Examine(plan(t, statements), statements).Strict()), want)
	}
}
