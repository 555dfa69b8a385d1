//go:build linux

package process

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// An incident is an ordinary mistake that keeps clients from being served.
type incident struct {
	name, lines   string
	before, after func(*incidentSite) // the first apply; after may be nil
	cause         string              // what doctor must say
	// repair carries out a remedy that is no line of site.conf and no command; cause includes its words.
	repair func(*incidentSite)
	// note says that the cause must be no problem.
	note bool
}

const (
	oneServer = "http; timeout 1; server web1 {a}; "
	checked   = oneServer + "health_all_down refuse; health_interval 0.2; health http / 200"
)

var incidents = []incident{
	{name: "ssl_servers is forgotten", lines: checked, before: secureServer, cause: "expects TLS"},
	{name: "only the check has TLS", lines: oneServer + "health https /", before: secureServer, cause: "expects TLS"},
	{name: "the check only connects", lines: oneServer + "health tcp", before: secureServer, cause: "expects TLS"},
	{
		name: "the certificate lacks its chain", lines: oneServer + "ssl_certificate www.pem", note: true,
		before: func(s *incidentSite) { secureSite(s, s.intermediate, siteName) },
		cause:  `its issuer "CN=intermediate" directly, append the intermediate certificates`,
		repair: func(s *incidentSite) {
			leaf, _ := os.ReadFile(s.dir + "/www.pem")
			s.write("www.pem", string(leaf)+s.intermediate.pem())
		},
	},
	{
		name: "the certificate lacks www", lines: oneServer + "ssl_certificate www.pem", note: true,
		before: func(s *incidentSite) { secureSite(s, s.root, "example.test") },
		cause:  `"www.example.test", which no certificate covers; if that name is yours, add it to the certificate`,
		repair: func(s *incidentSite) {
			s.write("more.pem", issue(s.t, s.root, siteName, oneYear).withKey())
			s.lines[slices.Index(s.lines, "ssl_certificate www.pem")] += " more.pem"
		},
	},
	{
		name: "a server's name has a new address", lines: "timeout 1; no resolve; health tcp; server web1 app.example.test:9001",
		before: movingServer, after: func(s *incidentSite) { s.names.Say(s.block.Host(11)) }, cause: "app.example.test has the new address",
	},
	{
		name: "site.conf is edited, and pen restarted", lines: "timeout 1; server web1 {b}", before: plainServer,
		cause: "site.conf are not in force", note: true,
		after: func(s *incidentSite) {
			s.Signal(syscall.SIGTERM)
			s.ends(0)
			s.lines[len(s.lines)-1] = "server web1 {a}"
			os.Chtimes(s.save(), time.Time{}, time.Now()) // the kernel's own stamp may be a tick behind
			s.launch()
		},
	},

	// The rest are from questions about other load balancers, each with its thread at github.com.
	{ // getsentry/sentry/issues/2590
		name: "the check lacks the site's name", lines: checked, cause: "Host header",
		before: refusing(http.StatusBadRequest, func(r *http.Request) bool { return r.Host != siteName }),
	},
	{ // csirtgadgets/bearded-avenger/issues/307
		name: "the check needs a login", lines: checked, before: refusing(http.StatusUnauthorized, isFrontPage), cause: "needs a login",
	},
	{ // nodatime/nodatime/issues/1317
		name: "the check is redirected", lines: checked, before: refusing(http.StatusTemporaryRedirect, isFrontPage), cause: "redirects the check",
	},
	{ // canonical/lxd/issues/5598
		name: "the server knows no PROXY header", lines: checked + "; proxy_out v1", before: plainServer, cause: "expects no PROXY header",
	},
	{ // fatedier/frp/issues/2254
		name: "the server needs a PROXY header", lines: oneServer, cause: "expects a PROXY header",
		before: func(s *incidentSite) {
			webServer(s.t, s.backendAddr(0), func(l net.Listener) net.Listener { return headerListener{l} }, nil)
		},
	},
	{ // vitobotta/hetzner-k3s/issues/87
		name: "a load balancer in front sends a PROXY header", lines: oneServer + "acl front permit 127.0.0.0/8",
		before: plainServer, after: func(s *incidentSite) { s.preamble = "PROXY TCP4 192.0.2.1 192.0.2.2 1234 80\r\n" },
		cause: "they begin with a PROXY header", note: true,
	},
	{ // traefik/traefik/issues/3906
		name: "the server's certificate lacks its address", lines: oneServer + "ssl_servers verify; ssl_servers_ca_file root.pem", cause: "expects another name",
		before: func(s *incidentSite) {
			webServer(s.t, s.backendAddr(0), issue(s.t, s.root, siteName, oneYear).listener, nil)
		},
	},
	{ // ddvk/rmfakecloud-proxy/issues/3
		name: "the server's CA is unknown", lines: oneServer + "ssl_servers verify; ssl_servers_ca_file other.pem",
		before: secureServer, cause: "does not know the server's CA",
	},
	{ // bunkerity/bunkerweb/issues/3688
		name: "the server has no TLS", lines: oneServer + "ssl_servers insecure", before: plainServer, cause: "expects no TLS",
	},
	{ // fabiolb/fabio/issues/266
		name: "TLS that passes through is encrypted again", lines: "server web1 {a}; ssl_servers insecure",
		before: secureServer, after: func(s *incidentSite) { s.scheme = "https" }, cause: "encrypted twice", note: true,
	},
}

func plainServer(s *incidentSite) { webServer(s.t, s.backendAddr(0), nil, nil) }

// secureServer has a certificate that the node's system trusts.
func secureServer(s *incidentSite) {
	s.launcher = []string{"env", "SSL_CERT_FILE=" + s.dir + "/root.pem", "SSL_CERT_DIR=" + s.dir + "/none"}
	webServer(s.t, s.backendAddr(0), issue(s.t, s.root, siteName, oneYear, net.ParseIP(s.block.Host(11))).listener, nil)
}

func secureSite(s *incidentSite, by *issued, name string) {
	plainServer(s)
	s.scheme = "https"
	s.write("www.pem", issue(s.t, by, name, oneYear).withKey())
}

// movingServer gives the node a name server, which still has the server's former address.
func movingServer(s *incidentSite) {
	rig.NeedRoot(s.t)
	plainServer(s)
	conn, err := net.ListenPacket("udp", s.block.Addr(9, 53))
	rig.Need(s.t, err == nil, "a name server's port")
	s.names = rig.NewNameServer(s.t, conn)
	s.names.Say(s.block.Host(12))
	s.launcher = []string{"unshare", "-m", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && exec "$@"`, s.write("resolv.conf", "nameserver "+s.block.Host(9)+"\n")}
}

func isFrontPage(r *http.Request) bool { return r.URL.Path == "/" }

func refusing(status int, refuses func(*http.Request) bool) func(*incidentSite) {
	return func(s *incidentSite) {
		webServer(s.t, s.backendAddr(0), nil, func(r *http.Request) int {
			if refuses(r) {
				return status
			}
			return http.StatusOK
		})
	}
}

var (
	remedyLine = regexp.MustCompile(`(?m)^(  mend|note): .*`)
	remedyStep = regexp.MustCompile("(set|remove|run) `((\\w+)[^`]*)`")
	// whatOperatorsKnow fills in the placeholders of a remedy.
	whatOperatorsKnow = strings.NewReplacer("NAME", siteName, "FILE", "root.pem", "PATH", "/health", "LIST", "front")
)

// follow carries out the remedy in a report. There must be just one, or an operator would have to guess.
func (s *incidentSite) follow(report string) {
	s.t.Helper()
	steps := remedyStep.FindAllStringSubmatch(strings.Join(remedyLine.FindAllString(report, -1), "\n"), -1)
	if len(steps) != 1 {
		s.t.Fatalf("got %d remedies, want 1:\n%s", len(steps), report)
	}
	verb, text, keyword := steps[0][1], steps[0][2], steps[0][3]
	if verb == "run" {
		s.run(strings.TrimPrefix(text, "penctl "))
		return
	}
	s.lines = slices.DeleteFunc(s.lines, func(line string) bool { return strings.HasPrefix(line, keyword+" ") })
	if verb == "set" {
		s.lines = append(s.lines, whatOperatorsKnow.Replace(text))
	}
	s.run("apply " + s.save())
}

func TestABrokenSiteNamesItsCause(t *testing.T) {
	t.Parallel()
	for _, c := range incidents {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newIncidentSite(t, c.lines)
			c.before(s)
			s.launch()
			s.run("apply " + s.save())
			if c.after != nil {
				c.after(s)
			}
			var report string
			var err error
			expect := func(broken bool) {
				t.Helper()
				poll.Until(t, rig.Patience, func() bool {
					err, report = s.visit(), s.ask("doctor")
					return (err != nil) == broken && strings.Contains(report, c.cause) == broken
				}, func() string {
					return fmt.Sprintf("want a failed visit and %q: %t; got %v and:\n%s", c.cause, broken, err, report)
				})
			}
			expect(true)
			if got := regexp.MustCompile("(?m)^note: .*" + regexp.QuoteMeta(c.cause)).MatchString(report); got != c.note {
				t.Errorf("the cause is a note: got %t, want %t", got, c.note)
			}
			if c.repair != nil {
				c.repair(s)
				s.run("apply " + s.save())
			} else {
				s.follow(report)
			}
			expect(false)
		})
	}
}
