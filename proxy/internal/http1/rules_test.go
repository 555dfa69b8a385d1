package http1

import (
	"net/netip"
	"strings"
	"testing"

	"pen/state"
)

// forwardedBy returns what the server gets of a request.
func forwardedBy(r Rewriter, request string) string {
	d := &driver{size: 1000}
	d.Init(r)
	d.client(crlfs(request))
	return string(d.out)
}

// clientFrom is a Router with a ClientHeader. It trusts the peer if named is valid.
type clientFrom struct {
	sameEdits
	header string
	named  netip.Addr
}

func (r clientFrom) Identify(netip.Addr, []byte) (netip.Addr, bool) {
	return r.named, r.named.IsValid()
}

func (r clientFrom) ClientHeader() string { return r.header }

func TestWhatAServerLearnsAboutItsClient(t *testing.T) {
	const get = "GET / HTTP/1.1|"
	peer, named := netip.MustParseAddr("192.0.2.7"), netip.MustParseAddr("192.0.2.1")
	for name, c := range map[string]struct {
		rewriter   Rewriter
		sent, want string
	}{
		"no identity that the client claims": {
			Rewriter{Mode: state.ForwardedOff, Router: sameEdits{Entry: NewRules(nil, "Remote-User")}},
			get + "Remote-User: root|remote_user: root|RemoteXUser: a||",
			get + "RemoteXUser: a||",
		},
		"no reserved X-Real-IP where pen sets none": {
			Rewriter{Mode: state.ForwardedOff, Router: sameEdits{Entry: NewRules(nil, "X-Real-IP")}},
			get + "X-Real-IP: 1||",
			get + "|",
		},
		"no client that a stranger names": {
			Rewriter{Mode: state.ForwardedOff, Router: clientFrom{header: "CF-IP"}},
			get + "cf-ip: 1|A: b|CF_IP: 2|CF-IP2: 3||",
			get + "A: b|CF-IP2: 3||",
		},
		"no list that a stranger begins": {
			Rewriter{Mode: state.ForwardedAppend, Client: peer, Router: clientFrom{header: "X-Forwarded-For"}},
			get + "X-Forwarded-For: 192.0.2.1||",
			get + "X-Forwarded-Proto: http|X-Forwarded-For: 192.0.2.7||",
		},
		"the client that a trusted proxy names, in that spelling alone": {
			Rewriter{Client: peer, Router: clientFrom{header: "CF-IP", named: named}},
			get + "cf-ip: 192.0.2.1|CF_IP: 2||",
			get + "cf-ip: 192.0.2.1|X-Forwarded-Proto: http|X-Forwarded-For: 192.0.2.1|X-Real-IP: 192.0.2.1||",
		},
		"no client in a trailer": {
			Rewriter{Mode: state.ForwardedOff, Router: clientFrom{header: "CF-IP", named: named}},
			get + "Transfer-Encoding: chunked||0|CF-IP: 1||",
			get + "Transfer-Encoding: chunked||0|",
		},
		"the length of the body, whatever header names clients": {
			Rewriter{Mode: state.ForwardedOff, Router: clientFrom{header: "Content-Length"}},
			get + "Content-Length: 1||x",
			get + "Content-Length: 1||x",
		},
		"a field whose name only resembles that of a rule": {
			Rewriter{Mode: state.ForwardedOff, Router: sameEdits{Entry: rulesOf("request remove X1A")}},
			get + "X-A: 1|X1A: 2||",
			get + "X-A: 1||",
		},
		"the scheme and the port with TLS": {
			Rewriter{
				Mode:   state.ForwardedOff,
				Secure: true,
				Router: sameEdits{Entry: rulesOf("request set A $scheme $port"), Port: 443},
			},
			get + "|",
			get + "A: https 443||",
		},
		"the addresses from a proxy on a Unix socket": {
			Rewriter{Mode: state.ForwardedAppend, Client: netip.Addr{}},
			get + "X-Forwarded-For: 192.0.2.1||",
			get + "X-Forwarded-Proto: http|X-Forwarded-For: 192.0.2.1||",
		},
	} {
		if got, want := forwardedBy(c.rewriter, c.sent), crlfs(c.want); got != want {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestEachRequestGetsItsOwnID(t *testing.T) {
	rules := rulesOf("request set ID $request_id")
	for name, edits := range map[string]sameEdits{"entry": {Entry: rules}, "route's target": {Routed: rules}} {
		first := forwardedBy(Rewriter{Router: edits}, aGet)
		second := forwardedBy(Rewriter{Router: edits}, aGet)
		if !strings.Contains(first, "ID: ") || first == second {
			t.Errorf("with a rule of the %s: got %q and %q, want different ids", name, first, second)
		}
	}
}

func TestResponseRulesOfBothServicesApplyOnce(t *testing.T) {
	const shared = "response append Set-Cookie ; Secure"
	d := editing(Edits{
		Entry:   rulesOf(shared),
		Routed:  rulesOf(shared, "response replace Location http: https:"),
		Private: true,
	}, 1000)
	d.client(aGet)
	if !d.EditsResponse() {
		t.Fatal("the response would pass unedited")
	}
	got := d.edited(crlfs("HTTP/1.1 204 |Set-Cookie: a=1|Location: http://a|Content-Security-Policy: b||"), "")
	want := crlfs("HTTP/1.1 204 |Set-Cookie: a=1; Secure|Location: https://a|Content-Security-Policy: b|Cache-Control: private||")
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
