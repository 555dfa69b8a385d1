package importer

import (
	"slices"
	"strconv"
	"strings"
)

// isCheck reports whether a block says how servers are checked.
func isCheck(b *block) bool {
	return strings.HasSuffix(b.arg(0), "_CHECK") || b.arg(0) == "HTTP_GET" || b.arg(0) == "SSL_GET"
}

// checks writes the service's health check from the virtual_server b. pen has one check for all
// servers, so the first that it can translate counts, and differing ones are reported.
func (k *keepalived) checks(s *service, b *block) {
	var first *check
	var unchecked []*block
	interval := 60.0 // the default of keepalived
	for _, w := range b.inner {
		if w.arg(0) == "delay_loop" {
			interval = k.seconds(w)
		}
		all := w.inner
		if isCheck(w) { // a check in the virtual_server itself applies to all servers
			all = []*block{w}
		} else if w.arg(0) != "real_server" {
			continue
		}
		if !slices.ContainsFunc(all, isCheck) && !slices.ContainsFunc(b.inner, isCheck) {
			unchecked = append(unchecked, w)
		}
		for _, c := range all {
			if !isCheck(c) {
				continue
			}
			one, ok := k.check(c, b, w)
			if strconv.Itoa(one.port) == w.arg(2) { // the server's own port
				one.port = 0
			}
			switch {
			case !ok:
				k.say(danger, c, c.arg(0), lostCheck)
			case first == nil:
				first = &one
				k.markBlockTranslated(c)
			case slices.Equal(first.words, one.words) && first.port == one.port && first.host == one.host:
				if one.fall != first.fall || one.fast != first.fast || one.timeout != first.timeout {
					k.notes.add(missing, c.at, "retry, delay_before_retry, connect_timeout", checkedAlike)
				}
				k.markBlockTranslated(c)
			default:
				k.say(danger, c, c.arg(0), checkedAlike)
			}
		}
	}
	if first != nil {
		first.interval = interval
		first.say(s)
		if first.words[0] == "https" && first.port == 0 {
			k.notes.add(needless, first.at, "SSL_GET", failsOnExpiry)
		}
		for _, w := range unchecked {
			first.unchecked(k.notes, w.at)
		}
	}
}

// inheritedByChecks are the words of a check that may stand in the blocks around it.
var inheritedByChecks = words("virtualhost connect_timeout retry delay_before_retry")

// check reads the check b, with the settings that it inherits from the blocks around it, outermost
// first. It returns false for a kind of check that pen lacks.
func (k *keepalived) check(b *block, around ...*block) (c check, ok bool) {
	// These are the defaults of keepalived.
	c.at = b.at
	c.timeout = 5
	c.rise = 1
	c.fall = 2
	c.fast = 1
	switch b.arg(0) {
	case "TCP_CHECK":
		c.words = []string{"tcp"}
	case "SMTP_CHECK":
		c.words = []string{"smtp"}
	case "DNS_CHECK":
		c.words = []string{"dns", "."}
		c.fall = 4
		c.fast = 0
	case "HTTP_GET":
		c.words = []string{"http", "/", "200-299"}
		c.fast = 3
	case "SSL_GET":
		c.words = []string{"https", "/", "200-299"}
		c.fast = 3
	default:
		return c, false
	}
	for _, outer := range around {
		for _, w := range outer.inner {
			if inheritedByChecks[w.arg(0)] && outer != b {
				k.checkWords(&c, []*block{w})
				k.markTranslated(w.at)
			}
		}
	}
	k.checkWords(&c, b.inner)
	return c, true
}

// wordsOfOneCheck maps the keywords that are valid in only one kind of check to that kind.
var wordsOfOneCheck = map[string]string{"path": "http", "status_code": "http", "name": "dns"}

func (k *keepalived) checkWords(c *check, words []*block) {
	asked := false
	for _, w := range words {
		if !strings.HasPrefix(c.words[0], wordsOfOneCheck[w.arg(0)]) {
			k.say(missing, w, w.subject(1), unknownKeepalived)
			continue
		}
		switch w.arg(0) {
		case "url", "host":
			if asked {
				k.say(danger, w, w.arg(0), "a check requests one URL: the first is used")
				continue
			}
			asked = true
			k.checkWords(c, w.inner)
		case "path":
			c.words[1] = escapeText(w.arg(1))
		case "status_code":
			c.words = append(c.words[:2], strings.Fields(w.text(1))...)
		case "digest":
			k.notes.add(danger, w.at, "digest", "pen can match text in the response, but not a digest: see `health http`")
		case "virtualhost":
			c.host = w.arg(1)
		case "name":
			c.words[1] = w.arg(1)
		case "connect_port":
			c.port, _ = strconv.Atoi(w.arg(1))
		case "connect_timeout":
			c.timeout = k.seconds(w)
		case "retry", "nb_get_retry":
			if n, err := strconv.ParseUint(w.arg(1), 10, 16); err != nil {
				k.notes.mistake(w.pos(1), "%s %q is not a number", w.arg(0), w.arg(1))
			} else {
				c.fall = int(n) + 1
			}
		case "delay_before_retry":
			c.fast = k.seconds(w)
		case "alpha", "http_protocol", "helo_name":
			k.say(missing, w, w.arg(0), noEqual)
		case "warmup", "enable_sni", "fast_recovery", "log_all_failures":
			k.say(needless, w, w.arg(0), byItself)
		default:
			k.say(danger, w, w.subject(1), "the check runs without this option: `health exec` can run your own check")
		}
	}
}

// seconds parses the value of w as seconds, which may have a fraction, and returns at least 0.1. After
// a mistake it returns 0.
func (k *keepalived) seconds(w *block) float64 {
	n, err := strconv.ParseFloat(w.arg(1), 64)
	if err != nil || !(n >= 0 && n <= 3600) {
		k.notes.mistake(w.pos(1), "%s %q, expected seconds up to 3600", w.arg(0), w.arg(1))
		return 0
	}
	k.markTranslated(w.at)
	return max(n, 0.1)
}
