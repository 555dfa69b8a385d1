package http1

import "bytes"

// offer is what a request, as its client has sent it, says about the compression of its response.
type offer struct {
	gzip        bool // the client can take a compressed response
	foreign     bool // the client uses HTTPS, and another site may have caused the request
	credentials bool // the request has credentials that a browser adds by itself

	restoresMatch     bool // If-Match or WebDAV's If has a tag for appendRestored
	restoresNoneMatch bool // If-None-Match has one
}

// readOffer reads the head of the latest request, before its header rules.
func (p *RequestParser) readOffer(head []byte, e *Edits) offer {
	o := offer{credentials: e.Certificate != nil}
	var codings acceptedCodings
	var noTransform, ranged, prefetch bool
	var site []byte
	_, fields := cutLine(head)
	for name, value := range fieldLines(fields) {
		switch {
		case equalFold(name, "Accept-Encoding"):
			codings.add(value)
		case equalFold(name, "Cache-Control"):
			noTransform = noTransform || lists(value, "no-transform")
		case equalFold(name, "Sec-Fetch-Site"): // which no script can set
			site = value
		case equalFold(name, "Sec-Purpose"):
			prefetch = true
		case equalFold(name, "Cookie"):
			o.credentials = true
		case equalFold(name, "Authorization"):
			o.credentials = o.credentials || !hasPrefixFold(value, "Bearer ")
		case equalFold(name, "Range"):
			ranged = true
		case isMatchCondition(name):
			o.restoresMatch = o.restoresMatch || bytes.Contains(value, []byte(tagEnd))
		case equalFold(name, ifNoneMatch):
			o.restoresNoneMatch = o.restoresNoneMatch || bytes.Contains(value, []byte(tagEnd))
		}
	}
	o.foreign = isForeign(site, prefetch, p.isHTTPS())
	// Only HTTP/1.1 has chunks, and without them a cut body would look whole.
	o.gzip = codings.hasGzip() && !noTransform && !p.Request.http10 && p.Request.method != connectMethod
	// Some clients resume a download with If-Match, and would join a plain range to a compressed part.
	o.restoresMatch = o.restoresMatch && !ranged
	// A 304 must not tell a cache that its compressed copy suits a client without gzip.
	if bytes.HasPrefix(head, []byte("GET ")) || p.Request.method == headMethod {
		o.restoresNoneMatch = o.restoresNoneMatch && o.gzip
	}
	return o
}

// isForeign reports whether another site may have caused a request over HTTPS. site is its Sec-Fetch-Site.
// Browsers send that field only over HTTPS, which shows a proxy in front that has ended TLS.
func isForeign(site []byte, prefetch, isHTTPS bool) bool {
	switch {
	case len(site) == 0:
		return isHTTPS
	case equalFold(site, "none"): // the user's own navigation, or any page's speculation rules
		return prefetch
	}
	return !equalFold(site, "same-origin")
}

// acceptedCodings is what Accept-Encoding says about gzip, and about all codings that it does not name
// (RFC 9110, 12.5.3).
type acceptedCodings struct{ gzip, others verdict }

// verdict is what Accept-Encoding says about one coding. If a coding is listed twice, the greater counts.
type verdict uint8

const (
	unlisted verdict = iota
	accepted
	refused
)

func (c *acceptedCodings) add(list []byte) {
	for item := range bytes.SplitSeq(list, []byte(",")) {
		coding, weight, _ := bytes.Cut(item, []byte(";"))
		switch coding = trimBlanks(coding); {
		case equalFold(coding, "gzip"):
			c.gzip = max(c.gzip, verdictOf(trimBlanks(weight)))
		case equalFold(coding, "*"):
			c.others = max(c.others, verdictOf(trimBlanks(weight)))
		}
	}
}

func (c *acceptedCodings) hasGzip() bool {
	return c.gzip == accepted || (c.gzip == unlisted && c.others == accepted)
}

// verdictOf reads what follows the semicolon after a coding. Anything but a weight above zero refuses it.
func verdictOf(weight []byte) verdict {
	if len(weight) == 0 || (hasPrefixFold(weight, "q=") && bytes.ContainsAny(weight, "123456789")) {
		return accepted
	}
	return refused
}

// lists reports whether a comma-separated list has an item.
func lists(list []byte, item string) bool {
	for one := range bytes.SplitSeq(list, []byte(",")) {
		if equalFold(trimBlanks(one), item) {
			return true
		}
	}
	return false
}

func hasPrefixFold(b []byte, s string) bool { return len(b) >= len(s) && equalFold(b[:len(s)], s) }
