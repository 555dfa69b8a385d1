package http1

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"net/netip"
	"strconv"
	"strings"

	"pen/state"
)

// Rules are the header rules of one service, ready for use. They are immutable; nil has none.
type Rules struct {
	request, response ruleList
}

// ruleList holds the rules for one direction.
type ruleList struct {
	rules []rule
	edits []valueEdit
	// lengths has a bit set for the length, modulo 64, of each field name in the rules. That rules out
	// most fields without comparing their names.
	lengths   uint64
	usesHost  bool
	usesID    bool
	userNames []string // the fields whose rules have $user
	hasOwn    bool     // the list has configured header rules, not only rules that remove reserved fields
}

type rule struct {
	name  string
	drops bool // the rule removes the existing header fields that have its name
	value []state.ValuePart

	// reserved is true for a rule that removes a field which clients must not send, such as an identity
	// header. Such a rule drops only what the client has sent, not what another rule sets.
	reserved bool
}

// NewRules compiles header rules, which must have passed their Check. The result also removes a
// client's fields with the reserved names. It is nil if there are neither rules nor reserved names.
func NewRules(all state.HeaderRules, reserved ...string) *Rules {
	if len(all)+len(reserved) == 0 {
		return nil
	}
	r := &Rules{}
	for _, name := range reserved {
		r.request.rules = append(r.request.rules, rule{name: name, drops: true, reserved: true})
		r.request.lengths |= 1 << (len(name) % 64)
	}
	for _, one := range all {
		list := r.list(one.Response)
		list.lengths |= 1 << (len(one.Name) % 64)
		list.hasOwn = true
		if one.Edits() {
			list.edits = append(list.edits, newValueEdit(one))
			continue
		}
		value, _ := state.SplitHeaderValue(one.Value)
		list.rules = append(list.rules, rule{name: one.Name, drops: one.Action != state.HeaderAdd, value: value})
		if one.Uses(state.VarUser) {
			list.userNames = append(list.userNames, one.Name)
		}
		for _, part := range value {
			list.usesHost = list.usesHost || part.Variable == state.VarHost
			list.usesID = list.usesID || part.Variable == state.VarRequestID
		}
	}
	return r
}

var noRules ruleList

func (r *Rules) list(response bool) *ruleList {
	switch {
	case r == nil:
		return &noRules
	case response:
		return &r.response
	}
	return &r.request
}

// ruleChain is the rules for one message: the listening service's rules, then the rules of the route's
// target.
type ruleChain struct {
	entry, routed *ruleList
	request       bool
	ownRealIP     bool // the message's X-Real-IP is pen's own, so a reserved name does not drop it
}

func (c ruleChain) isEmpty() bool  { return c.entry.lengths|c.routed.lengths == 0 }
func (c ruleChain) usesHost() bool { return c.entry.usesHost || c.routed.usesHost }
func (c ruleChain) usesID() bool   { return c.entry.usesID || c.routed.usesID }

// find reports whether a rule sets, adds or removes the field with that name, and whether such a rule
// drops the existing fields. It ignores the rules that edit a value.
func (c ruleChain) find(name []byte) (ruled, dropped bool) {
	if (c.entry.lengths|c.routed.lengths)>>(len(name)%64)&1 == 0 {
		return false, false
	}
	for _, list := range [...]*ruleList{c.entry, c.routed} {
		for i := range list.rules {
			if r := &list.rules[i]; sameName(name, r.name, c.request) && !c.exempts(r) {
				ruled, dropped = true, dropped || r.drops
			}
		}
	}
	return ruled, dropped
}

func (c ruleChain) exempts(r *rule) bool {
	return r.reserved && c.ownRealIP && sameName(r.name, realIP, true)
}

// spares reports whether a request's head can pass unchanged, without being copied: the rules only
// remove reserved names, and the head has none of them, as a field or listed in Connection.
func (c ruleChain) spares(head []byte) bool {
	if c.entry.hasOwn || c.routed.hasOwn {
		return false
	}
	for _, fields := cutLine(head); len(fields) > len(crlf); {
		var line []byte
		line, fields = cutLine(fields)
		name := line[:bytes.IndexByte(line, ':')]
		if ruled, _ := c.find(name); ruled || (equalFold(name, "Connection") && c.isListedIn(line[len(name)+1:])) {
			return false
		}
	}
	return true
}

// sameName compares field names without regard to case. With cgi, all characters other than letters and
// digits count as equal: a client must not get past a rule for X-Real-IP by sending X_Real_IP, which
// CGI maps to the same variable.
func sameName[T string | []byte](a T, b string, cgi bool) bool {
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if lower(a[i]) != lower(b[i]) && (!cgi || isAlphanumeric(a[i]) || isAlphanumeric(b[i])) {
			return false
		}
	}
	return true
}

// appendFields appends the fields that the rules set or add. It skips a rule of the entry if a
// configured rule of the route's target sets or removes the same field.
func (c ruleChain) appendFields(out []byte, v *variables) []byte {
	for i := range c.entry.rules {
		if r := &c.entry.rules[i]; !c.routed.drops(r.name) {
			out = r.appendField(out, v)
		}
	}
	for i := range c.routed.rules {
		out = c.routed.rules[i].appendField(out, v)
	}
	return out
}

func (l *ruleList) drops(name string) bool {
	for i := range l.rules {
		if l.rules[i].drops && !l.rules[i].reserved && sameName(name, l.rules[i].name, false) {
			return true
		}
	}
	return false
}

// appendField appends the rule's field, unless its value is empty or needs a client certificate or a
// user that is missing.
func (r *rule) appendField(out []byte, v *variables) []byte {
	if len(r.value) == 0 {
		return out
	}
	begin := len(out)
	out = append(append(out, r.name...), ": "...)
	valueAt := len(out)
	for _, part := range r.value {
		if (part.Variable == state.VarCert && v.certificate == nil) || (part.Variable == state.VarUser && !fitsField(v.user)) {
			return out[:begin]
		}
		out = v.appendTo(append(out, part.Text...), part.Variable)
	}
	if len(trimBlanks(out[valueAt:])) == 0 {
		return out[:begin]
	}
	return append(out, crlf...)
}

// variables holds the values of the variables in header rules. No value that a client chooses has, as it
// is written, a line end or an unescaped quote that could end a field or a quoted string. Only a
// certificate's subject has commas, which can end an item of a list.
type variables struct {
	client      netip.Addr
	secure      bool
	port        uint16
	host        string
	subject     string
	certificate *x509.Certificate
	id          *RequestID
	user        string // as in the operator's file, which allows no control characters
}

func (v *variables) appendTo(out []byte, which state.Variable) []byte {
	switch {
	case which == state.VarClient && v.client.IsValid():
		return v.client.Unmap().WithZone("").AppendTo(out)
	case which == state.VarHost:
		return append(out, v.host...)
	case which == state.VarScheme && v.secure:
		return append(out, "https"...)
	case which == state.VarScheme:
		return append(out, "http"...)
	case which == state.VarPort && v.port != 0:
		return strconv.AppendUint(out, uint64(v.port), 10)
	case which == state.VarRequestID:
		return v.id.AppendTo(out)
	case which == state.VarUser:
		return append(out, v.user...)
	case which == state.VarCertSubject:
		return appendSubject(out, v.subject)
	case which == state.VarCertDN && v.certificate != nil:
		return appendSubject(out, formatSubject(v.certificate, readableNames))
	case which == state.VarCert:
		return base64.StdEncoding.AppendEncode(out, v.certificate.Raw)
	}
	return out
}

// appendSubject appends a distinguished name, in which quotes and separators are escaped already.
// It escapes the bytes outside printable ASCII too (RFC 4514, 2.4).
func appendSubject(out []byte, subject string) []byte {
	const digits = "0123456789ABCDEF"
	for i := range len(subject) {
		if c := subject[i]; c < ' ' || c > '~' {
			out = append(out, '\\', digits[c>>4], digits[c&0xf])
		} else {
			out = append(out, c)
		}
	}
	return out
}

// fitsField reports whether a server would read a user's name as it is. It drops a final blank, and would take
// "ann " for ann.
func fitsField(user string) bool { return user != "" && !strings.HasSuffix(user, " ") }
