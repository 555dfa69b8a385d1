package checks

import (
	"errors"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

func TestObsoleteWordsOfTLSAreTakenWithANotice(t *testing.T) {
	line, err := config.ParseArgs([]string{"-Z", "-L", "tls1", "8080", "10.0.0.1:80"})
	if err != nil {
		t.Fatal(err)
	}
	fixture.Equal(t, "notices", line.Notices, []string{
		"TLS 1.2 and 1.3 need no workarounds; -Z does nothing",
		"TLS 1.2 and 1.3 are used regardless of -L; see ssl_option",
	})
	var got []string
	for _, f := range examined(t, "listen 8080\nserver 0 address 10.0.0.1 port 80\nssl_option no_sslv3\nssl_option cipher_server_preference\n"+
		"ssl_option no_tlsv1.2\nssl_client_renegotiation_interval 3600\n") {
		got = append(got, f.Severity+": "+f.What)
	}
	fixture.Equal(t, "findings", got, []string{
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
		check := Checker{Machine: func(p *config.Plan, _ Faults) []config.Problem {
			s := p.View.Service("")
			if s.TLS.Certificate == "" {
				return nil
			}
			return []config.Problem{{Service: s.Name, Keyword: "ssl_certificate", Err: bad}}
		}}
		var got []string
		for _, f := range check.Examine(load(t, rest+text+"\n")) {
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
		line, err := config.ParseArgs(strings.Fields(args + " -E /c 443 10.0.0.1:80"))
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
		fixture.Equal(t, list, len(examined(t, "listen 443\nssl_certificate /a.pem\nserver a 10.0.0.1:80\nssl_ciphers "+list+"\n").Strict()), want)
	}
}

const (
	tlsFront    = "service front; listen 443; http; ssl_certificate /c; "
	plainFront  = "service plain; listen 80; http; "
	siteTarget  = "; service site; server a 10.0.0.1:80"
	adminTarget = "; service admin; server a 10.0.0.2:80"
	vaultTarget = "; service vault; server a 10.0.0.3:8200"
	ofStaff     = "; ssl_client_certificate require; ssl_ca_file /staff"
)

// expectFindings fails unless the first finding of each text contains the wanted words, or there is none
// for "". Semicolons separate the lines.
func expectFindings(t *testing.T, cases [][2]string) {
	t.Helper()
	for _, c := range cases {
		text, want := c[0], c[1]
		got := examined(t, strings.ReplaceAll(text, "; ", "\n")+"\n")
		if want == "" && len(got) > 0 {
			t.Errorf("%s: got %v, want no finding", text, got)
		}
		if want != "" && (got.OK() || !strings.Contains(got.Err().Error(), want)) {
			t.Errorf("%s: got %v, want an error with %q", text, got, want)
		}
	}
}

func TestCheckOfClientCertificatesByName(t *testing.T) {
	const byName = tlsFront + "route admin.test admin"
	const inDefaults = "defaults; route admin.test admin; " + tlsFront + plainFront
	expectFindings(t, [][2]string{
		{byName + adminTarget + ofStaff + "; ssl_crl_file /list", ""},
		{byName + adminTarget + "; ssl_client_certificate request; ssl_ca_path /cas", ""},
		{"service front; listen 443; ssl_certificate /c; route *.test admin" + adminTarget + ofStaff, ""},
		{byName + "; ssl_client_certificate request; ssl_ca_file /all" + adminTarget + ofStaff, ""},
		{byName + ofStaff + adminTarget + "; ssl_client_certificate require", ""},
		{byName + ofStaff + adminTarget + "; ssl_ca_file /staff", ""},
		{byName + adminTarget + "; listen 8443; ssl_certificate /c; ssl_ca_file /chain; ssl_client_certificate off", ""},
		{byName + adminTarget + "; ssl_client_certificate require", "needs the clients' CAs"},
		{byName + adminTarget + "; ssl_ca_file /staff", "ssl_ca_file has no effect without `ssl_client_certificate require`"},
		{byName + "; ssl_ca_file /staff; ssl_client_certificate off" + adminTarget + "; ssl_ca_file /staff", "ssl_ca_file has no effect"},
		{byName + ofStaff + adminTarget + "; ssl_crl_file /list", "ssl_crl_file has no effect without ssl_client_certificate"},
		{byName + ofStaff + adminTarget + "; ssl_client_certificate require; ssl_crl_file /list", "needs the CAs that have signed it"},

		// A second way.
		{byName + "; route admin.test/api site" + adminTarget + ofStaff + siteTarget + ofStaff, ""},
		{byName + "; route www.test/admin admin" + adminTarget + ofStaff, "route www.test/admin: the handshake cannot know"},
		{byName + "; route */admin admin" + adminTarget + ofStaff, "route */admin: the handshake cannot know"},
		{tlsFront + "route */admin admin" + ofStaff + adminTarget + ofStaff, ""},
		{tlsFront + "route */admin admin; ssl_client_certificate request; ssl_ca_file /staff" + adminTarget + ofStaff, ""},
		{tlsFront + "route */admin admin; ssl_client_certificate request; ssl_ca_file /all" + adminTarget + ofStaff, "cannot know"},
		{byName + "; server a 10.0.0.9:80; divert method PUT admin" + adminTarget + ofStaff, "divert method PUT: the handshake cannot know"},
		{tlsFront + "route admin* admin; route *.example.com site" + adminTarget + ofStaff + siteTarget, "lets requests bypass route admin*"},
		{inDefaults + "redirect https" + adminTarget + ofStaff, ""},
		{inDefaults + "server a 10.0.0.9:80" + adminTarget + ofStaff + "; redirect https", ""},
		{inDefaults + "server a 10.0.0.9:80" + adminTarget + ofStaff, "this port has no TLS"},
		{byName + "; service tcp; listen 444; route * admin" + adminTarget + ofStaff, "would bypass ssl_client_certificate"},
		{byName + adminTarget + ofStaff + "; listen 8080; http", "listen: service admin requires a client certificate"},

		// A line of defaults leaves a site alone that nobody reaches with TLS.
		{"defaults" + ofStaff + "; " + byName + "; " + plainFront + "route * site" + adminTarget + siteTarget, ""},
		{"defaults" + ofStaff + "; " + byName + "; " + plainFront + "route * admin" + adminTarget, "this port has no TLS"},
	})
}

func TestCheckOfPassthrough(t *testing.T) {
	const passing = tlsFront + "route vault.test vault passthrough"
	const ssh = tlsFront + "route @nontls vault"
	const inDefaults = "defaults; route vault.test vault passthrough; " + tlsFront + plainFront
	cases := [][2]string{
		{passing + "; route www.test site; route *.test/api site" + vaultTarget + siteTarget + "; path /a deny", ""},
		{"service front; listen 443; route vault.test vault passthrough" + vaultTarget, ""},
		{"service front; listen 443; ssl_certificate /c; route vault.test vault passthrough" + vaultTarget + "; maintenance", ""},
		{passing + vaultTarget + "; health https /", ""},
		{passing + "; route vault.test/ui site" + vaultTarget + siteTarget, "route vault.test/ui can never match, since route vault.test has passthrough"},
		{tlsFront + "route *.test vault passthrough; route a.test/ui site" + vaultTarget + siteTarget, "add a route for a.test without a path"},
		{tlsFront + "route *.test vault passthrough; route a.test/ui site; route a.test site" + vaultTarget + siteTarget, ""},
		{passing + "; route */admin closed" + vaultTarget + "; service closed; respond 403", "passthrough hides their paths"},
		{tlsFront + "route 10.0.0.9 vault passthrough" + vaultTarget, "send no address as a name"},
		{tlsFront + "route a.test front passthrough", "cannot have http"},
		{inDefaults + "redirect https" + vaultTarget, ""},
		{inDefaults + "server a 10.0.0.9:80" + vaultTarget, "passthrough needs ssl_certificate"},

		// The servers behind passthrough expect TLS, so they get nothing that a listener has decrypted.
		{passing + "; route other.test vault" + vaultTarget, "route other.test would send plain text to service vault"},
		{passing + "; server a 10.0.0.9:80; divert method PUT vault" + vaultTarget, "divert method PUT would send plain text"},
		{passing + "; service b; listen 444; ssl_certificate /c; route * vault" + vaultTarget, "route * would send plain text"},
		{passing + "; route other.test vault passthrough; route @nontls vault" + vaultTarget, ""},
		{passing + "; service b; listen 444; route * vault" + vaultTarget, ""},
		{passing + "; " + plainFront + "route vault.test vault; redirect https" + vaultTarget, ""},
		{ssh + "; route ssh.test vault" + vaultTarget, ""},

		// So do the servers of a name on a port without TLS and http.
		{tlsFront + "route vault.test vault; service b; listen 444; route vault.test vault" + vaultTarget, "route vault.test would send plain text"},
		{passing + "; service b; listen 444; route vault.test vault" + vaultTarget, ""},
		{tlsFront + "route vault.test vault; service b; listen 444; route * vault" + vaultTarget, ""},
		{tlsFront + "route vault.test vault; service b; listen 444; route @nontls vault" + vaultTarget, ""},
		{tlsFront + "route vault.test vault; " + plainFront + "route vault.test vault" + vaultTarget, ""},
	}
	for _, front := range []string{passing, ssh} {
		for _, line := range []string{"path /a deny", "auth basic /users", "body_max 1", "request_rate 1/1", ofStaff[2:]} {
			cases = append(cases, [2]string{front + "; " + line + vaultTarget, "move it to the targets of the other routes"})
		}
		for _, line := range []string{"path /a deny", "auth basic /users", "body_max 1", "request_rate 1/1", "respond 403"} {
			cases = append(cases, [2]string{front + vaultTarget + "; " + line, "needs http"})
		}
		cases = append(cases,
			[2]string{front + vaultTarget + ofStaff, "cannot have ssl_client_certificate"},
			[2]string{front + vaultTarget + "; ssl_servers verify", "cannot have http, ssl_certificate or ssl_servers"},
			[2]string{front + "; maintenance" + vaultTarget + "; maintenance; proxy_out v2", ""},
		)
	}
	expectFindings(t, cases)
}

func TestCAsAloneAreRefused(t *testing.T) {
	const (
		site    = "service site; listen 443; ssl_certificate /c; server a 10.0.0.1:80"
		other   = "; service other; listen 444; ssl_certificate /c; server a 10.0.0.1:80"
		require = "; ssl_client_certificate require"
		off     = "; ssl_client_certificate off"
	)
	expectFindings(t, [][2]string{
		{site + "; ssl_ca_file /staff", "service site: ssl_ca_file alone admits every client"},
		{site + "; ssl_ca_path /cas", "service site: ssl_ca_path alone admits every client"},
		{site + ofStaff + other + "; ssl_ca_file /staff", "service other: ssl_ca_file alone"},
		{"defaults; ssl_ca_file /staff; " + site, "ssl_ca_file alone"},
		{site + ofStaff, ""},
		{site + "; ssl_ca_file /chain; ssl_client_certificate off", ""},
		{"defaults; ssl_ca_file /staff; " + site + require + other, "service other: ssl_ca_file alone"},
		{"defaults; ssl_ca_file /staff; " + site + require + other + off, ""},
		{"defaults; ssl_ca_file /staff" + off + "; " + site + require + other, ""},
		{"defaults; ssl_ca_file /staff; " + site + require + "; service plain; listen 80; server a 10.0.0.1:80", ""},
		{"defaults; ssl_ca_file /staff; " + site + "; no ssl_ca_file" + other + require, ""},
	})
}

func TestTheBriefSettingsSayThatCAsOnlyCompleteTheChain(t *testing.T) {
	for _, cas := range []string{"ssl_ca_file /chain", "ssl_sni_path /names"} {
		p := running(t, "listen 443; ssl_certificate /c; ssl_client_certificate off; "+cas)
		var text strings.Builder
		if err := config.WriteBrief(&text, p.View, p.Local, CommentOutIdle); err != nil || !strings.Contains(text.String(), "\nssl_client_certificate off\n") {
			t.Errorf("%s: got %q, %v, want the line in it", cas, text.String(), err)
		}
	}
}
