package importer

import (
	"fmt"
	"strconv"
	"strings"

	"pen/internal/config"
)

// check is how the servers of a service are checked.
type check struct {
	at       config.Pos
	words    []string // behind `health`
	interval float64  // seconds; 0: as pen does
	timeout  float64
	rise     int
	fall     int
	port     int
	host     string
}

// lostCheck is for checks without an equal.
const lostCheck = "there is no such check, so a server that it kept out gets clients now: `health exec` can ask a program of yours"

const checkedAlike = "all servers of a service are checked alike: as the first one"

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
	number("health_timeout", c.timeout)
	number("health_rise", float64(c.rise))
	number("health_fall", float64(c.fall))
	number("health_port", float64(c.port))
	if c.host != "" {
		s.say(c.at, "health_host", c.host)
	}
}

// escapeText writes a text of a check as one word.
func escapeText(text string) string {
	var b strings.Builder
	for i := range len(text) {
		if c := text[i]; c <= ' ' || c == '\\' || c == '#' && i == 0 || c >= 0x7f {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	return b.String()
}
