//go:build linux

package main

import (
	"regexp"
	"slices"
)

// A request is what a client does on its new connection.
type request string

const (
	get         request = "get"
	resume      request = "resume"      // with the TLS session of the previous connection
	certificate request = "certificate" // with a client certificate
	post        request = "post"
	expect      request = "expect" // a POST that waits for 100 Continue
)

// answer is the body that the server returns.
func (r request) answer() string {
	if r == post || r == expect {
		return "oka=1"
	}
	return "ok"
}

// A visit is a request over a version of TLS, or none. The proxy limits the version, so that the
// clients keep their options.
type visit struct {
	name    string
	tls     string
	request request
}

var visits = []visit{
	{"plain", "", get},
	{"plain POST", "", post},
	{"plain Expect", "", expect},
	{"TLS 1.2", "1.2", get},
	{"TLS 1.2 resumed", "1.2", resume},
	{"TLS 1.2 certificate", "1.2", certificate},
	{"TLS 1.2 POST", "1.2", post},
	{"TLS 1.3", "1.3", get},
	{"TLS 1.3 resumed", "1.3", resume},
	{"TLS 1.3 certificate", "1.3", certificate},
	{"TLS 1.3 POST", "1.3", post},
	{"TLS 1.3 Expect", "1.3", expect},
}

// A server is a port of programs/server.py, and the way in which a proxy forwards to it.
type server struct {
	name                    string
	Port                    int
	Nagle, TLS, ProxyHeader bool
	Relayed                 bool // the proxy does not parse HTTP
}

var servers = []server{
	{name: "TCP_NODELAY", Port: 8000},
	{name: "Nagle", Port: 8001, Nagle: true},
	{name: "Nagle with TLS", Port: 8002, Nagle: true, TLS: true},
	{name: "Nagle with PROXY", Port: 8003, Nagle: true, ProxyHeader: true},
	{name: "Nagle as TCP", Port: 8004, Nagle: true, Relayed: true},
	{name: "Nagle as TCP with TLS and PROXY", Port: 8005, Nagle: true, TLS: true, ProxyHeader: true, Relayed: true},
}

// A benchCase is a row of the result.
type benchCase struct {
	client *client
	visit  visit
	server server
}

func (c benchCase) String() string { return c.client.name + ", " + c.visit.name + ", " + c.server.name }

// knownLags matches the cases in which pen is behind. bench/README.md has their causes.
var knownLags = regexp.MustCompile(`^(wget, TLS 1\.3|(curl|Java), TLS 1\.2 resumed)`)

// maxLag returns the milliseconds by which pen's median may exceed the better peer's.
func (c benchCase) maxLag() float64 {
	switch {
	case knownLags.MatchString(c.String()):
		return 35 // a delayed acknowledgement on top of the known lag still fails the run
	case c.server.TLS:
		return 12 // pen's P-384 costs up to 7 more than the peers' X25519
	}
	return 5
}

// selectCases returns the combinations whose names match.
func selectCases(pattern *regexp.Regexp) (all []benchCase) {
	for _, client := range clients() {
		for _, visit := range visits {
			for _, server := range servers {
				if c := (benchCase{client, visit, server}); !slices.Contains(client.lacks, visit.request) && pattern.MatchString(c.String()) {
					all = append(all, c)
				}
			}
		}
	}
	return all
}
