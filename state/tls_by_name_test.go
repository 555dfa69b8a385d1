package state

import (
	"slices"
	"strings"
	"testing"
)

func TestTLSByNameNeedsItsLevel(t *testing.T) {
	text := func(service string, o Option, value string) Op { return Set{service, o, Text(value)} }
	asks := func(service string, c ClientCertificate) Op { return Set{service, OptTLSClient, Int(int(c))} }
	listens := func(service string) Op { return Set{service, OptListen, Bind(Listen{Text: "/" + service})} }
	route := SetRoute{Service: "front", Pattern: "a.test", To: "admin"}
	plainRoute := SetRoute{Service: "plain", Pattern: "a.test", To: "admin"}
	site := []Op{
		SetLevel{BaseLevel},
		AddService{"front"},
		AddService{"admin"},
		AddService{"plain"},
		listens("front"), listens("plain"), text("front", OptTLSCertificate, "cert"),
	}
	mutual := []Op{route, asks("front", ClientCertificateRequired), text("front", OptTLSCAFile, "staff")}
	repeated := append(slices.Clip(mutual), asks("admin", ClientCertificateRequired), text("admin", OptTLSCAFile, "staff"))
	faulty := append(slices.Clip(repeated), text("admin", OptTLSCAFile, "others"), text("admin", OptTLSCRLFile, "list"))
	for _, c := range []struct {
		name   string
		stored []Op
		change Op
		want   Level
	}{
		{"a route", nil, route, BaseLevel},
		{"passthrough", nil, SetRoute{Service: "front", Pattern: "a.test", To: "admin", Passthrough: true}, ByNameLevel},
		{"@nontls beside a certificate", nil, SetRoute{Service: "front", Pattern: NonTLS, To: "admin"}, ByNameLevel},
		{"@nontls without one", nil, SetRoute{Service: "plain", Pattern: NonTLS, To: "admin"}, BaseLevel},
		{"a spare service asks", nil, asks("admin", ClientCertificateRequired), BaseLevel},
		{"a target asks", []Op{route}, asks("admin", ClientCertificateRequest), ByNameLevel},
		{"a route to a service that asks", []Op{asks("admin", ClientCertificateRequired)}, route, ByNameLevel},
		{"a divert to it", []Op{asks("admin", ClientCertificateRequired)}, SetDivert{"front", Divert{Condition{Header: "A"}, "admin"}}, ByNameLevel},
		{"a target repeats its listener", mutual, asks("admin", ClientCertificateRequired), BaseLevel},
		{"the listener stops asking", repeated, asks("front", ClientCertificateOff), ByNameLevel},
		{"another CA", repeated, text("admin", OptTLSCAFile, "others"), ByNameLevel},
		{"a list of its own", repeated, text("admin", OptTLSCRLFile, "list"), ByNameLevel},
		{"a way without TLS", append(slices.Clip(repeated), asks("plain", ClientCertificateRequired)), plainRoute, ByNameLevel},
		{"beside a stored fault", faulty, Set{"admin", OptTimeout, Int(7)}, BaseLevel},
		{"mending a stored fault", faulty, text("admin", OptTLSCRLFile, ""), BaseLevel},
		{"changing a stored fault", faulty, text("admin", OptTLSCAFile, "third"), ByNameLevel},
	} {
		v, err := New().View().Preview(Command{Ops: slices.Concat(site, c.stored)})
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		if got := v.LevelFor([]Op{c.change}); got != c.want {
			t.Errorf("%s: got level %d, want %d", c.name, got, c.want)
		}
	}
}

func TestPassthroughIsForAName(t *testing.T) {
	for _, o := range []SetRoute{{Pattern: "a.test/b"}, {Pattern: NonTLS}, {Pattern: "a.test", NoCase: true}, {Pattern: "a.test", Strip: true}} {
		o.To = "vault"
		o.Passthrough = true
		if err := New().Apply(Command{Ops: []Op{o}}).Err; err == nil || !strings.Contains(err.Error(), "passthrough is for a name") {
			t.Errorf("%v: got %v, want a refusal", o, err)
		}
	}
}
