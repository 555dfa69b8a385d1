package config

import (
	"cmp"
	"slices"

	"pen/internal/base/textfmt"
	"pen/state"
)

// table holds all keywords sorted by name; byName indexes them. A name may have two rows: one for
// the control port, one for files and options.
var (
	table  []*Keyword
	byName map[string][]*Keyword
)

// The rows refer to functions that refer to the table, so it is filled here.
func init() {
	for _, rows := range [][]Keyword{selectionKeywords, healthKeywords, trafficKeywords, clientLimitKeywords, queueKeywords, proxyKeywords, tlsKeywords, serverTLSKeywords, httpKeywords, answerKeywords, directKeywords, serverKeywords, listKeywords, processKeywords, logKeywords, clusterKeywords, queryKeywords, unsupportedKeywords} {
		for i := range rows {
			table = append(table, &rows[i])
		}
	}
	slices.SortStableFunc(table, func(a, b *Keyword) int { return cmp.Compare(a.Name, b.Name) })
	byName = make(map[string][]*Keyword, len(table))
	for _, k := range table {
		if k.Contexts == 0 {
			k.Contexts = AnyContext
		}
		for _, other := range byName[k.Name] {
			if other.Contexts&k.Contexts != 0 {
				panic("config: two words " + k.Name)
			}
		}
		byName[k.Name] = append(byName[k.Name], k)
	}
}

// selectionKeywords say which server a client gets.
var selectionKeywords = []Keyword{
	onOff(state.OptRoundRobin, "choose a server for each connection, without memory of clients"),
	onOff(state.OptWeight, "first choice by weight and open connections"),
	onOff(state.OptPrio, "first choice by priority, smallest first"),
	onOff(state.OptStubborn, "close the connection when the first choice is not available"),
	{
		Name: "hash", Kind: KindReplicated, Negatable: true, BareAllowed: true, PerService: true,
		Args: []Arg{{Name: "FORMULA", Type: TypeEnum, Among: hashes, Optional: true}},
		Help: "first choice by a hash of the client's address",
		details: []string{
			"compat: the original's formula",
			"machine: ports of servers do not count, so a client has the same machine in all services",
		},
		ops: hashOps,
	},
	number(state.OptBlacklist, seconds(minInt), "how long a failed server is left alone; 0: not at all"),
	number(state.OptTimeout, seconds(minInt), "how long a server may take to accept a connection"),
	number(state.OptTracking, seconds(minInt), "how long a client is remembered; 0: for ever"),
	onlyGrows(state.OptClientsMax, withMaximum(number(state.OptClientsMax, count(1, state.MaxClients), "clients to remember; only grows while pen runs"))),
	withNone(0, notOriginal(number(state.OptSlowStart, Arg{Name: "SECONDS", Type: TypeInt, Min: 1, Max: state.MaxSlowStart},
		"how long a server that is back takes until it has its whole share of new clients"))),
	followKeyword,
	routeKeyword,
	listKeyword(state.OptClientACL, state.OptClientList, "access list that says who may use the service"),
}

// trafficKeywords say how connections are treated.
var trafficKeywords = []Keyword{
	{
		Name: "listen", Kind: KindReplicated, PerService: true,
		Args:  []Arg{{Name: "[HOST:]PORT|PATH", Type: TypeListen}},
		Help:  "where clients are waited for",
		ops:   listenOps,
		reply: func(s *Statement, v *state.View, _ *Local) string { return line(settings(s, v).Listen.Text) },
	},
	{
		Name: "protocol", Kind: KindReplicated, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "PROTOCOL", Type: TypeEnum, Among: protocols}},
		Help: "what the service carries",
		ops:  protocolOps,
		reply: func(s *Statement, v *state.View, _ *Local) string {
			return line(protocols[settings(s, v).Protocol])
		},
	},
	onlyGrows(state.OptConnMax, withMaximum(number(state.OptConnMax, Arg{Name: "N", Type: TypeInt, Min: 1, Max: maxConns, Auto: true},
		"connections, or flows of UDP, at once; auto: as many as this node allows"))),
	withoutReply(number(state.OptPendingMax, count(1, maxInt), "connects to servers under way at once")),
	notOriginal(number(state.OptAcceptMax, count(1, maxInt), "clients accepted in one go (option -m)")),
	notOriginal(number(state.OptBacklog, count(50, maxInt), "clients that wait to be accepted (option -q)")),
	idleKeyword(number(state.OptIdle, seconds(0), "close connections without traffic after so long; 0: never, flows of UDP after 60 s")),
	{
		Name: "tcp_fastclose", Kind: KindReplicated, PerService: true,
		Args:   []Arg{{Name: "SIDE", Type: TypeEnum, Among: fastcloses}},
		Help:   "whose end of stream closes both sides",
		ops:    fastcloseOps,
		reject: fastcloseRefuse,
	},
	onOff(state.OptDummy, "answer each client with a test page, without any server"),
	idlersKeyword(number(state.OptIdlers, count(minInt, maxInt), "connections to servers that are kept open for no client")),
	onOff(state.OptNoDelay, "send small pieces at once (TCP_NODELAY)"),
	onOff(state.OptKeepalive, "let the kernel probe idle connections to servers (SO_KEEPALIVE)"),
	onOff(state.OptTransparent, "connect to servers from the client's address"),
	{
		Name: "source", Kind: KindReplicated, Negatable: true, PerService: true,
		Args:  []Arg{{Name: "ADDRESS", Type: TypeHost}},
		Help:  "local address of connections to servers",
		ops:   sourceOps,
		reply: sourceReply,
	},
}

// serverKeywords are about services and their servers.
var serverKeywords = []Keyword{
	defaultsKeyword,
	{
		Name: "service", Kind: KindReplicated, Negatable: true, NotOriginal: true,
		Args:   []Arg{{Name: "NAME", Type: TypeService}},
		NoArgs: []Arg{{Name: "NAME", Type: TypeService}},
		Help:   "the words after it are about this service; before a command: that command alone",
		ops:    serviceOps,
	},
	{
		Name: "server", Kind: KindReplicated, Negatable: true, PerService: true,
		Args:   []Arg{serverNumber, {Name: "PAIRS", Type: TypePairs, Optional: true}},
		NoArgs: []Arg{serverNumber},
		Help:   "change or add a server: acl, address, blacklist, hard, max, port, prio or weight",
		details: []string{
			"also name NAME, and state with " + textfmt.Or(state.ServerStates),
			"N is its number, or the name that it has by name",
			"on the control port also disable (no new clients until enable) and close (end its connections); N alone: tells how it is",
		},
		ops:    serverOps,
		reject: serverRefuse,
	},
	withNone(0, notOriginal(number(state.OptResolve, seconds(1), "look up the names of servers again after so long"))),
	specKeyword("emergency", state.Emergency, "server of last resort (option -e)"),
	specKeyword("abuse", state.Abuse, "server for clients that client_acl denies (option -B)"),
}

// listKeywords are about access lists and other things that belong to no service.
var listKeywords = []Keyword{
	{
		Name: "acl", Kind: KindReplicated, Negatable: true,
		Args:        []Arg{listArg, {Name: "ENTRY", Type: TypeEntry}},
		NoArgs:      []Arg{listArg},
		Help:        "add an entry to an access list, or show it; no acl: empty the list",
		details:     []string{"LIST is a number from 0 to 9 or a name that begins with a letter", "the first entry that matches decides; if none does, the opposite of the last one", "on the control port also LIST hits: how many clients each entry has decided about"},
		subjectArgs: 1,
		ops:         aclOps,
		reply:       aclReply,
		check:       aclCheck,
		warn:        aclWarning,
		reject:      aclRefuse,
	},
	listKeyword(state.OptControlACL, state.OptControlList, "access list that says who may use the control port"),
	fileKeyword(state.OptGeoIPDB, "FILE", "database of countries in MaxMind's format, for entries with country"),
	notOriginal(number(state.OptDrainTimeout, seconds(0), "how long connections may finish when pen is asked to end")),
}

// maxConns is the most that the state takes for conn_max.
const maxConns = 16_000_000

// auto is the value for a limit that each node computes for itself.
const auto = "auto"

// isAuto reports whether the statement leaves its number to each node.
func (s *Statement) isAuto() bool {
	return len(s.Args) > 0 && s.Keyword.Args[0].Auto && s.Args[0].Text == auto
}
