// Package http1 follows the requests and answers of a connection (RFC 9112): what of a head goes on
// to a server, where bodies end, and what is refused. What it passes on has one reading, whoever
// reads it: what some server might read otherwise is a fault.
//
// It is given the bytes as they come, in any pieces. It needs no connection, keeps no goroutine
// waiting and allocates nothing, so that event loops can use it as well as goroutines.
package http1

import (
	"bytes"
	"net/netip"
	"strings"

	"pen/state"
)

// MaxHeadSize bounds a head, and what follows the last chunk of a body.
const MaxHeadSize = 64 << 10

// headScan looks for the end of a head that comes in pieces.
type headScan struct {
	at   int // looked at up to here
	line int // where the present line begins
}

// find returns how long the head is that b begins with, as far as it is there; 0: it
// goes on. What may not be in a head is a fault as soon as it is there, so that
// nobody waits for the end of what is no head.
func (s *headScan) find(b []byte) (int, Fault) {
	for ; s.at < len(b); s.at++ {
		switch c := b[s.at]; {
		case c >= ' ' && c != 0x7f || c == '\t':
		case c == '\n':
			return 0, FaultLineEnd
		case c != '\r':
			return 0, FaultControl
		case s.at+1 == len(b) && len(b) < MaxHeadSize:
			return 0, FaultNone // the other half of the line end has yet to come
		case s.at+1 >= MaxHeadSize:
			return 0, FaultLarge
		case b[s.at+1] != '\n':
			return 0, FaultLineEnd
		case s.at == s.line:
			return s.at + 2, FaultNone
		default:
			s.at++
			s.line = s.at + 1
		}
	}
	if len(b) >= MaxHeadSize {
		return 0, FaultLarge
	}
	return 0, FaultNone
}

// Request is what a request's head says about what follows it.
type Request struct {
	length  int64 // of the body
	chunked bool
	method  methodKind
	Upgrade bool // another protocol is offered
}

// MaySwitch reports whether the answer may turn the connection to another protocol.
func (r *Request) MaySwitch() bool { return r.Upgrade || r.method == connectMethod }

// methodKind is as much as there is to know of a method: which answers it has.
type methodKind uint8

const (
	otherMethod   methodKind = iota
	headMethod               // answers have no body
	connectMethod            // after a success there is no HTTP any more
)

// Rewriter says what becomes of the headers that tell a server about its client.
type Rewriter struct {
	Mode   state.Forwarded
	Client netip.Addr // invalid: it has no address
	Secure bool       // it uses TLS
}

const (
	forwardedFor     = "X-Forwarded-For"
	forwardedProto   = "X-Forwarded-Proto"
	contentLength    = "Content-Length"
	transferEncoding = "Transfer-Encoding"
)

// rewrite appends the head of a request to out as it goes on to the server, and
// tells what it says. The head is one that headScan has found.
func (h *Rewriter) rewrite(out, head []byte) ([]byte, Request, Fault) {
	line, rest, _ := bytes.Cut(head, crlf)
	r := Request{length: noLength}
	target, old, fault := r.requestLine(line)
	if fault != FaultNone {
		return out, r, fault
	}
	out = append(append(out, line...), crlf...)
	var seen seenFields
	for fields := rest; ; {
		line, fields, _ = bytes.Cut(fields, crlf)
		if len(line) == 0 {
			break
		}
		field, fault := fieldOf(line)
		if fault == FaultNone {
			fault = r.addField(field, &seen)
		}
		if fault != FaultNone {
			return out, r, fault
		}
		if h.keepsField(field, &seen) {
			out = append(append(out, line...), crlf...)
		}
	}
	if fault := r.validate(target, old, &seen); fault != FaultNone {
		return out, r, fault
	}
	return append(h.appendForwarded(out, rest, &seen), crlf...), r, FaultNone
}

var crlf = []byte("\r\n")

// noLength is the length of a body of which none was said.
const noLength = -1

// requestLine reads METHOD SP TARGET SP VERSION and reports whether that is HTTP/1.0.
func (r *Request) requestLine(line []byte) (target []byte, old bool, f Fault) {
	name, rest, ok := bytes.Cut(line, space)
	target, version, ok2 := bytes.Cut(rest, space)
	if !ok || !ok2 || !isToken(name) || len(target) == 0 || bytes.IndexByte(target, '\t') >= 0 {
		return nil, false, FaultLine
	}
	switch string(version) {
	case "HTTP/1.1":
	case "HTTP/1.0":
		old = true
	default:
		if bytes.HasPrefix(version, []byte("HTTP/")) {
			return nil, false, FaultVersion
		}
		return nil, false, FaultLine
	}
	switch string(name) {
	case "HEAD":
		r.method = headMethod
	case "CONNECT":
		r.method = connectMethod
	}
	return target, old, FaultNone
}

var space = []byte(" ")

// fieldLine is a line of a head.
type fieldLine struct {
	kind  kind
	value []byte
}

// kind is a field that matters here.
type kind uint8

const (
	otherField kind = iota
	lengthField
	encodingField
	hostField
	connectionField
	upgradeField
	settingsField // of HTTP/2, beside an offer of it
	forField
	protoField
	forVariant // as seen by servers that know no difference between these names
	protoVariant
	lengthVariant
	encodingVariant // and those above
)

type named struct {
	name string
	kind kind
}

var kinds = [...]named{
	{contentLength, lengthField},
	{transferEncoding, encodingField},
	{"Host", hostField},
	{"Connection", connectionField},
	{"Upgrade", upgradeField},
	{"HTTP2-Settings", settingsField},
	{forwardedFor, forField},
	{forwardedProto, protoField},
}

var variants = [...]named{
	{forwardedFor, forVariant},
	{forwardedProto, protoVariant},
	{contentLength, lengthVariant},
	{transferEncoding, encodingVariant},
}

// kindLengths has a bit for the length of each name of a kind: most fields need no other look.
var kindLengths = func() (all uint32) {
	for _, k := range kinds {
		all |= 1 << len(k.name)
	}
	return all
}()

// kindOf knows a field by its name.
func kindOf(name []byte) kind {
	if len(name) >= 32 || kindLengths>>len(name)&1 == 0 {
		return otherField
	}
	for i := range kinds {
		if k := &kinds[i]; len(k.name) == len(name) && equalFold(name, k.name) {
			return k.kind
		}
	}
	for i := range variants {
		if t := &variants[i]; sameCGIName(name, t.name) {
			return t.kind
		}
	}
	return otherField
}

// sameCGIName reports whether a server that passes fields on as variables of the
// environment may take one name for the other: it has '_' for each sign that is no
// letter or digit.
func sameCGIName(name []byte, other string) bool {
	if len(name) != len(other) {
		return false
	}
	for i, c := range name {
		if !isAlphanumeric(c) {
			c = '-'
		}
		if lower(c) != lower(other[i]) {
			return false
		}
	}
	return true
}

// fieldOf reads NAME ":" VALUE.
func fieldOf(line []byte) (fieldLine, Fault) {
	if line[0] == ' ' || line[0] == '\t' {
		return fieldLine{}, FaultFold
	}
	name, value, ok := bytes.Cut(line, []byte(":"))
	if !ok || !isToken(name) {
		return fieldLine{}, FaultField
	}
	return fieldLine{kindOf(name), bytes.Trim(value, " \t")}, FaultNone
}

// seenFields are what was there in a head.
type seenFields struct {
	host         bool
	hostName     []byte
	encoded      bool
	proto        bool
	forwardedFor bool // it was there
	clients      bool // and named some, which go on with ours in one line
}

// addField takes in what a field says about the request.
func (r *Request) addField(field fieldLine, seen *seenFields) Fault {
	switch field.kind {
	case lengthField:
		n, ok := parseLength(field.value)
		if r.length != noLength || !ok {
			return FaultLength
		}
		r.length = n
	case encodingField:
		if seen.encoded || !equalFold(field.value, "chunked") {
			return FaultEncoding
		}
		seen.encoded, r.chunked = true, true
	case lengthVariant:
		return FaultLength
	case encodingVariant:
		return FaultEncoding
	case hostField:
		if seen.host {
			return FaultHost
		}
		seen.host, seen.hostName = true, field.value
	case connectionField:
		// What is named here is taken away by the next proxy on the way.
		for name := range bytes.SplitSeq(field.value, []byte(",")) {
			switch kindOf(bytes.Trim(name, " \t")) {
			case lengthField, encodingField, hostField, forField, protoField, forVariant, protoVariant:
				return FaultConnection
			}
		}
	case upgradeField:
		r.Upgrade = r.Upgrade || !offersHTTP(field.value)
	}
	return FaultNone
}

// offersHTTP reports whether an offer of other protocols has one in which there would
// be requests again, of which no head is seen here.
func offersHTTP(protocols []byte) bool {
	for p := range bytes.SplitSeq(protocols, []byte(",")) {
		p, _, _ = bytes.Cut(bytes.Trim(p, " \t"), []byte("/"))
		if equalFold(p, "h2c") || equalFold(p, "h2") || equalFold(p, "HTTP") || equalFold(p, "TLS") {
			return true
		}
	}
	return false
}

// validate looks at the fields together.
func (r *Request) validate(target []byte, old bool, seen *seenFields) Fault {
	switch {
	case seen.host && target[0] != '/' && !sameHost(target, seen.hostName):
		return FaultHost
	case r.chunked && (old || r.length != noLength):
		return FaultLength
	case r.method == connectMethod && (r.chunked || r.length > 0):
		return FaultLength
	}
	r.length = max(r.length, 0)
	return FaultNone
}

// sameHost reports whether a target that may be a URI is at the host that the field names. Which of
// the two counts, servers and the programs behind them do not agree on.
func sameHost(target, host []byte) bool {
	_, rest, absolute := bytes.Cut(target, []byte("://"))
	if !absolute {
		return true
	}
	if i := bytes.IndexAny(rest, "/?#"); i >= 0 {
		rest = rest[:i]
	}
	port := []byte(":80")
	return equalFold(bytes.TrimSuffix(rest, port), string(bytes.TrimSuffix(host, port)))
}

// keepsField reports whether a field goes on to the server as it is.
func (h *Rewriter) keepsField(field fieldLine, seen *seenFields) bool {
	switch field.kind {
	case upgradeField:
		return !offersHTTP(field.value) // which leaves the client with HTTP/1
	case settingsField:
		return false
	case forField:
		seen.forwardedFor = true
		seen.clients = seen.clients || h.Mode == state.ForwardedAppend && len(field.value) > 0
		return h.Mode == state.ForwardedKeep
	case protoField:
		seen.proto = true
		return h.Mode != state.ForwardedRemove
	case forVariant, protoVariant:
		return h.Mode == state.ForwardedKeep
	}
	return true
}

// appendForwarded appends what the server is told about its client. The fields are those of the
// head: who was named in them goes first.
func (h *Rewriter) appendForwarded(out, fields []byte, seen *seenFields) []byte {
	if h.Mode == state.ForwardedRemove || !seen.proto {
		out = append(out, forwardedProto+": http"...)
		if h.Secure {
			out = append(out, 's')
		}
		out = append(out, crlf...)
	}
	if h.Mode == state.ForwardedKeep && seen.forwardedFor || !seen.clients && !h.Client.IsValid() {
		return out
	}
	out = append(out, forwardedFor+": "...)
	begin := len(out)
	for seen.clients {
		var line []byte
		if line, fields, _ = bytes.Cut(fields, crlf); len(line) == 0 {
			break
		}
		if field, _ := fieldOf(line); field.kind == forField && len(field.value) > 0 {
			if len(out) > begin {
				out = append(out, ", "...)
			}
			out = append(out, field.value...)
		}
	}
	if h.Client.IsValid() {
		if len(out) > begin {
			out = append(out, ", "...)
		}
		out = h.Client.Unmap().WithZone("").AppendTo(out)
	}
	return append(out, crlf...)
}

// trailer looks at what follows the last chunk of a body: fields, and an empty line.
// Some servers put them to those of the head, so what must not be forged there must
// not be here.
func trailer(fields []byte) Fault {
	for {
		line, rest, _ := bytes.Cut(fields, crlf)
		if len(line) == 0 {
			return FaultNone
		}
		field, fault := fieldOf(line)
		switch {
		case fault != FaultNone:
			return fault
		case field.kind != otherField:
			return FaultTrailer
		}
		fields = rest
	}
}

// MayBeTrailer reports whether a field of that name may follow a body.
func MayBeTrailer(name []byte) bool { return isToken(name) && kindOf(name) == otherField }

// parseLength reads a number of bytes: digits, and nothing else.
func parseLength(b []byte) (int64, bool) {
	if len(b) == 0 || len(b) > 18 {
		return 0, false
	}
	n := int64(0)
	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int64(c-'0')
	}
	return n, true
}

// tokenBytes are those of a token of RFC 9110, 5.6.2.
var tokenBytes = func() (all [256]bool) {
	for c := range all {
		all[c] = isAlphanumeric(byte(c)) || c < 0x80 && strings.IndexByte("!#$%&'*+-.^_`|~", byte(c)) >= 0
	}
	return all
}()

// isToken reports whether b is one.
func isToken(b []byte) bool {
	for _, c := range b {
		if !tokenBytes[c] {
			return false
		}
	}
	return len(b) > 0
}

func isAlphanumeric(c byte) bool {
	return '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

func lower(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}

// equalFold reports whether two names are equal but for case, in ASCII alone: to others a sign of
// Unicode is no letter.
func equalFold(b []byte, s string) bool {
	if len(b) != len(s) {
		return false
	}
	for i := range b {
		if lower(b[i]) != lower(s[i]) {
			return false
		}
	}
	return true
}
