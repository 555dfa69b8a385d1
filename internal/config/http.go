package config

import "pen/state"

// httpKeywords say what servers are told about their clients in HTTP.
var httpKeywords = []Keyword{
	onOff(state.OptHTTP, "parse HTTP, and add the client's address and protocol to each request").
		with(Traits{Side: AtClients, saved: asByOriginal}),
	notOriginal(onOff(state.OptHTTPReuse, "choose a server for each request, and share idle server connections among all clients")).
		with(Traits{Side: AtServers, Needs: []Need{NeedHTTP}, Prepares: true}),
	notOriginal(onOff(state.OptCompress, "compress text responses with gzip")).
		with(Traits{Side: AtClients, Needs: []Need{NeedHTTP}}),
	{
		Name: "http_connect", Kind: KindReplicated, Negatable: true, BareAllowed: true, PerService: true, NotOriginal: true,
		Help: "the servers are forward proxies: pass CONNECT requests on to them",
		Side: AtServers, Needs: []Need{NeedHTTP}, Prepares: true, saved: byOwnCode,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			connect := state.ConnectOn
			if s.No {
				connect = state.ConnectOff
			}
			return []state.Op{set(s, state.OptHTTPConnect, state.Int(int(connect)))}, nil
		},
	},
	notOriginal(onOff(state.OptHTTPLog, "add a line for each request to the access log")).
		with(Traits{Side: AtClients, Needs: []Need{NeedHTTP, NeedLogOfOnlyNode}, Awaits: NeedAccessLog}),
	parsedKeyword(state.OptHTTPLogFields, true, "add wrong_password, user_agent or referrer to the lines of http_log",
		func(text string) error { _, err := state.ParseHTTPLogFields(text); return err }, Arg{Name: "FIELD ...", Type: TypeWords, public: true}).
		with(Traits{Side: AtClients, Needs: []Need{NeedHTTPLog}}),
	{
		Name: "http_forwarded", Kind: KindReplicated, PerService: true, NotOriginal: true,
		Args: []Arg{{Name: "HOW", Type: TypeEnum, Among: forwardings}},
		Help: "what happens to the forwarding headers that clients send",
		Side: AtListener, Needs: []Need{NeedOwnHTTP}, Prepares: true,
		ops: func(s *Statement, _ *environment) ([]state.Op, error) {
			return enumOps(s, state.OptForwarded, forwardings), nil
		},
		reply: func(s *Statement, v *state.View, _ *Local) string {
			if len(s.Args) > 0 {
				return ""
			}
			return line(forwardings[settings(s, v).HTTP.Forwarded])
		},
	},
}

var forwardings = state.OptForwarded.Words()
