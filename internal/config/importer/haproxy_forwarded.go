package importer

import (
	"slices"
	"strings"

	"pen/state"
)

const forwardedFor = "X-Forwarded-For"

// forwardFor returns the header rule for the `option forwardfor` of a frontend and a backend, which
// haproxy carries out after all other rules. If the option has `if-none` and no other rule touches
// X-Forwarded-For, it returns that option as ifNone instead.
func (f *frontend) forwardFor(back *proxy, clients schemes) (rules []headerRule, ifNone *statement) {
	r := headerRule{Action: state.HeaderAdd, Name: forwardedFor, Value: "$client", section: back}
	for _, p := range []*proxy{f.proxy, back} {
		if p.set["option forwardfor"] == nil || !p.declaresHTTP() {
			continue
		}
		r.from = p.get("option forwardfor")
		r.Name = forwardedFor // the backend's name counts, even the default
		args := r.from.args(0)
		if i := slices.Index(args, "header"); i >= 0 {
			r.Name = r.from.arg(i + 1)
		}
		if slices.Contains(args, "except") {
			f.h.notes.add(missing, r.from.at, "option forwardfor except", "pen adds the address of every client")
		}
		if !slices.Contains(args, "if-none") {
			r.clients = anyScheme
		}
	}
	if r.from == nil {
		return nil, nil
	}
	decided := r.clients
	for _, earlier := range slices.Backward(inOrderOfEffect(f.proxy, back)) {
		if earlier.Header() != r.Header() {
			continue
		}
		if earlier.Action == state.HeaderRemove {
			r.clients |= earlier.clients &^ decided
		}
		decided |= earlier.clients
	}
	switch {
	case decided&clients == clients:
	case decided&clients == 0 && strings.EqualFold(r.Name, forwardedFor):
		return nil, r.from
	default:
		r.clients = anyScheme
		f.h.notes.add(missing, r.from.at, "option forwardfor if-none", "pen adds the address even if the header is present")
	}
	return []headerRule{r}, nil
}

// forwardIfNone translates `option forwardfor if-none`, unless option is nil.
func (s *service) forwardIfNone(option *statement) {
	if option != nil {
		s.readRequests()
		s.lines[s.index("http_forwarded")] = line{option.at, []string{"http_forwarded", "keep"}}
	}
}
