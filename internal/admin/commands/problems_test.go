package commands

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/internal/admin/facts"
	"pen/internal/admin/metrics"
	"pen/vip"
)

// listed returns a line for each problem.
func listed(all []facts.Problem) (lines []string) {
	for _, p := range all {
		lines = append(lines, fmt.Sprintf("%s %s %s", p.Level(), p.Kind, p))
	}
	return lines
}

// serviceOf returns the facts of a service with servers in these conditions.
func serviceOf(conditions ...facts.Condition) facts.Service {
	s := facts.Service{Name: "web", State: "open"}
	for i, c := range conditions {
		s.Servers = append(s.Servers, facts.Server{Number: i, Address: "a:80", Condition: c, Text: c.Text(time.Now())})
		if c.GetsClients() {
			s.Usable++
		}
	}
	s.Text = servedText(&s)
	return s
}

var (
	isUp      = facts.Condition{State: "up"}
	isRefused = facts.Condition{State: "failed", Seconds: 5, Why: "connection_refused"}
)

func TestProblemsOfAService(t *testing.T) {
	var (
		unwell  = facts.Condition{State: "failed", Seconds: 5, Why: "HTTP_503"}
		replica = facts.Condition{State: "failed", Why: "a_standby,_not_the_primary", Replica: true}
	)
	const refused = "warning server_down web: server 0 (a:80) failed 5 s ago: connection refused"
	ignored := func(s *facts.Service) { s.ChecksIgnored = true }
	times := func(ms ...int64) func(*facts.Service) {
		return func(s *facts.Service) {
			for i := range ms {
				s.Servers[i].FirstByte, s.Servers[i].FirstByteUS = ms[i], 1000*ms[i]
			}
			markSlow(s.Servers, func(server int) bool { return server == 3 })
		}
	}
	for _, tt := range []struct {
		name      string
		service   facts.Service
		change    func(*facts.Service)
		emergency bool
		text      string
		want      []string
	}{
		{name: "well", service: serviceOf(isUp), text: "ok served"},
		{name: "drained", service: serviceOf(isUp, facts.Condition{State: "drain"}), text: "ok served by 1 of 2 servers"},
		{name: "one down", service: serviceOf(isRefused, isUp), text: "warning served by 1 of 2 servers", want: []string{refused}},
		{
			name: "none left", service: serviceOf(isRefused, facts.Condition{State: "maint"}), text: "critical not served: none of 2 servers is available",
			want: []string{"critical no_server web: not served: none of 2 servers is available", refused},
		},
		{
			name: "emergency", service: serviceOf(isRefused), emergency: true, text: "warning served only by the emergency server",
			want: []string{"warning emergency_only web: served only by the emergency server", refused},
		},
		{name: "primary and replica", service: serviceOf(isUp, replica), text: "ok served"},
		{
			name: "no primary", service: serviceOf(isRefused, replica), text: "critical not served: no server is the primary",
			want: []string{"critical no_server web: not served: no server is the primary", refused},
		},
		{
			name: "checks ignored", service: serviceOf(isRefused, unwell), change: ignored,
			text: "warning all servers fail their health checks; clients are sent to them anyway",
			want: []string{
				"warning checks_ignored web: all servers fail their health checks; clients are sent to them anyway",
				refused, "warning server_down web: server 1 (a:80) failed 5 s ago: HTTP 503",
			},
		},
		{
			name: "checks ignored, and nothing listens", service: serviceOf(isRefused), change: ignored,
			text: "critical its server fails its health checks; clients are sent to it anyway",
			want: []string{"critical checks_ignored web: its server fails its health checks; clients are sent to it anyway", refused},
		},
		{
			name: "full", service: serviceOf(isUp), change: func(s *facts.Service) { s.State, s.Connections, s.Limit, s.Waiting = "full", 5, 5, 2 },
			text: "critical full: 5 of 5 connection slots are in use",
			want: []string{"critical service_full web: full: 5 of 5 connection slots are in use, and 2 clients wait"},
		},
		{
			name: "one slow, one slow long ago", service: serviceOf(isUp, isUp, isUp, isUp), change: times(3, 1500, 3, 2000), text: "warning served",
			want: []string{"warning server_slow web: server 1 (a:80) is slow: it responds after 1.5 s, the others typically after 3 ms"},
		},
		{
			name: "respond 503", service: serviceOf(isUp), change: func(s *facts.Service) { s.Responds = 503 },
			text: "critical not served: respond answers with 503 instead of the servers",
			want: []string{"critical fixed_response web: not served: respond answers with 503 instead of the servers"},
		},
		{name: "made to respond", service: serviceOf(), change: func(s *facts.Service) { s.Responds, s.Serverless = 503, true }, text: "ok answers every request with 503"},
		{
			name: "all denied", service: serviceOf(isUp), change: func(s *facts.Service) { s.DeniesAll, s.RefusedShare = true, 1 },
			text: "critical not served: client_acl denies every client", want: []string{"critical all_denied web: not served: client_acl denies every client"},
		},
		{name: "some fail", service: serviceOf(isUp), change: func(s *facts.Service) { s.ErrorShare, s.RefusedShare = 0.5, 0.5 }, text: "ok served"},
		{
			name: "maintenance", service: serviceOf(isRefused), change: func(s *facts.Service) { s.Maintenance, s.ErrorShare = "in maintenance", 1 },
			text: "warning in maintenance", want: []string{refused},
		},
		{
			name: "no certificate", service: serviceOf(isUp), change: func(s *facts.Service) {
				s.RefusedShare, s.Certificates = 1, []facts.Certificate{{Name: "a.test", State: facts.CertificateMissing, Failures: 1}}
			},
			text: "critical no valid certificate for a.test", want: []string{"critical acme web: a.test has no certificate yet"},
		},
		{
			name: "expired file", service: serviceOf(isUp), change: func(s *facts.Service) {
				s.FileCertificate = &facts.Certificate{Name: "a.test", State: facts.CertificateExpired}
			},
			text: "critical no valid certificate for a.test", want: []string{"critical certificates web: the certificate of a.test expired 0 s ago"},
		},
		{name: "a backup waits", service: serviceOf(isUp, isUp), change: func(s *facts.Service) { s.Servers[1].Backup = true }, text: "ok served"},
		{
			name: "a backup serves", service: serviceOf(isRefused, isUp), change: func(s *facts.Service) { s.Servers[1].Backup = true },
			text: "warning served only by backup servers", want: []string{refused},
		},
		{name: "all slow", service: serviceOf(isUp, isUp), change: times(900, 1500), text: "ok served"},
		{name: "slower, but fast enough", service: serviceOf(isUp, isUp), change: times(1, 80), text: "ok served"},
	} {
		if tt.change != nil {
			tt.change(&tt.service)
		}
		tt.service.EmergencyOnly = tt.emergency
		tt.service.Text = servedText(&tt.service)
		n := &facts.Node{Services: []facts.Service{tt.service}}
		setProblems(n, nil, nil)
		if diff := cmp.Diff(tt.want, listed(n.Problems)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
		if got := fmt.Sprint(n.Services[0].Level, " ", n.Services[0].Text); got != tt.text {
			t.Errorf("%s: the service is %q, want %q", tt.name, got, tt.text)
		}
	}
}

func TestProblemsOfACluster(t *testing.T) {
	firewall := facts.Problem{Kind: "firewall", Severe: true, Node: "pen1", Service: "web", Text: "port 80 is dropped"}
	noQuorum := func(s *clusterStatus) {
		s.Members[2].Alive, s.Members[2].Heard, s.Quorum, s.LiveVoters = false, s.Now.Add(-7*time.Second), false, 1
	}
	const silent = "warning node_down pen3: has not responded for 7 s"
	for _, tt := range []struct {
		name    string
		change  func(*clusterStatus)
		ofNodes []facts.Problem
		text    string
		want    []string
	}{
		{name: "well", change: func(*clusterStatus) {}, text: "ok served"},
		{name: "drained", change: func(s *clusterStatus) { s.Members[2].Eligible, s.Members[2].Drained = false, true }, text: "ok served"},
		{name: "past incidents", text: "ok served", change: func(s *clusterStatus) {
			s.Address.Losses, s.Address.Conflicts = 3, []vip.Conflict{{Last: s.Now.Add(-time.Hour)}, {Last: s.Now, Remnant: true}}
		}},
		{
			name: "no quorum", change: func(s *clusterStatus) { noQuorum(s); s.Members[0].Holding = false },
			text: "critical not served here: this node has no majority, and cannot tell whether another holds the address",
			want: []string{
				"critical no_holder not served here: this node has no majority, and cannot tell whether another holds the address",
				"critical no_quorum no quorum, 1 of 3 nodes alive",
				silent,
			},
		},
		{
			name: "the holder lacks an address", text: "critical not served: no node holds 10.0.0.11",
			change: func(s *clusterStatus) { s.Members[0].Addresses.Unheld = []netip.Addr{netip.MustParseAddr("10.0.0.11")} },
			want:   []string{"critical address_unheld not served: no node holds 10.0.0.11"},
		},
		{name: "a standby would lack one", text: "ok served", change: func(s *clusterStatus) {
			s.Members[2].Addresses.Unheld = []netip.Addr{netip.MustParseAddr("10.0.0.11")}
		}},
		{name: "held without a quorum", change: noQuorum, text: "ok served", want: []string{"warning no_quorum no quorum, 1 of 3 nodes alive", silent}},
		{
			name: "the holder's firewall", change: func(*clusterStatus) {}, ofNodes: []facts.Problem{firewall}, text: "critical not served: port 80 is dropped",
			want: []string{"critical firewall pen1: web: port 80 is dropped"},
		},
	} {
		s := three()
		tt.change(s)
		s.dropStaleHolders()
		n := &facts.Node{Cluster: &facts.Cluster{Addresses: []string{"10.0.0.10"}}, Services: []facts.Service{serviceOf(isUp)}}
		setProblems(n, s, append(tt.ofNodes, s.ownProblems()...))
		if diff := cmp.Diff(tt.want, listed(n.Problems)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
		if got := fmt.Sprint(n.Services[0].Level, " ", n.Services[0].Text); got != tt.text {
			t.Errorf("%s: the service is %q, want %q", tt.name, got, tt.text)
		}
	}
}

// A script may read only the keys severe, service and text.
func TestTheTextOfAProblemNamesItsMember(t *testing.T) {
	s := three()
	s.Members[2].Alive, s.Members[2].Heard = false, s.Now.Add(-7*time.Second)
	const want = "node pen3 has not responded for 7 s"
	if got := s.problems(false); len(got) != 1 || got[0].Text != want {
		t.Errorf("got %#v, want the text %q", got, want)
	}
}

func TestOnlyThePageCutsTheListShort(t *testing.T) {
	conditions := []facts.Condition{isUp}
	for range 100 {
		conditions = append(conditions, isRefused)
	}
	n := &facts.Node{Services: []facts.Service{serviceOf(conditions...)}}
	setProblems(n, nil, nil)
	var set metrics.Set
	problemMetrics(&set, n)
	figures(t, "100 servers down", parsed(t, &set), map[string]float64{
		"pen_problems[level:warning]": 100, "pen_problems[level:critical]": 0, "pen_service_servers_usable[service:web]": 1,
		"pen_problem[kind:server_down level:warning server:100 service:web]": 1,
	})
	if got := shorten(n.Problems); len(got) != maxProblems+1 || !strings.HasPrefix(got[maxProblems].Text, "and 80 more") {
		t.Errorf("%d problems, the last %+v", len(got), got[len(got)-1])
	}
}

func TestDoctorListsEachProblemOnce(t *testing.T) {
	got := withProblems(
		[]facts.Problem{{Check: "clock", Node: "pen1", Text: "late"}, {Kind: "open_files", Check: "open files", Node: "pen2", Text: "few", Severe: true}},
		[]facts.Problem{{Kind: facts.NoServer, Severe: true, Service: "db", Text: "none"}, {Kind: "open_files", Node: "pen2", Text: "few"}},
	)
	want := []facts.Problem{
		{Kind: facts.NoServer, Service: "db", Text: "db: none", Severe: true},
		{Check: "clock", Node: "pen1", Text: "late"},
		{Kind: "open_files", Check: "open files", Node: "pen2", Text: "few"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestTheRemedyFitsTheFailureOfAnOrder(t *testing.T) {
	for failure, want := range map[string]string{
		"challenge http-01: connection: refused":                                     "the CA reaches a.test",
		"account: performing request: dial tcp 192.0.2.1:443: i/o timeout":           "can connect to the CA",
		"account: performing request: x509: certificate signed by unknown authority": "acme_ca_file",
		"acme_dns: /hook present: the program did not end in time, and was killed":   "the program of acme_dns",
		"acme_dns: no name server of _acme-challenge.a.test. answers: i/o timeout":   "set acme_dns_delay",
		"acme_dns: ask the resolver for a CNAME: server misbehaving":                 "the nodes' resolver",
		"wait for DNS: ns2.test. still lacks the new value":                          "set acme_dns_delay",
		"challenge dns-01: unauthorized: no TXT record":                              "the zone that the CA sees",
		"account: externalAccountRequired: no binding":                               "acme_eab_file",
		"new order: rateLimited: too many certificates":                              "what the error names",
	} {
		if got := acmeFix(&facts.Certificate{Name: "a.test", Error: failure}); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", failure, got, want)
		}
	}
}

func TestAnExpiredFileIsListedOnce(t *testing.T) {
	n := facts.Node{Services: []facts.Service{serviceOf(isUp)}}
	n.Services[0].FileCertificate = &facts.Certificate{State: facts.CertificateExpired, Expires: time.Unix(7, 0)}
	found := []facts.Problem{
		{Node: "pen1", File: "/a.pem", Expires: 7},
		{Node: "pen2", File: "/a.pem", Expires: 7},
		{Node: "pen3", File: "/a.pem", Expires: 5}, // another certificate
	}
	setProblems(&n, nil, found)
	for _, got := range [][]facts.Problem{n.Problems, withProblems(found, n.Problems)} {
		if len(got) != 2 || got[0].Fix != "replace /a.pem on all nodes" || got[1].Node != "pen3" {
			t.Errorf("got %#v, want the problems of the service and of pen3", got)
		}
	}
}

func TestARouteBehindAClosedServiceIsNotServed(t *testing.T) {
	routes := map[string]string{"*": "web"}
	for closed, want := range map[bool]facts.Level{true: facts.Critical, false: facts.OK} {
		n := facts.Node{Services: []facts.Service{serviceOf(isUp), {Name: "a", Routes: routes, DeniesAll: closed}, {Name: "b", Routes: routes, DeniesAll: true}}}
		if setProblems(&n, nil, nil); n.Services[0].Level != want {
			t.Errorf("all closed: %v: got %v, want %v", closed, n.Services[0].Level, want)
		}
	}
}
