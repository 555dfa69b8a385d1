//go:build linux

package released

import "pen/test/lib/rig"

// level7 are the commands for those things of state level 7 that one command stores.
var level7 = []string{
	"service cache single_primary", "service cache retries 3", "service db on_down_after 30",
	"service shop client_from X-Forwarded-For office", "service shop request_rate 700/10 count",
	"service shop header request set X-Subject $client_cert_dn",
}

// withRevocations is a service whose revocation list exists only in a revision when the sample is
// opened. The settings before it let the service order a wildcard from a CA that does not exist.
const (
	withDNSChallenge = "acme_dns rfc2136 127.0.0.1:1\nacme_dns_key_file dns.tsig\nacme_dns_domains example.org\nacme_dns_delay 7\nacme_eab_file ca.eab\n" +
		"acme_account a@example.org\nacme_server https://127.0.0.1:1/directory\n"
	withRevocations = "service guarded\nlisten 444\nacme *.example.org\nssl_ca_file ca.pem\nssl_client_certificate require\nssl_crl_file revoked.pem\n"
)

// writeLevel7Files writes the files that those lines name.
func (p *place) writeLevel7Files(dir string) {
	ca := certificate(p.t)
	for name, text := range map[string]string{
		"ca.pem": ca, "revoked.pem": rig.RevocationList(p.t, ca), "dns.tsig": "hmac-sha256:pen:c2VjcmV0\n", "ca.eab": "id c2VjcmV0\n",
	} {
		rig.WriteFile(p.t, dir, name, text)
	}
}
