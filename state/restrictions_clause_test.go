package state

import (
	"net/netip"
	"strings"
	"testing"
)

func ifMethod(methods string) Clause { return Clause{Methods: methods} }

func unlessMethod(methods string) Clause {
	return Clause{Unless: true, Methods: methods}
}

func TestConditionIsPartOfTheSubject(t *testing.T) {
	agent := Condition{Header: "User-Agent"}
	for _, c := range []struct {
		rule          Restriction
		line, subject string
	}{
		{Restriction{Path: "/a"}, "path /a deny", "path /a deny"},
		{Restriction{Path: "/a", When: unlessMethod("PUT HEAD GET PUT")}, "path /a deny unless method PUT HEAD GET PUT", "path /a deny unless method GET PUT"},
		{Restriction{When: ifMethod("HEAD")}, "path / deny if method HEAD", "path / deny if method HEAD"},
		{Restriction{When: Clause{Condition: Condition{Header: "Via", Text: "A b"}}}, "path / deny if header Via A b", "path / deny if header via a b"},
		{
			Restriction{When: Clause{Condition: agent, File: "/Bots"}, Except: "/robots.txt"},
			"path / deny if header User-Agent in /Bots except /robots.txt", "path / deny if header user-agent in /Bots",
		},
		{
			Restriction{Kind: RestrictBearer, Value: "/keys", When: Clause{Unless: true, Client: "Office"}},
			"auth bearer /keys unless client Office", "auth unless client Office",
		},
	} {
		if err := c.rule.Check(); err != nil || c.rule.String() != c.line || c.rule.Subject() != c.subject {
			t.Errorf("got %q, subject %q and error %v; want %q and %q", c.rule, c.rule.Subject(), err, c.line, c.subject)
		}
	}
}

func TestMalformedClausesAreRefused(t *testing.T) {
	via := Condition{Header: "Via"}
	for _, c := range []struct {
		rule Restriction
		want string
	}{
		{Restriction{When: Clause{Unless: true}}, "a client chooses its headers"},
		{Restriction{When: Clause{Unless: true, Condition: via}}, "a client chooses its headers"},
		{Restriction{Kind: RestrictBasic, Value: "/u", When: Clause{Condition: via}}, "a client chooses its headers"},
		{Restriction{Kind: RestrictACL, Value: "a", When: Clause{Condition: via, File: "/f"}}, "a client chooses its headers"},
		{Restriction{When: Clause{Condition: via, Client: "a"}}, "one condition"},
		{Restriction{When: Clause{File: "/f", Client: "a"}}, "one condition"},
		{Restriction{When: Clause{Condition: Condition{Methods: "GET"}, File: "/f"}}, "one condition"},
		{Restriction{When: Clause{Client: "a/b"}}, "has characters other than"},
		{Restriction{When: ifMethod("get")}, "capitals"},
		{Restriction{When: ifMethod("GET,PUT")}, "is not a method"},
		{Restriction{When: Clause{Condition: Condition{Header: "Via", Text: "IN a"}}}, "with one file"},
		{Restriction{When: Clause{Condition: Condition{Header: "X-Forwarded-For"}}}, "cannot be tested"},
	} {
		if err := c.rule.Check(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got %v, want %q", c.rule, err, c.want)
		}
	}
}

func TestClausesThatExcludeEachOther(t *testing.T) {
	for _, c := range []struct {
		a, b Clause
		want bool
	}{
		{Clause{}, Clause{}, false},
		{Clause{}, unlessMethod("GET"), false},
		{ifMethod("GET"), unlessMethod("GET PUT"), true},
		{ifMethod("HEAD"), unlessMethod("GET"), true},
		{ifMethod("GET"), unlessMethod("HEAD"), false},
		{ifMethod("GET"), ifMethod("PUT"), true},
		{ifMethod("GET"), ifMethod("HEAD"), false},
		{unlessMethod("GET"), unlessMethod("PUT"), false},
		{Clause{Client: "a"}, Clause{Unless: true, Client: "a"}, true},
		{Clause{Client: "a"}, Clause{Unless: true, Client: "b"}, false},
		{Clause{Client: "a"}, Clause{Client: "a"}, false},
		{Clause{Client: "a"}, unlessMethod("GET"), false},
	} {
		if c.a.Excludes(c.b) != c.want || c.b.Excludes(c.a) != c.want {
			t.Errorf("%q and %q: got %v and %v, want %v", c.a, c.b, c.a.Excludes(c.b), c.b.Excludes(c.a), c.want)
		}
	}
}

func TestOnlyAListThatRefusesUnlistedClientsIsAnAllowList(t *testing.T) {
	entry := func(permit bool, addr, mask string) ACLEntry {
		return ACLEntry{Permit: permit, Addr: netip.MustParseAddr(addr), Mask: netip.MustParseAddr(mask)}
	}
	permit, deny := entry(true, "10.0.0.0", "255.0.0.0"), entry(false, "10.1.0.0", "255.255.0.0")
	deny4, deny6 := entry(false, "0.0.0.0", "0.0.0.0"), entry(false, "::", "::")
	for _, c := range []struct {
		entries []ACLEntry
		want    bool
	}{
		{nil, false},
		{[]ACLEntry{deny}, false},
		{[]ACLEntry{permit}, true},
		{[]ACLEntry{deny, permit}, true},
		{[]ACLEntry{permit, deny4}, false},
		{[]ACLEntry{permit, deny6}, false},
		{[]ACLEntry{permit, deny4, deny6}, true},
		{[]ACLEntry{deny, entry(true, "0.0.0.0", "0.0.0.0")}, false},
	} {
		v := &View{Named: []NamedACL{{Name: "a", Entries: c.entries}}}
		if got := v.IsAllowList(List{Name: "a"}); got != c.want {
			t.Errorf("%v: got %v, want %v", c.entries, got, c.want)
		}
	}
	if new(View).IsAllowList(List{Name: "a"}) {
		t.Error("an undefined list counts as an allow list")
	}
}
