//go:build linux

package released

import (
	"slices"
	"strings"
	"testing"
)

// siteSample is a sample that a release has made from configuration files. Its archive has the directory of each
// node, with these files and the stored state. The first node's also has a backup and, without
// stored_config, a file of `write`.
type siteSample struct {
	name    string
	nodes   int    // 1 stands alone
	stored  bool   // it has stored_config
	edition string // empty: none
	top     string // lines above the first service
	faulty  bool   // it has lines that 1.9.0 accepts, and that a new site must not have
	refused bool   // the same for 2.0.0

	// withheld says that two defaults of 2.0.0 would stop a service. The site also has a classic -H. It has no
	// DNS service, for which a standalone node of 2.0.0 raises its level.
	withheld bool

	from  string // the site of 1.9.0 that was upgraded to 2.0.0; empty: it was started without state
	risen bool   // after that upgrade, its state level was raised to 12
}

var sites = []siteSample{
	// Of 1.9.0.
	{name: "alone-plain", nodes: 1},
	{name: "alone-edition-2027", nodes: 1, edition: "2027"},
	{name: "alone-stored-edition-2027.1", nodes: 1, stored: true, edition: "2027.1"},
	{name: "alone-faulty", nodes: 1, faulty: true},
	{name: "pair-plain", nodes: 2, top: "drain_timeout 0\n"},
	{name: "pair-edition-2027.1", nodes: 2, edition: "2027.1"},
	{name: "pair-stored-edition-2027", nodes: 2, stored: true, edition: "2027"},
	{name: "pair-faulty", nodes: 2, faulty: true},
	{name: "pair-stored-faulty", nodes: 2, stored: true, faulty: true},
	{name: "pair-stored-faulty-edition-2027.1", nodes: 2, stored: true, edition: "2027.1", faulty: true},
	{name: "alone-withheld", nodes: 1, withheld: true},
	{name: "pair-withheld", nodes: 2, withheld: true},
	{name: "pair-stored-withheld", nodes: 2, stored: true, withheld: true},
	{name: "three-withheld", nodes: 3, withheld: true},
	{name: "three-stored-withheld", nodes: 3, stored: true, withheld: true},

	// Of 2.0.0.
	{name: "alone-withheld-at-11", nodes: 1, withheld: true, from: "alone-withheld"},
	{name: "alone-withheld-at-12", nodes: 1, withheld: true, from: "alone-withheld", risen: true},
	{name: "pair-withheld-at-11", nodes: 2, withheld: true, from: "pair-withheld"},
	{name: "pair-withheld-at-12", nodes: 2, withheld: true, from: "pair-withheld", risen: true},
	{name: "pair-stored-withheld-at-11", nodes: 2, stored: true, withheld: true, from: "pair-stored-withheld"},
	{name: "pair-stored-withheld-at-12", nodes: 2, stored: true, withheld: true, from: "pair-stored-withheld", risen: true},
	{name: "pair-edition-2027.1-at-11", nodes: 2, edition: "2027.1", from: "pair-edition-2027.1"},
	{name: "alone-refused", nodes: 1, refused: true},
	{name: "pair-stored-refused", nodes: 2, stored: true, refused: true},
}

// siteNamed returns the site of that name.
func siteNamed(name string) siteSample {
	return sites[slices.IndexFunc(sites, func(s siteSample) bool { return s.name == name })]
}

// siteServices has a service for each case in which a default or an edition acts differently.
const siteServices = `acl proxies permit 10.0.0.0/8
service site
listen 80
http
no hash
divert method DELETE gone
server 0 address 10.0.1.1 port 80
server 1 address 10.0.1.2 port 80
server 2 address 10.0.1.3 port 80
service gone
http
respond 410
service chosen
listen 81
tracking 3600
on_down_after 4
server 0 address 10.0.1.1 port 80
service changed
listen 82
server 0 address 10.0.1.1 port 80
service kept
listen 83
on_down keep
server 0 address 10.0.1.1 port 80
service primary
listen 6379
health redis primary
server 0 address 10.0.1.1 port 6379
` + dnsService + `service behind
listen 84
http
client_from X-Forwarded-For proxies
server 0 address 10.0.1.1 port 80
service bare
listen 3128
http
server 0 address 10.0.1.1 port 80
service empty
listen 85
http
server 0 address 10.0.1.1 port 1
`

const dnsService = `service dns
protocol udp
listen 53
server 0 address 10.0.1.1 port 53
`

// classicProxy is the service "default" as the classic pen's -H makes it.
const classicProxy = "listen 3129\nhttp\nserver 0 address 10.0.1.1 port 80\n"

// withheldServices has a service that lives on `health_all_down serve`, and one on the lack of single_primary.
const withheldServices = `service failing
listen 88
health tcp
health_port 1
health_interval 0.2
server 0 address 10.0.1.1 port 80
service poolers
listen 89
health http /primary
server 0 address 10.0.1.1 port 80
server 1 address 10.0.1.2 port 80
`

// siteCommands change a site after its files have been loaded.
var siteCommands = []string{
	"service changed tracking 7200", "service changed on_down_after 9",
	"service added", "service added server 0 address 10.0.1.2 port 80", "service added listen 86",
}

// faultyServices has faults that 1.9.0 accepts with or without an edition.
const faultyServices = `service opened
listen 90
acl office permit 192.0.2.0/24
acl office deny 198.51.100.7
client_acl office
server 0 address 10.0.1.1 port 80
service front
listen 91
http
client_conn_max 20
route * site
divert method POST gone
service silent
listen 92
http
no http_errors
no header request X-Forwarded-Host
server 0 address 10.0.1.1 port 80
service careless
listen 93
timeout 3
timeout 4
health tcp
health_interval 2000
server 0 address 10.0.1.1 port 80 prio 1
server 1 address 10.0.1.2 port 80 prio 2
`

// These are the faults that 1.9.0 accepts only without an edition.
const (
	misplacedACL = "acl staff permit 192.0.2.0/24\nclient_acl staff\n"
	idleCA       = "service clear\nlisten 94\nssl_servers_ca_file ca.pem\nserver 0 address 10.0.1.1 port 80\n"
)

// refusedServices has the faults that 2.0.0 accepts.
const refusedServices = `service patterns
listen 95
http
path /admin/.* client_acl proxies
path /admin/:id/delete deny
path /files deny if header !X-Token
header request set X-Staff 1 if client proxies
header response set X-Frame-Options "DENY"
header response set X-Content-Type-Options nosniff always
server 0 address 10.0.1.1 port 80
service worded
listen 96
http
respond 403 unless client proxies
service limited
listen 97
http
conn_max 2
route * bare
service keyed
listen 98
http
auth bearer quoted.keys
path /feed deny if header User-Agent in crawlers.txt
server 0 address 10.0.1.1 port 80
service vault
server 0 address 10.0.1.1 port 80
service raw
listen 8443
route vault.test vault
service decrypting
listen 8444
http
ssl_certificate site.pem
route vault.test vault
defaults
route site.test bare
service redirecting
listen 99
http
redirect https
`

// siteFiles returns the files that the lines of a site may name.
func siteFiles(t testing.TB) map[string]string {
	return map[string]string{
		"ca.pem":       certificate(t),
		"site.pem":     certificate(t),
		"quoted.keys":  "quoted \"0123456789abcdef0123\"\nplain fedcba9876543210fedc\n",
		"crawlers.txt": "Some\u00a0Bot\n\u201cOtherBot\u201d\nUser-agent: GPTBot\ncurl\n",
	}
}

// text returns the lines that all nodes of the site share.
func (s siteSample) text() string {
	switch {
	case s.edition != "" && s.faulty:
		return "edition " + s.edition + "\n" + s.top + siteServices + faultyServices
	case s.edition != "":
		return "edition " + s.edition + "\n" + s.top + siteServices
	case s.withheld:
		return classicProxy + strings.Replace(siteServices, dnsService, "", 1) + withheldServices
	case s.refused:
		return siteServices + refusedServices
	case s.faulty:
		return s.top + misplacedACL + siteServices + faultyServices + idleCA
	}
	return s.top + siteServices
}
