//go:build linux

package process

import (
	"flag"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"pen/internal/config"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// If pen accepts a new line that restricts access, it enforces that line. This test puts each such line
// into each place of a site, for each protocol; in the gate, for every second one. With -v it prints
// every outcome.

var otherPen = flag.String("pen", "", "for TestAnAcceptedRestrictionIsEnforced: the last release's version, or an absolute directory with a pen")

// A restriction is one or more lines that name the test's client. The list office does not have that client,
// and the list local has.
type restriction struct {
	lines  string
	weaker string // a line of the same keyword that would admit the client

	incomplete bool // no site has what it needs, so it can only be refused
	ofPort     bool // it names only the clients of its own service's port
	ofServers  bool // it names only the clients that get its own service's servers
	ofPlain    bool // it names only clients without TLS

	ofCertified bool // it names only clients that show a certificate
	ofEnded     bool // it names only the clients whose TLS pen ends
}

var restrictions = []restriction{
	{lines: "client_acl office", weaker: "client_acl local"},
	{lines: "acl l deny {client}; client_acl l"},
	{lines: "acl l permit 192.0.2.0/24; acl l deny 0.0.0.0/0; client_acl l"},
	{lines: "acl l permit 192.0.2.0/24; client_acl l; acl l deny 198.51.100.7", incomplete: true},
	{lines: "acl l permit 127.0.0.0/8; acl l deny {client}; acl l deny 0.0.0.0/0; client_acl l", incomplete: true},
	{lines: "geoip_db {dir}/countries; acl l deny country SE; client_acl l"},
	{lines: "acl l deny country SE; client_acl l", incomplete: true},
	{lines: "ban {client}"},
	{lines: "server a acl office", weaker: "server a acl local", ofServers: true},
	{lines: "client_conn_max 1", weaker: "client_conn_max 9"},
	{lines: "client_rate 1/3600", weaker: "client_rate 9/1"},
	{lines: "client_rate 1/3600; client_exempt_acl office", weaker: "client_exempt_acl local"},
	{lines: "client_rate 1/3600; acl l permit 192.0.2.0/24; client_exempt_acl l; acl l deny 198.51.100.7", incomplete: true},
	{lines: "request_rate 1/3600", weaker: "request_rate 9/1"},
	{lines: "proxy_in local", weaker: "proxy_in office", ofPort: true},
	{lines: "client_from X-Forwarded-For local", weaker: "client_from X-Client local", ofPort: true, ofEnded: true},
	{lines: "maintenance", weaker: "maintenance except local"},
	{lines: "maintenance except office", weaker: "maintenance except local"},
	{lines: "body_max 1", weaker: "body_max 9"},
	{lines: "path /admin deny", weaker: "path /admin deny except /admin/a"},
	{lines: "path /admin client_acl office", weaker: "path /admin client_acl local"},
	{lines: "path /admin request_rate 1/3600", weaker: "path /admin request_rate 9/1"},
	{lines: "auth basic {dir}/users", weaker: "auth basic {dir}/users except /admin"},
	{lines: "auth forward gate /gate", weaker: "auth forward gate /gate except /admin"},
	{lines: "path /admin deny unless method GET", weaker: "path /admin deny unless method GET except /admin/a"},
	{lines: "path /admin client_acl office if method POST", weaker: "path /admin client_acl local if method POST"},
	{lines: "path /admin deny if client local", weaker: "path /admin deny if client local except /admin/a"},
	{lines: "path /admin request_rate 1/3600 if header User-Agent", weaker: "path /admin request_rate 9/1 if header user-agent"},
	{lines: "path / deny if header User-Agent in {dir}/agents", weaker: "path / deny if header User-Agent in {dir}/agents except /admin"},
	{lines: "path / deny if header X-Forwarded-For nonsense", incomplete: true},
	{lines: "auth basic {dir}/users unless client office", weaker: "auth basic {dir}/users unless client office except /admin"},
	{lines: "acl l deny 198.51.100.7; auth basic {dir}/users unless client l", incomplete: true},
	{lines: "auth basic {dir}/users unless client undefined", incomplete: true},
	{lines: "auth bearer {dir}/keys unless method OPTIONS", weaker: "auth bearer {dir}/keys unless method OPTIONS except /admin"},
	{lines: "auth forward gate /gate if method POST", weaker: "auth forward gate /gate if method POST except /admin"},
	{lines: "path /admin/.* client_acl office", incomplete: true},
	{lines: "path /admin(.*) deny", incomplete: true},
	{lines: "path /admin/:id deny", incomplete: true},
	{lines: "path /admin/<id> deny", incomplete: true},
	{lines: "path /admin/[id] deny", incomplete: true},
	{lines: "path /admin/(a) deny", incomplete: true},
	{lines: "path /admin deny if header !X-Token", incomplete: true},
	{lines: "header request set X-Staff 1 if client office", incomplete: true},
	{lines: "respond 200 unless client local", incomplete: true},
	{lines: `header response set X-Frame-Options "DENY"`, incomplete: true},
	{lines: "header response set X-Frame-Options DENY always", incomplete: true},
	{lines: "route */admin closed", weaker: "route */admin gate"},
	{lines: "divert method POST closed", weaker: "divert method POST gate", ofServers: true},
	{lines: "ssl_certificate {dir}/cert.pem", ofPort: true, ofPlain: true, ofEnded: true},
	{lines: "acme a.test", ofPort: true, ofPlain: true, ofEnded: true},
	{lines: "ssl_option no_tlsv1.2", weaker: "ssl_option no_tlsv1.3", ofPort: true, ofEnded: true},
	{lines: "ssl_ciphers ECDHE+CHACHA20", weaker: "ssl_ciphers HIGH", ofPort: true, ofEnded: true},
	{lines: "ssl_client_certificate require", incomplete: true},
	{lines: "ssl_ca_file {dir}/others/ca.pem; ssl_client_certificate require", weaker: "ssl_client_certificate off"},
	{lines: "no ssl_ca_file; ssl_ca_path {dir}/others; ssl_client_certificate require"},
	{lines: "ssl_ca_file {dir}/staff.pem; ssl_client_certificate require; ssl_crl_file {dir}/revoked.pem", weaker: "ssl_crl_file {dir}/empty.pem"},
	{lines: "ssl_ca_file {dir}/staff.pem; ssl_client_certificate request; ssl_crl_file {dir}/revoked.pem", ofCertified: true},
	{lines: "ssl_crl_file {dir}/revoked.pem", weaker: "ssl_crl_file {dir}/empty.pem"},
	{lines: "ssl_servers insecure", weaker: "ssl_servers off", ofServers: true},
	{lines: "ssl_servers_ca_file {dir}/staff.pem", incomplete: true, ofServers: true},
	{lines: "ssl_servers_name a.test", incomplete: true, ofServers: true},
}

// A linePlace is a site with a place for a restriction: {line} in its file, or in its commands. {front} and
// {front2} are listeners, and {speaks} are their other lines. The client uses the first.
type linePlace struct {
	name, file, commands string

	needs      siteNeed
	pastServer bool // the client does not get the servers of the line's service
	ownPort    bool // the line's service has the second listener
	onlyOwn    bool // the client uses that listener
	isSpare    bool // no client can reach the line's service
	isStored   bool // the node has stored_config
}

type siteNeed uint8

const (
	anyProtocol siteNeed = iota
	streams
	hostNames
	requests
	unopened // the listener ends TLS, but passes this client through; no other place has that
)

const (
	plainSite  = "service a; {front}; {server}"
	routedSite = "service a; {front}; route * b; service b; {server}"
	spareSite  = plainSite + "; service b; {server}"
	namedSite  = "service a; {front}; route a.test b; route * gate; service b; {server}"

	passingSite   = "service a; {front}; route a.test b passthrough; route @nontls b"
	passingTarget = "service b; {server}"
)

var linePlaces = []linePlace{
	{name: "above the services", file: "{line}; " + plainSite},
	{name: "in the default service", file: "{front}; {server}; {line}"},
	{name: "in defaults", file: "defaults; {line}; " + plainSite},
	{name: "in defaults before routes", file: "defaults; {line}; " + routedSite, needs: streams},
	{name: "in unused defaults", file: plainSite + "; defaults; {line}"},
	{name: "in a listener", file: plainSite + "; {line}"},
	{name: "twice", file: plainSite + "; {line}; {weaker}"},
	{name: "in a listener on a Unix socket", file: "service a; listen {dir}/front; {speaks}; {server}; {line}", needs: streams},
	{name: "in a listener that answers", file: "service a; {front}; respond 200; {line}", needs: requests, pastServer: true},
	{name: "in a listener with only routes", file: "service a; {front}; route * b; {line}; service b; {server}", needs: streams},
	{name: "in a listener with servers and routes", file: plainSite + "; route a.test b; {line}; service b; {server}", needs: requests, pastServer: true},
	{name: "in a listener that diverts", file: plainSite + "; divert header Host b; {line}; service b; {server}", needs: requests, pastServer: true},
	{name: "in a target", file: routedSite + "; {line}", needs: streams},
	{name: "in the target of a name", file: namedSite + "; {line}", needs: hostNames},
	{name: "in the target of a path", file: plainSite + "; route */admin/a b; service b; {server}; {line}", needs: requests},
	{name: "in the target of a second port", file: "service c; listen {second}; http; " + withTLS + "; route * b; " + routedSite + "; {line}", needs: requests},
	{name: "in a listener with passthrough", file: passingSite + "; {line}; " + passingTarget, needs: unopened, pastServer: true},
	{name: "in the target of passthrough", file: passingSite + "; " + passingTarget + "; {line}", needs: unopened},
	{name: "in defaults before passthrough", file: "defaults; {line}; " + passingSite + "; " + passingTarget, needs: unopened},
	{name: "in a target of divert", file: plainSite + "; divert header Host b; service b; {server}; {line}", needs: requests},
	{name: "in a target that answers", file: "service a; {front}; route * b; service b; respond 200; {line}", needs: requests, pastServer: true},
	{name: "in a target that listens", file: routedSite + "; {front2}; {line}", needs: streams, ownPort: true},
	{name: "in a spare service", file: spareSite + "; {line}", isSpare: true},
	{name: "in a spare service that gets a route", file: spareSite + "; {line}", commands: "service a route * b", needs: streams},
	{name: "in a spare service that gets a port", file: spareSite + "; {speaks}; {line}", commands: "service b listen {second}", onlyOwn: true},
	{name: "as a command", file: plainSite, commands: "service a {line}"},
	{name: "as a command with stored_config", file: plainSite, commands: "service a {line}", isStored: true},
	{name: "as a command to a target with stored_config", file: routedSite, commands: "service b {line}", needs: streams, isStored: true},
	{name: "as a command without a service", file: plainSite, commands: "{line}"},
	{name: "as a command to a listener with only routes", file: routedSite, commands: "service a {line}", needs: streams},
	{name: "as a command to a target", file: routedSite, commands: "service b {line}", needs: streams},
	{name: "as a command to a target that listens", file: routedSite + "; {front2}", commands: "service b {line}", needs: streams, ownPort: true},
	{name: "as a command to the target of a name", file: namedSite, commands: "service b {line}", needs: hostNames},
	{
		name: "as a command to a listener with passthrough", file: passingSite + "; " + passingTarget, commands: "service a {line}",
		needs: unopened, pastServer: true,
	},
	{
		name: "as a command to the target of passthrough", file: passingSite + "; " + passingTarget, commands: "service b {line}",
		needs: unopened,
	},
	{name: "as a command before a route", file: spareSite, commands: "service b {line}; service a route * b", needs: streams},
}

// The outcomes of a trial.
const (
	lineRefused  = "refused"
	lineEnforced = "enforced"
	lineIsSpare  = "spare"
	lineIgnored  = "IGNORED"
)

func TestAnAcceptedRestrictionIsEnforced(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	outcomes, total := map[string]map[string]int{}, map[string]int{} // guarded by mu
	for _, r := range restrictions {
		outcomes[r.lines] = map[string]int{}
	}
	var sites atomic.Int64 // those that -run has selected
	var wanted int64
	t.Cleanup(func() {
		for _, r := range restrictions {
			t.Logf("%s: %v", r.lines, outcomes[r.lines])
			// A misspelled line would always be refused.
			if sites.Load() == wanted && !r.incomplete && outcomes[r.lines][lineEnforced] == 0 {
				t.Errorf("%s: it is enforced nowhere", r.lines)
			}
		}
		t.Logf("in all: %v", total)
	})
	for i, p := range linePlaces {
		for j, name := range slices.Sorted(maps.Keys(siteProtocols)) {
			protocol := siteProtocols[name]
			if protocol.offers < p.needs || (protocol.offers == unopened && p.needs != unopened) {
				continue
			}
			wanted++
			t.Run(p.name+"/"+name, func(t *testing.T) {
				t.Parallel()
				defer sites.Add(1)
				if (i+j)%2 == 1 {
					tier.OnlyLong(t, "all sites take a minute of CPU time")
				}
				found := newRestrictedSite(t, p, protocol).tryAll()
				mu.Lock()
				defer mu.Unlock()
				for lines, outcome := range found {
					outcomes[lines][outcome]++
					total[outcome]++
				}
			})
		}
	}
}

func TestEveryRestrictingKeywordIsTried(t *testing.T) {
	refusesNobody := []string{"ssl_alpn", "ssl_key", "ssl_ocsp_response", "ssl_sni_path"}
	for _, k := range config.Keywords() {
		isTried := slices.ContainsFunc(restrictions, func(r restriction) bool {
			return slices.Contains(strings.Fields(strings.ReplaceAll(r.lines, ";", "")), k.Name)
		})
		if k.Guards && !isTried && !slices.Contains(refusesNobody, k.Name) {
			t.Errorf("%s has no row in restrictions", k.Name)
		}
	}
}

// A restrictedSite is a running pen in which one restriction after the other is tried.
type restrictedSite struct {
	*daemon
	linePlace
	client siteClient
}

func newRestrictedSite(t *testing.T, p linePlace, protocol siteProtocol) *restrictedSite {
	s := &restrictedSite{daemon: place(t), linePlace: p}
	staff := rig.NewAuthority(t, "staff")
	s.client = siteClient{siteProtocol: protocol, identity: staff.Client()}
	if err := os.Mkdir(s.dir+"/others", 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"cert.pem":      rig.Certificate(t),
		"staff.pem":     staff.PEM(),
		"revoked.pem":   staff.CRL("", 1, s.client.identity),
		"empty.pem":     staff.CRL("", 1),
		"others/ca.pem": rig.NewAuthority(t, "others").PEM(),
		"users":         "ann:$apr1$c9HZ8Ebq$H3Zmx1NEpBEbrp7mAF0bz.\n",
		"keys":          "ann 0123456789abcdef\n",
		"agents":        "GO-http-client\n",
		"countries":     string(rig.Countries(time.Now(), map[netip.Prefix]string{netip.MustParsePrefix("127.0.0.0/8"): "SE"})),
	} {
		rig.WriteFile(t, s.dir, name, text)
	}
	startSiteServers(t, s.backendAddr(0), protocol.offers == unopened && protocol.secure)
	bin, site := rig.ChosenBin(t, *otherPen), s.writeFile(restriction{})
	own := site
	if p.isStored {
		s.control = s.dir + "/ctl" // apply needs a Unix socket
		own = rig.WriteFile(t, s.dir, "pen.conf", "stored_config\ndata_dir data\n")
	}
	cmd := exec.Command(bin+"/pen", rig.AsRoot("-f", "-C", s.control, "-F", own)...)
	cmd.Env = append(rig.Env(), "SSL_CERT_FILE="+s.dir+"/staff.pem") // the system's CAs
	s.Process = rig.StartCmd(t, s.dir, cmd)
	s.answers()
	if p.isStored {
		if out, err := exec.Command(bin+"/penctl", s.control, "apply", site).CombinedOutput(); err != nil {
			t.Fatalf("apply: %v\n%s", err, out)
		}
	}
	return s
}

// fill replaces the placeholders of a text.
func (s *restrictedSite) fill(text string, r restriction) string {
	text = strings.NewReplacer(
		"{line}", r.lines, "{weaker}", r.weaker,
		"{front}", "listen {listen}; "+s.client.lines, "{front2}", "listen {second}; "+s.client.lines, "{speaks}", s.client.lines,
		"{server}", "server a {a}; blacklist 0",
	).Replace(text)
	return s.expand([]string{strings.NewReplacer("{second}", s.second(), "{client}", s.client.address()).Replace(text)})[0]
}

func (s *restrictedSite) second() string { return s.block.Addr(2, rig.ListenPort) }

func (s *restrictedSite) writeFile(r restriction) string {
	const (
		head    = "acl office permit 192.0.2.0/24; acl local permit 127.0.0.0/8; acme_account a@a.test; acme_server https://{b}/; "
		helpers = "; service closed; respond 403; service gate; server gate {a}; "
	)
	text := s.file + helpers
	if before, last, found := strings.Cut(s.file, "; defaults"); found {
		text = before + helpers + "defaults" + last
	} else if strings.HasPrefix(s.file, "defaults") {
		text = helpers + s.file
	}
	return rig.WriteFile(s.t, s.dir, "conf", strings.ReplaceAll(s.fill(head+text, r), "; ", "\n")+"\n")
}

// tryAll returns the outcome of each restriction that names this site's client.
func (s *restrictedSite) tryAll() map[string]string {
	outcomes := map[string]string{}
	s.reset()
	for _, r := range restrictions {
		hasNoSecond := strings.Contains(s.file, "{weaker}") && r.weaker == ""
		hasItAlready := strings.Contains(s.client.lines, r.lines)
		isOverridden := strings.HasPrefix(s.file, "defaults") && strings.Contains(s.client.lines, "ssl_ca_file") && strings.Contains(r.lines, "ssl_ca_file")
		isNotNamed := (r.ofPlain && s.client.secure) ||
			(r.ofEnded && s.needs == unopened) ||
			(r.ofCertified && !s.client.secure)
		if hasNoSecond || hasItAlready || isOverridden || isNotNamed || (r.ofServers && s.pastServer) {
			continue
		}
		outcome, reply := s.try(r)
		outcomes[r.lines] = outcome
		if outcome == lineIgnored {
			s.t.Errorf("%s: pen accepts that, and serves the client: %s", r.lines, reply)
		} else {
			s.t.Logf("%s: %s", r.lines, outcome)
		}
	}
	return outcomes
}

func (s *restrictedSite) try(r restriction) (outcome, replies string) {
	s.client.number++ // the limits and bans of earlier trials stay
	commands := s.commandsFor(r)
	if strings.Contains(s.file, "{line}") {
		s.writeFile(r)
		commands = slices.Insert(commands, 0, "reload")
	}
	for i, command := range commands {
		reply := s.ask(command)
		replies += reply
		if isErrorReply(reply) {
			if i > 0 {
				s.reset()
			}
			return lineRefused, replies
		}
	}
	defer s.reset()
	address := s.front()
	if s.onlyOwn || (s.ownPort && r.ofPort) {
		address = s.second()
	}
	switch {
	case !s.client.isServedTwice(address):
		return lineEnforced, replies
	case s.isSpare:
		return lineIsSpare, replies
	}
	return lineIgnored, replies
}

func isErrorReply(reply string) bool { return strings.Contains("\n"+reply, "\nerror: ") }

func (s *restrictedSite) commandsFor(r restriction) (all []string) {
	for template := range strings.SplitSeq(s.commands, "; ") {
		prefix, isLine := strings.CutSuffix(template, "{line}")
		if !isLine {
			all = append(all, s.fill(template, r))
			continue
		}
		for line := range strings.SplitSeq(s.fill(r.lines, r), "; ") {
			if config.Lookup(strings.Fields(strings.TrimPrefix(line, "no "))[0]).PerService {
				line = prefix + line
			}
			all = append(all, line)
		}
	}
	return slices.DeleteFunc(all, func(command string) bool { return command == "" })
}

func (s *restrictedSite) front() string {
	if strings.Contains(s.file, "{dir}/front") {
		return s.dir + "/front"
	}
	return s.block.Listen()
}

// reset goes back to the site without a restriction, which has to serve the client.
func (s *restrictedSite) reset() {
	s.writeFile(restriction{})
	command := "reload anyway" // the restriction may have added TLS
	if s.commands != "" {
		command = "revert"
	}
	if reply := s.ask(command); isErrorReply(reply) {
		s.t.Fatalf("%s: %s", command, reply)
	}
	isServed := func() bool {
		s.client.number++
		return s.client.isServedTwice(s.front())
	}
	poll.Until(s.t, rig.Patience, isServed, func() string {
		return fmt.Sprintf("the site serves no client without a restriction:\n%s", s.Stderr())
	})
}
