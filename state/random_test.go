package state

import (
	"fmt"
	"math"
	"net/netip"
	"slices"

	"pgregory.net/rapid"
)

// Generators of commands: mostly sensible ones about few things, so that they
// meet, and some that are refused.

var (
	anyName     = rapid.OneOf(rapid.SampledFrom([]string{"", "web"}), rapid.SampledFrom([]string{"", "web", "default", "dns", "mail", "bad name"}))
	anyText     = rapid.OneOf(rapid.Just("www1"), rapid.SampledFrom([]string{"", "www1", "10.0.0.1", "fe80::1%eth0", "bad\n"}))
	anyListName = rapid.SampledFrom([]string{"", "", "", "office", "home", "9"})
	anyInt      = rapid.OneOf(small, small, small, small, small, small, small, small, small, rapid.SampledFrom([]int{2047, 3000, math.MaxInt32, math.MinInt32, math.MaxInt, 9_999_999}))
	small       = rapid.IntRange(-5, 12)
	anyAddr     = rapid.SampledFrom([]netip.Addr{
		{},
		netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.1.2.3"), netip.MustParseAddr("::ffff:10.0.0.1"),
		netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("fe80::1%eth0"), netip.MustParseAddr("::"), netip.MustParseAddr("0.0.0.0"),
	})
	anyMask = rapid.SampledFrom([]netip.Addr{
		{},
		netip.MustParseAddr("255.0.255.0"), netip.MustParseAddr("255.255.0.0"), netip.MustParseAddr("0.0.0.0"),
		netip.MustParseAddr("ffff:ffff::"), netip.MustParseAddr("ffff:ffff:ffff:ffff:ffff:ffff:ff00:0"), netip.MustParseAddr("ff00:ff00::"),
	})
	anyAddress = rapid.Custom(func(t *rapid.T) Address {
		if rapid.IntRange(0, 5).Draw(t, "path") == 0 {
			return Address{Host: "/run/app.sock"}
		}
		return Address{Host: anyText.Draw(t, "host"), IP: anyAddr.Draw(t, "ip")}
	})
	anyIndex  = rapid.OneOf(rapid.IntRange(-2, 3), rapid.IntRange(-2, 3), rapid.SampledFrom([]int{-3, 4, 5, 6, 7, 8, 30, 31, MaxServers - 1, MaxServers}))
	anyOption = rapid.SampledFrom(Options())
	anyTime   = rapid.Custom(func(t *rapid.T) Time { return Time(rapid.IntRange(0, 200_000).Draw(t, "ms")) })
	anyPort   = rapid.Uint16Range(0, 2)
)

func anyValue(o Option) *rapid.Generator[Value] {
	return rapid.Custom(func(t *rapid.T) Value {
		switch options[o].kind {
		case kindBool:
			return Bool(rapid.Bool().Draw(t, "bool"))
		case kindText:
			return Text(rapid.SampledFrom([]string{"", "10.0.0.9", "2001:db8::9", "::ffff:10.0.0.9", "5/10", "5/10 count", "X-Real-IP cdn", "24 56", "on", "except 1", "200 a  b", "/a\n/b", "nonsense"}).Draw(t, "text"))
		case kindListen:
			return Bind(Listen{anyText.Draw(t, "text"), netip.AddrPortFrom(anyAddr.Draw(t, "addr"), anyPort.Draw(t, "port"))})
		}
		return Int(anyInt.Draw(t, "int"))
	})
}

var anyOp = rapid.OneOf(
	op(func(t *rapid.T) AddService { return AddService{anyName.Draw(t, "service")} }),
	op(func(t *rapid.T) RemoveService { return RemoveService{anyName.Draw(t, "service")} }),
	op(func(t *rapid.T) Set {
		o := anyOption.Draw(t, "option")
		return Set{anyName.Draw(t, "service"), o, anyValue(o).Draw(t, "value")}
	}),
	anySetServer, anySetServer, anySetServer, anySetServer,
	op(func(t *rapid.T) RemoveServer {
		return RemoveServer{anyName.Draw(t, "service"), anyIndex.Draw(t, "index")}
	}),
	op(func(t *rapid.T) MarkFailed {
		return MarkFailed{anyName.Draw(t, "service"), anyIndex.Draw(t, "index"), anyAddress.Draw(t, "was"), anyPort.Draw(t, "port"), anyTime.Draw(t, "mark")}
	}),
	op(func(t *rapid.T) ClearFailed {
		return ClearFailed{anyName.Draw(t, "service"), anyIndex.Draw(t, "index"), anyAddress.Draw(t, "was"), anyPort.Draw(t, "port"), anyTime.Draw(t, "mark")}
	}),
	op(func(t *rapid.T) AppendACL {
		e := ACLEntry{Permit: rapid.Bool().Draw(t, "permit")}
		if e.Country = rapid.SampledFrom([]string{"", "", "", "", "se", "SE", "xyz"}).Draw(t, "country"); e.Country == "" {
			e.Addr, e.Mask = anyAddr.Draw(t, "addr"), anyMask.Draw(t, "mask")
		}
		return AppendACL{rapid.IntRange(-1, 10).Draw(t, "list"), e}
	}),
	op(func(t *rapid.T) AppendNamedACL {
		return AppendNamedACL{anyListName.Draw(t, "list"), ACLEntry{Permit: rapid.Bool().Draw(t, "permit"), Addr: anyAddr.Draw(t, "addr"), Mask: anyMask.Draw(t, "mask")}}
	}),
	op(func(t *rapid.T) SetRoute {
		patterns := rapid.SampledFrom([]string{"a.test", "A.test.", "*.test/api", "*", "*=/a/", "*/a*.b", "*a*/b", "a..test", NonTLS})
		if answer := rapid.SampledFrom([]string{"", "", "", "respond 200 a  b", "redirect to /a$path 301", "respond 99"}).Draw(t, "answer"); answer != "" {
			return SetRoute{Pattern: patterns.Draw(t, "pattern"), Answer: answer, NoCase: rapid.Bool().Draw(t, "nocase")}
		}
		return SetRoute{
			Pattern: patterns.Draw(t, "pattern"), To: rapid.SampledFrom([]string{"", "web", "mail", "no name"}).Draw(t, "to"), Strip: rapid.Bool().Draw(t, "strip"),
			Prefix: rapid.SampledFrom([]string{"", "", "/a", "/a/"}).Draw(t, "prefix"), NoCase: rapid.Bool().Draw(t, "nocase"),
			Passthrough: rapid.IntRange(0, 3).Draw(t, "passthrough") == 0,
		}
	}),
	op(func(t *rapid.T) SetHeader {
		return SetHeader{Rule: HeaderRule{
			rapid.Bool().Draw(t, "response"), HeaderAction(rapid.IntRange(0, 6).Draw(t, "action")),
			rapid.SampledFrom([]string{"Via", "via", "X-A", "TE"}).Draw(t, "name"), rapid.SampledFrom([]string{"", "a", "b $host", "$client_cert", "$client_cert_dn"}).Draw(t, "value"),
		}}
	}),
	op(func(t *rapid.T) SetDivert {
		conditions := []Condition{{Methods: "PUT POST"}, {Methods: "POST PUT"}, {Header: "A"}, {Header: "a", Text: "b c"}, {Header: "A:"}}
		return SetDivert{Rule: Divert{rapid.SampledFrom(conditions).Draw(t, "condition"), anyName.Draw(t, "target")}}
	}),
	op(func(t *rapid.T) SetHealthHeader {
		return SetHealthHeader{Header: HealthHeader{
			rapid.SampledFrom([]string{"Via", "via", "X-A", "Host"}).Draw(t, "name"), rapid.SampledFrom([]string{"", "a", "b $c"}).Draw(t, "value"),
		}}
	}),
	op(func(t *rapid.T) SetRestriction {
		r := rapid.SampledFrom([]Restriction{
			{Except: "/a/b"},
			{Kind: RestrictACL, Value: "office"},
			{Kind: RestrictRate, Value: "1/2 count"},
			{Kind: RestrictBasic, Value: "/users"},
			{Kind: RestrictForward, Value: "web", URI: "/", Headers: "A B"},
			{Kind: RestrictBearer, Value: "/keys"},
			{Kind: RestrictBearer + 1},
		}).Draw(t, "restriction")
		r.Path = rapid.SampledFrom([]string{"", "/a", "/*.b", "a"}).Draw(t, "path")
		r.When = rapid.SampledFrom([]Clause{
			{},
			{},
			{Unless: true, Methods: "GET PUT"},
			{Unless: true, Methods: "PUT HEAD GET"},
			{Client: "office"},
			{Header: "Via", File: "/texts"},
		}).Draw(t, "clause")
		return SetRestriction{Rule: r, Remove: rapid.Bool().Draw(t, "remove")}
	}),
	op(func(t *rapid.T) RemoveNamedACL { return RemoveNamedACL{anyListName.Draw(t, "list")} }),
	op(func(t *rapid.T) ClearACL { return ClearACL{rapid.IntRange(-1, 10).Draw(t, "list")} }),
	op(func(t *rapid.T) RemoveACLEntry {
		return RemoveACLEntry{List{small.Draw(t, "number"), anyListName.Draw(t, "list")}, ACLEntry{Permit: rapid.Bool().Draw(t, "permit"), Addr: anyAddr.Draw(t, "addr")}}
	}),
	op(func(t *rapid.T) AddRevision {
		return AddRevision{Revision{ID: anyListName.Draw(t, "id"), Number: small.Draw(t, "number"), Key: []byte{1}, Contents: []byte{2}, Renewal: rapid.Bool().Draw(t, "renewal")}}
	}),
	op(func(t *rapid.T) SetRevisionKey { return SetRevisionKey{anyListName.Draw(t, "id"), []byte{3}} }),
	op(func(t *rapid.T) SetBan {
		prefix := netip.PrefixFrom(anyAddr.Draw(t, "addr"), rapid.SampledFrom([]int{32, 128}).Draw(t, "bits"))
		return SetBan{Ban{prefix, anyTime.Draw(t, "until")}, anyTime.Draw(t, "now")}
	}),
	op(func(t *rapid.T) IfVacant { return IfVacant{anyName.Draw(t, "service"), anyIndex.Draw(t, "index")} }),
	op(func(t *rapid.T) Rebalance {
		return Rebalance{anyName.Draw(t, "service"), rapid.SliceOfN(rapid.IntRange(-1, 3), 1, 3).Draw(t, "shares")}
	}),
	anyVisits, anyVisits, anyVisits,
	op(func(t *rapid.T) Set { return Set{"", OptTracking, Int(rapid.IntRange(0, 30).Draw(t, "tracking"))} }),
	op(func(t *rapid.T) SetNode {
		return SetNode{rapid.SampledFrom([]string{"", "a", "b", "bad name"}).Draw(t, "node"), rapid.Bool().Draw(t, "drained")}
	}),
	op(func(t *rapid.T) SetLevel {
		return SetLevel{Level(rapid.Uint32Range(0, uint32(NewestLevel)+1).Draw(t, "level"))}
	}),
	op(func(t *rapid.T) Timestamp { return Timestamp{anyTime.Draw(t, "wall")} }),
	op(func(t *rapid.T) RotateTickets {
		return RotateTickets{rapid.SampledFrom([]Time{0, 1, 2, 3}).Draw(t, "was"), [32]byte{rapid.Byte().Draw(t, "key")}}
	}),
	op(func(t *rapid.T) UpdateServerIP {
		return UpdateServerIP{anyName.Draw(t, "service"), anyIndex.Draw(t, "index"), anyAddress.Draw(t, "was"), anyAddr.Draw(t, "to")}
	}),
	op(func(t *rapid.T) UpdateHealth {
		return UpdateHealth{anyName.Draw(t, "service"), anyIndex.Draw(t, "index"), anyAddress.Draw(t, "was"), anyPort.Draw(t, "port"), anyTime.Draw(t, "from"), anyDown.Draw(t, "to"), rapid.Bool().Draw(t, "silent")}
	}),
	op(func(t *rapid.T) SetClients {
		return SetClients{anyName.Draw(t, "service"), anyVisits.Draw(t, "clients").(Visits).Clients}
	}),
	op(func(t *rapid.T) IfSeed { return IfSeed{[32]byte{rapid.SampledFrom([]byte{0, 1}).Draw(t, "sum")}} }),
	op(func(t *rapid.T) SetSeed { return SetSeed{rapid.SliceOfN(rapid.Byte(), 0, 9).Draw(t, "seed")} }),
)

var anySetServer = op(func(t *rapid.T) SetServer {
	o := SetServer{Service: anyName.Draw(t, "service"), Index: anyIndex.Draw(t, "index")}
	from := Server{
		Address: anyAddress.Draw(t, "address"), Port: anyPort.Draw(t, "port"),
		Soft: anyInt.Draw(t, "soft"), Hard: anyInt.Draw(t, "hard"), Weight: anyInt.Draw(t, "weight"),
		Prio: anyInt.Draw(t, "prio"), ACL: List{anyInt.Draw(t, "acl"), anyListName.Draw(t, "acl name")}, FailedAt: anyTime.Draw(t, "mark"),
		Name: rapid.SampledFrom([]string{"", "www1", "www2", "7up"}).Draw(t, "called"), Down: anyDown.Draw(t, "down"), Silent: anyDown.Draw(t, "silent"),
		Backup: Backup(rapid.IntRange(0, len(BackupModes)).Draw(t, "backup")), HealthPort: anyPort.Draw(t, "health port"),
	}
	o.Fields = ServerFields(rapid.Uint32Range(0, uint32(allFields)).Draw(t, "fields"))
	o.Server = from // unnamed fields and all: they do not count
	return o
})

var anyDown = rapid.SampledFrom([]Down{{}, {}, {1, "why"}, {2, ""}, {0, "why"}, {-1, ""}})

var anyVisits = op(func(t *rapid.T) Visits {
	v := Visits{Service: rapid.Uint32Range(0, 4).Draw(t, "id")}
	for range rapid.IntRange(1, 8).Draw(t, "clients") {
		v.Clients = append(v.Clients, Visit{
			Client: client(rapid.IntRange(0, 40).Draw(t, "client")),
			Server: rapid.IntRange(KeepServer, 4).Draw(t, "server"),
			Ago:    rapid.Uint32Range(0, 20).Draw(t, "ago"),
		})
	}
	return v
})

func op[T Op](draw func(*rapid.T) T) *rapid.Generator[Op] {
	return rapid.Custom(func(t *rapid.T) Op { return draw(t) })
}

var anyCommand = rapid.Custom(func(t *rapid.T) Command {
	c := Command{
		Time: anyTime.Draw(t, "time"),
		By:   fmt.Sprintf("test %d", rapid.IntRange(0, 9).Draw(t, "by")),
		Ops:  rapid.SliceOfN(anyOp, 0, 4).Draw(t, "ops"),
	}
	if rapid.IntRange(0, 5).Draw(t, "request") == 0 {
		c.Ops = append([]Op{Request{RequestID{rapid.Uint8Range(0, 5).Draw(t, "id")}}}, c.Ops...)
	}
	return c
})

// anyHistory is commands with which time mostly goes on. Most have one
// operation, so that few are refused.
var anyHistory = rapid.Custom(func(t *rapid.T) []Command {
	all := []Command{{Ops: []Op{AddService{"web"}}}}
	var now Time
	for range rapid.IntRange(0, 40).Draw(t, "commands") {
		c := anyCommand.Draw(t, "command")
		if rapid.IntRange(0, 3).Draw(t, "one op") > 0 && len(c.Ops) > 1 {
			c.Ops = c.Ops[:1]
		}
		now += c.Time / 20
		c.Time = now
		if slices.ContainsFunc(c.Ops, needsLevel3) {
			all = append(all, Command{Time: now, Ops: []Op{SetLevel{3}}})
		}
		all = append(all, c)
	}
	return all
})

// needsLevel3 reports whether o stores what the snapshots of the first two levels have no room for. No
// proposer logs such an operation at those levels.
func needsLevel3(o Op) bool {
	switch o := o.(type) {
	case UpdateHealth, RotateTickets:
		return true
	case SetServer:
		return o.Fields&(FieldOutUntil|FieldDown|FieldSilent) != 0
	}
	return false
}
