package importer

import (
	"slices"
	"strings"
)

// The keys in proxy.set of the `compression` lines about responses.
const (
	compressionAlgo      = "compression algo"
	compressionType      = "compression type"
	compressionOffload   = "compression offload"
	compressionDirection = "compression direction"
)

// keepCompression stores a `compression` line. In haproxy the lines for algorithms add up, and so do those
// for types.
func (p *proxy) keepCompression(s *statement) {
	key := "compression " + strings.TrimSuffix(s.arg(1), "-res")
	if key == compressionOffload && p.kind == "defaults" {
		p.h.notes.add(needless, s.at, key, "haproxy ignores it in `defaults`")
		return
	}
	if earlier := p.set[key]; earlier != nil && (key == compressionAlgo || key == compressionType) {
		p.h.markTranslated(earlier.at)
		s = &statement{at: s.at, words: slices.Concat(s.words, earlier.words[min(2, len(earlier.words)):])}
	}
	p.set[key] = s
}

// compression gives s `compress` if haproxy compresses the responses of back for the frontend p.
func (h *haproxy) compression(s *service, p, back *proxy) {
	get := func(key string) *statement { // the backend's line prevails
		ofFrontend := p.get(key)
		if from := back.get(key); from != nil {
			return from
		}
		return ofFrontend
	}
	direction := get(compressionDirection)
	if direction != nil && direction.arg(2) != "response" {
		h.notes.add(missing, direction.at, compressionDirection, noRequestCompression)
	}
	algo := get(compressionAlgo)
	if algo == nil ||
		(direction != nil && direction.arg(2) == "request") ||
		!slices.ContainsFunc(algo.args(2), func(name string) bool { return name != "identity" }) {
		return
	}
	s.readRequests()
	s.say(algo.at, "compress")
	if !slices.Contains(algo.args(2), "gzip") {
		h.notes.add(missing, algo.at, compressionAlgo, "`compress` uses gzip: a client that accepts only deflate gets plain responses")
	}
	if types := get(compressionType); types != nil {
		level := missing // HTML may have been left out because of its secrets
		if slices.ContainsFunc(types.args(2), func(prefix string) bool { return strings.HasPrefix("text/html", strings.ToLower(prefix)) }) {
			level = needless
		}
		h.notes.add(level, types.at, compressionType, "`compress` takes HTML and all other text types: `header response add Cache-Control no-transform` exempts a route")
	}
	if offload := get(compressionOffload); offload != nil {
		s.say(offload.at, "header", "request", "remove", "Accept-Encoding")
	}
}

const noRequestCompression = "`compress` compresses only responses"
