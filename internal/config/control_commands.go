package config

import (
	"os"
	"strings"

	"pen/state"
)

// queryKeywords change no setting. Most are answered by the daemon.
var queryKeywords = []Keyword{
	banKeyword,
	unbanKeyword,
	notOriginal(queryKeyword("bans", "list the banned addresses, each with the seconds that are left")),
	applyKeyword,
	editKeyword,
	replaceKeyword,
	revisionsKeyword,
	rollbackKeyword,
	certificatesKeyword,
	clientKeyword,
	clusterKeyword,
	perService(queryKeyword("close", "close a connection at once", optionalInt("N"))),
	perService(queryKeyword("connection", "show one connection", optionalInt("N"))),
	notOriginal(queryKeyword("config", "show the current settings as a short configuration file")),
	connectionsKeyword,
	perService(notOriginal(queryKeyword("counters", "show this node's counters: refusals by reason, failovers, limits reached"))),
	notOriginal(queryKeyword("diff", "show how the settings differ from the file", optionalNode)),
	notOriginal(queryKeyword("doctor", "find problems on the nodes and between them, and show how to fix them", Arg{Name: "json", Type: TypeEnum, Among: []string{"json"}, Optional: true})),
	notOriginal(queryKeyword("events", "show recent events: moves, servers, settings, refusals", optionalCount("N"))),
	queryKeyword("exit", "stop pen, if allow_exit is on"),
	notOriginal(queryKeyword("facts", "show the status of this node, its cluster and its services, as JSON")),
	{
		Name: "pid", Kind: KindRead, Contexts: InControl | InArgs, Help: "show the process ID",
		reply: func(*Statement, *state.View, *Local) string { return lineInt(os.Getpid()) },
	},
	machineKeyword,
	perService(notOriginal(queryKeyword("rebalance", "spread the remembered clients evenly over the servers, without closing connections"))),
	perService(queryKeyword("recent", "list the clients of the last SECONDS, by default 300", optionalInt("SECONDS"))),
	notOriginal(queryKeyword("reload", "read the configuration file again, as on SIGHUP", optionalWord("check"), optionalWord(Anyway))),
	notOriginal(queryKeyword("reopen", "reopen the log files after a rotation, without reading the settings")),
	notOriginal(queryKeyword("revert", "reset the settings to those of the file", optionalNode, Arg{Name: "check", Type: TypeEnum, Among: []string{"check"}, Optional: true})),
	perService(queryKeyword("servers", "list the servers, one per line")),
	perService(queryKeyword("socket", "show which connection a socket belongs to", optionalInt("FD"))),
	perService(queryKeyword("status", "write the HTML status file and send it")),
	notOriginal(queryKeyword("upgrade", "replace the running program with the installed one, without refusing clients")),
	queryKeyword("write", "save the settings as a configuration file", Arg{Name: "FILE", Type: TypePath, Optional: true}),
	{
		Name: "include", Kind: KindRead, Args: []Arg{{Name: "FILE", Type: TypePath}},
		Help: "read settings from another file",
		reject: func(s *Statement) *Reply {
			if len(s.Args) == 0 {
				return &Reply{Log: "include: expected a file"}
			}
			return nil
		},
	},
	{
		Name: "mode", Kind: KindRead, PerService: true, Contexts: InControl | InArgs,
		Help: "show how servers are chosen", reply: modeReply,
	},
	notOriginal(queryKeyword("services", "list the services, one per line")),
	{
		Name: "help", Kind: KindRead, NotOriginal: true, Contexts: InControl,
		Args: []Arg{{Name: "WORD", Type: TypeKeyword, Optional: true}},
		Help: "list the keywords, or explain one",
		reply: func(s *Statement, _ *state.View, _ *Local) string {
			if len(s.Args) == 0 {
				return Help("")
			}
			return Help(s.Args[0].Text)
		},
	},
}

var optionalNode = Arg{Name: "NODE", Type: TypeText, Optional: true}

func optionalCount(name string) Arg {
	return Arg{Name: name, Type: TypeInt, Min: 1, Max: maxInt, Optional: true}
}

func optionalInt(name string) Arg {
	return Arg{Name: name, Type: TypeInt, Min: minInt, Max: maxInt, Optional: true}
}

// queryKeyword is a word of the control port that a handler of the daemon answers.
func queryKeyword(name, help string, args ...Arg) Keyword {
	return Keyword{Name: name, Kind: KindRead, Contexts: InControl, Args: args, Help: help}
}

// perService marks a command that is about one service.
func perService(k Keyword) Keyword {
	k.PerService = true
	return k
}

func modeReply(s *Statement, v *state.View, _ *Local) string {
	if v.Service(s.Service) == nil {
		return errorMark + UnknownService(v, s.Service).Error() + "\n"
	}
	set := settings(s, v)
	modes := []string{
		mode("hash", set.Hash != state.HashOff), mode("roundrobin", set.RoundRobin), mode("stubborn", set.Stubborn),
		mode("weight", set.Weight), mode("prio", set.Prio),
	}
	return strings.Join(modes, " ") + "\n"
}

// mode formats a boolean setting as "word" or "no word".
func mode(word string, on bool) string {
	if on {
		return word
	}
	return "no " + word
}
