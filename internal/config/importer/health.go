package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// check is how the servers of a service are checked.
type check struct {
	at       config.Pos
	words    []string // the arguments of `health`
	interval float64  // seconds; 0: pen's default
	fast     float64  // the interval while the verdict is changing
	timeout  float64
	rise     int
	fall     int
	port     int
	ownPorts bool // each server has its own health_port, and port is one of them
	host     string
	headers  []state.HealthHeader
	tls      bool // the source's check uses TLS
	wrapped  bool // the source's check sends a PROXY header, or pen's would use that or TLS as for clients
	user     string
	password bool // the source's check logs in with a password
}

// lostCheck is the note for a check that pen cannot do.
const lostCheck = "pen has no such check, so a server that it kept out gets clients now: `health exec` can run your own check"

const checkedAlike = "all servers of a service share one check: the first server's is used"

// passwordFile is where the operator is asked to put the password of a check.
const passwordFile = "health.password"

// say adds the lines of `health` to a service.
func (c *check) say(s *service) {
	if len(c.words) == 0 {
		return
	}
	s.say(c.at, append([]string{"health"}, c.words...)...)
	number := func(word string, value float64) {
		if value > 0 {
			s.say(c.at, word, strconv.FormatFloat(value, 'f', -1, 64))
		}
	}
	number("health_interval", c.interval)
	if c.rise > 1 || c.fall > 1 {
		number("health_fast_interval", cmp.Or(c.fast, c.interval))
	}
	number("health_timeout", c.timeout)
	number("health_rise", float64(c.rise))
	number("health_fall", float64(c.fall))
	if !c.ownPorts {
		number("health_port", float64(c.port))
	}
	if c.host != "" {
		s.say(c.at, "health_host", c.host)
	}
	for _, header := range c.headers {
		s.say(c.at, strings.Fields(header.String())...)
	}
	if c.user != "" {
		s.say(c.at, "health_user", c.user)
	}
	if c.password {
		s.say(c.at, "health_password_file", passwordFile)
	}
}

// onlyConnects reports whether the check finds no more than a client's connect would.
func (c *check) onlyConnects() bool { return c.isBareTCP() && c.port == 0 }

func (c *check) isBareTCP() bool { return slices.Equal(c.words, []string{"tcp"}) }

// unchecked reports a server that the source does not check, although it checks others.
func (c *check) unchecked(notes *Notes, at config.Pos) {
	if c.onlyConnects() {
		notes.add(needless, at, "server without a check", "pen checks all servers of a service; this one passes if it accepts connections")
		return
	}
	notes.add(danger, at, "server without a check", "pen checks all servers of a service, so this one gets no clients unless it passes the same check")
}

// spareMySQL replaces `health tcp` at port 3306 with `health mysql`: MySQL blocks addresses that
// connect and never log in.
func (s *service) spareMySQL(notes *Notes) {
	i := s.index("health")
	if s.value("health") != "tcp" {
		return
	}
	mysql := len(s.servers) > 0 &&
		!slices.ContainsFunc(s.servers, func(v server) bool {
			return cmp.Or(v.healthPort, v.port) != 3306
		})
	if port := s.value("health_port"); port == "3306" || (port == "" && mysql) {
		s.lines[i].words = []string{"health", "mysql"}
		notes.add(needless, s.lines[i].at, "check of port 3306", "it becomes `health mysql`, because MySQL blocks addresses that connect and never log in; "+
			"write `health tcp` if another program has that port")
	}
}

// escapeText writes a text of a check as one word.
func escapeText(text string) string {
	var b strings.Builder
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c == '\\' || (c == '#' && i == 0) || c >= 0x7f {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
