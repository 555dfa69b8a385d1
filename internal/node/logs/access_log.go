package logs

import (
	"crypto/tls"
	"net/netip"
	"strconv"
	"sync/atomic"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"pen/internal/base/textfmt"
	"pen/proxy"
	"pen/state"
)

// accessFormat is how a line of the access log looks.
type accessFormat struct {
	node string // of a cluster; empty: none
	json atomic.Bool
}

// writeAccess writes the line for one connection or flow.
func (c *Clients) writeAccess(v *proxy.AccessRecord) {
	line := lineBatches.Get().(*[]byte)
	*line = c.format.append((*line)[:0], v)
	c.access.put(*line)
	lineBatches.Put(line)
}

// begin appends the fields with which every line starts.
func (a *accessFormat) begin(b []byte, began time.Time, service string) fields {
	w := fields{b: b, json: a.json.Load()}
	w.open()
	w.key("time")
	w.quoted(func(b []byte) []byte { return appendTime(b, began) })
	if a.node != "" {
		w.text("node", a.node)
	}
	w.text("service", service)
	return w
}

// append appends the line with its newline. Fields without a value are omitted.
func (a *accessFormat) append(b []byte, v *proxy.AccessRecord) []byte {
	w := a.begin(b, v.Began, v.Service)
	if v.Protocol == state.UDP {
		w.text("protocol", "udp")
	} else {
		w.text("protocol", "tcp")
	}
	w.client(v.Client)
	w.server(proxy.ServerID{Index: v.Server, Name: v.Name, Address: v.Backend, Path: v.Path})
	w.text("end", v.Cause.String())
	if v.Server != state.None {
		choice := "new"
		if v.Remembered {
			choice = "remembered"
		}
		w.text("choice", choice)
	}
	w.number("failovers", uint64(v.Failovers))
	w.seconds("connect", v.Connect)
	w.seconds("first", v.First)
	w.seconds("total", max(v.Total, 1))
	w.number("received", v.Received)
	w.number("sent", v.Sent)
	w.tls(&v.TLS)
	return w.close()
}

// fields writes a line of named values, as logfmt or as a JSON object.
type fields struct {
	b    []byte
	json bool
	some bool
}

func (w *fields) open() {
	if w.json {
		w.b = append(w.b, '{')
	}
}

func (w *fields) close() []byte {
	if w.json {
		w.b = append(w.b, '}')
	}
	return append(w.b, '\n')
}

func (w *fields) key(name string) {
	switch {
	case w.json:
		if w.some {
			w.b = append(w.b, ',')
		}
		w.b = append(append(append(w.b, '"'), name...), `":`...)
	default:
		if w.some {
			w.b = append(w.b, ' ')
		}
		w.b = append(append(w.b, name...), '=')
	}
	w.some = true
}

// quoted writes what is a string in JSON and needs no quotes in logfmt.
func (w *fields) quoted(value func([]byte) []byte) {
	if w.json {
		w.b = append(w.b, '"')
	}
	w.b = value(w.b)
	if w.json {
		w.b = append(w.b, '"')
	}
}

// maxLogText limits the length of a value. Some values are chosen by the client.
const maxLogText = 300

func (w *fields) text(name, s string) {
	w.key(name)
	s = textfmt.Truncate(s, maxLogText)
	switch {
	case isPlain(s):
		w.quoted(func(b []byte) []byte { return append(b, s...) })
	case w.json:
		w.b = appendJSON(w.b, s)
	default:
		w.b = appendValue(w.b, s)
	}
}

// isPlain reports whether s needs no escape in either format, without decoding it.
func isPlain(s string) bool {
	for i := range len(s) {
		if c := s[i]; c <= '"' || c > '~' || c == '=' || c == '\\' {
			return false
		}
	}
	return s != ""
}

// appendTime appends t in UTC, with microseconds. Package time has a fast path only for RFC3339.
func appendTime(b []byte, t time.Time) []byte {
	b = t.UTC().AppendFormat(b, time.RFC3339)
	return append(appendMicros(b[:len(b)-len("Z")], uint32(t.Nanosecond()/1000)), 'Z')
}

// appendMicros appends a fraction of a second, with its point.
func appendMicros(b []byte, us uint32) []byte {
	digits := [7]byte{'.'}
	for i := 6; i > 0; i, us = i-1, us/10 {
		digits[i] = byte('0' + us%10)
	}
	return append(b, digits[:]...)
}

func (w *fields) number(name string, n uint64) {
	w.key(name)
	w.b = strconv.AppendUint(w.b, n, 10)
}

// seconds writes a duration with microsecond precision, and omits one of zero.
func (w *fields) seconds(name string, d time.Duration) {
	if d == 0 {
		return
	}
	w.key(name)
	us := max(0, d.Microseconds())
	w.b = appendMicros(strconv.AppendInt(w.b, us/1e6, 10), uint32(us%1e6))
}

func (w *fields) address(name string, a netip.AddrPort) {
	w.key(name)
	w.quoted(a.AppendTo)
}

// client writes the client's address, or "unix" on a Unix socket.
func (w *fields) client(a netip.AddrPort) {
	if a.Addr().IsValid() {
		w.address("client", a)
	} else {
		w.text("client", "unix")
	}
}

// server writes the server's slot, name and address.
func (w *fields) server(v proxy.ServerID) {
	switch v.Index {
	case state.None:
		return
	case state.Emergency:
		w.text("server", "emergency")
	case state.Abuse:
		w.text("server", "abuse")
	default:
		w.number("server", uint64(v.Index))
	}
	if v.Name != "" {
		w.text("server_name", v.Name)
	}
	if v.Path != "" {
		w.text("backend", v.Path)
		return
	}
	w.address("backend", v.Address)
}

func (w *fields) tls(s *proxy.TLSInfo) {
	if s.Version == 0 {
		return // plaintext, or the handshake did not come that far
	}
	w.text("tls", tls.VersionName(s.Version))
	w.text("tls_cipher", suiteName(s.Suite))
	if s.Name != "" {
		w.text("tls_name", s.Name)
	}
	if s.Protocol != "" {
		w.text("tls_alpn", s.Protocol)
	}
	w.key("tls_resumed")
	w.b = strconv.AppendBool(w.b, s.Resumed)
}

var usualSuites = tls.CipherSuites()

// suiteName is tls.CipherSuiteName, which allocates the list of all suites at each call.
func suiteName(id uint16) string {
	for _, suite := range usualSuites {
		if suite.ID == id {
			return suite.Name
		}
	}
	return tls.CipherSuiteName(id)
}

// appendJSON appends a text as JSON wants it, on one line whatever is in it.
func appendJSON(b []byte, s string) []byte {
	const hex = "0123456789abcdef"
	b = append(b, '"')
	for _, r := range s {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == utf8.RuneError || !strconv.IsPrint(r): // a terminal would obey controls and direction marks
			for _, u := range utf16.AppendRune(make([]uint16, 0, 2), r) {
				b = append(b, '\\', 'u', hex[u>>12], hex[u>>8&15], hex[u>>4&15], hex[u&15])
			}
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return append(b, '"')
}
