package config

import (
	"os"
	"slices"
	"strings"

	"pen/state"
)

// queryKeywords change no setting. Most are answered by the daemon.
var queryKeywords = []Keyword{
	clientKeyword,
	clusterKeyword,
	queryKeyword("close", "end a connection at once", optionalInt("N")),
	queryKeyword("connection", "tell about one connection", optionalInt("N")),
	notOriginal(queryKeyword("config", "tell the settings in force, as a short file")),
	connectionsKeyword,
	notOriginal(queryKeyword("counters", "tell what this node has counted: refusals by reason, failovers, bounds met")),
	notOriginal(queryKeyword("diff", "tell how the settings differ from the file, as `cluster diff`", optionalNode)),
	notOriginal(queryKeyword("doctor", "tell what is wrong on this machine and between the nodes, and what mends it", Arg{Name: "json", Type: TypeEnum, Among: []string{"json"}, Optional: true})),
	notOriginal(queryKeyword("events", "tell what has happened: moves, servers, settings, refusals", optionalCount("N"))),
	queryKeyword("exit", "end pen, if allow_exit is on"),
	notOriginal(queryKeyword("facts", "tell how this node, its cluster and its services are, as JSON")),
	{
		Name: "pid", Kind: KindRead, Contexts: InControl | InArgs, Help: "tell the number of the process",
		reply: func(*Statement, *state.View, *Local) string { return lineInt(os.Getpid()) },
	},
	queryKeyword("recent", "tell the clients of the last seconds, 300 if not said", optionalInt("SECONDS")),
	notOriginal(queryKeyword("reload", "read the configuration file again, as on SIGHUP")),
	notOriginal(queryKeyword("reopen", "open the files of logs again, as after a rotation; no settings are read")),
	notOriginal(queryKeyword("revert", "make the settings what the file says, as `cluster revert`", optionalNode, Arg{Name: "check", Type: TypeEnum, Among: []string{"check"}, Optional: true})),
	queryKeyword("servers", "tell the servers, one each line"),
	queryKeyword("socket", "tell which connection a socket belongs to", optionalInt("FD")),
	queryKeyword("status", "write the HTML status file and send it"),
	notOriginal(queryKeyword("upgrade", "let the program that is on the disk now take over; nobody is refused or cut off")),
	queryKeyword("write", "save the settings, to the configuration file if none is named", Arg{Name: "FILE", Type: TypePath, Optional: true}),
	{
		Name: "include", Kind: KindRead, Args: []Arg{{Name: "FILE", Type: TypePath}},
		Help: "read words from another file",
		reject: func(s *Statement) *Reply {
			if len(s.Args) == 0 {
				return &Reply{Log: "include: expected a file"}
			}
			return nil
		},
	},
	{
		Name: "mode", Kind: KindRead, PerService: true, Contexts: InControl | InArgs,
		Help: "tell how servers are chosen", reply: modeReply,
	},
	notOriginal(queryKeyword("services", "tell the services, one each line")),
	{
		Name: "help", Kind: KindRead, NotOriginal: true, Contexts: InControl,
		Args: []Arg{{Name: "WORD", Type: TypeKeyword, Optional: true}},
		Help: "tell about the language, or about one word",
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
	perService := slices.Contains([]string{"close", "connection", "counters", "recent", "servers", "socket", "status"}, name)
	return Keyword{Name: name, Kind: KindRead, PerService: perService, Contexts: InControl, Args: args, Help: help}
}

func modeReply(s *Statement, v *state.View, _ *Local) string {
	if v.Service(s.Service) == nil {
		return errorMark + "there is no service " + s.Service + "\n"
	}
	set := settings(s, v)
	modes := []string{
		mode("hash", set.Hash != state.HashOff), mode("roundrobin", set.RoundRobin), mode("stubborn", set.Stubborn),
		mode("weight", set.Weight), mode("prio", set.Prio),
	}
	return strings.Join(modes, " ") + "\n"
}

// mode is a flag as the language writes it.
func mode(word string, on bool) string {
	if on {
		return word
	}
	return "no " + word
}
