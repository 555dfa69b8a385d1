package config

import (
	"cmp"
	"fmt"
	"path/filepath"

	"pen/state"
)

// processKeywords are settings of this process alone.
var processKeywords = []Keyword{
	switchKeyword("ascii", func(l *Local) *bool { return &l.ASCII }, "dump traffic, which debug 3 does, as text instead of hexadecimal numbers (option -a)"),
	switchKeyword("abort_on_error", func(l *Local) *bool { return &l.AbortOnError }, "end with the stacks of all goroutines and a core file when pen itself fails"),
	{
		Name: "debug", Kind: KindLocal,
		Args:  []Arg{{Name: "LEVEL", Type: TypeInt, Min: minInt, Max: maxInt}},
		Help:  "how much to log (option -d)",
		set:   func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Debug = v.Int }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string { return lineInt(l.Debug) },
	},
	{
		Name: "web_stats", Kind: KindLocal, Negatable: true,
		Args: []Arg{{Name: "FILE", Type: TypePath}},
		Help: "file for status reports in HTML (option -w)",
		set: func(s *Statement, l *Local) {
			if s.No {
				l.WebStats = ""
			}
			setIfGiven(s, func(v Value) { l.WebStats = v.Text })
		},
		reply: func(s *Statement, _ *state.View, l *Local) string {
			if s.No {
				return ""
			}
			return line(l.WebStats)
		},
	},
	reloaded(startText("control", "[HOST:]PORT|PATH", TypeListen, func(l *Local) *string { return &l.Control },
		"where commands are waited for; a bare port is on loopback (option -C)")),
	metricsKeyword,
	webKeyword,
	requireAbsPath(reloaded(startText("web_certificate", "FILE", TypePath, func(l *Local) *string { return &l.WebCert },
		"certificate, chain and private key for web in one file: talk TLS there"))),
	tokensKeyword,
	anonymousKeyword(),
	startText("user", "USER", TypeText, func(l *Local) *string { return &l.User },
		"run as this user (option -u)"),
	startText("chroot", "DIR", TypePath, func(l *Local) *string { return &l.Chroot },
		"run in this directory as the root (option -j)"),
	startText("pid_file", "FILE", TypePath, func(l *Local) *string { return &l.PidFile },
		"write the number of the process to a file (option -p)"),
	startText("data_dir", "DIR", TypePath, func(l *Local) *string { return &l.DataDir },
		"keep the state on disk, so that it survives a restart"),
	notifyServersKeyword,
	atStart(switchKeyword("foreground", func(l *Local) *bool { return &l.Foreground }, "stay in the foreground (option -f)")),
	atStart(switchKeyword("allow_exit", func(l *Local) *bool { return &l.AllowExit }, "let the control port end pen with exit (option -X)")),
}

var metricsKeyword = withDetails(
	reloaded(startText("metrics", "[HOST:]PORT", TypePort, func(l *Local) *string { return &l.Metrics },
		"where Prometheus gets the figures of this node; a bare port is on loopback")),
	"HTTP, at /metrics", "another address needs control_acl, and obeys it", "in a cluster the address of any peer stands for each node's own",
)

var webKeyword = withDetails(
	reloaded(startText("web", "[HOST:]PORT", TypePort, func(l *Local) *string { return &l.Web },
		"where browsers get a page on this node; a bare port is on loopback")),
	"HTTP; also /api/v1, /healthz, /readyz, /holder and /metrics", "another address needs control_acl, and obeys it", "in a cluster the address of any peer stands for each node's own",
)

var tokensKeyword = withDetails(
	requireAbsPath(reloaded(startText("control_tokens", "FILE", TypePath, func(l *Local) *string { return &l.Tokens },
		"tokens for penctl and the page of web: a line for each, NAME LEVEL TOKEN"))),
	"LEVEL is read, operate or all", "others must not be able to read the file",
)

func anonymousKeyword() Keyword {
	k := reloaded(startText("control_anonymous", "LEVEL", TypeEnum, func(l *Local) *string { return &l.Anonymous },
		"what the control port permits over TCP without a token; all if not said"))
	k.Args[0].Among = []string{"none", "read", "operate", "all"}
	k.Negatable = false // `no control_anonymous` would read as none, and mean all
	k.reply = func(_ *Statement, _ *state.View, l *Local) string { return line(cmp.Or(l.Anonymous, "all")) }
	return withDetails(k, "a Unix socket permits all to those who may open it")
}

var notifyServersKeyword = atStart(Keyword{
	Name: "notify_servers", Kind: KindLocal,
	Args:    []Arg{{Name: "FILE", Type: TypePath}},
	Help:    "program to run when a server goes down or comes back",
	details: []string{"run as FILE SERVICE N up|down REASON, never by a shell", "in a cluster by the node that has the clients"},
	set:     func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.NotifyServers = v.Text }) },
	reply: func(s *Statement, _ *state.View, l *Local) string {
		if s.context != InControl {
			return ""
		}
		return line(l.NotifyServers)
	},
	check: checkAbsPath,
})

// checkAbsPath requires an absolute path for a program, since pen may run it from any working
// directory.
func checkAbsPath(s *Statement) *Error {
	if len(s.Args) == 0 || s.Args[0].Text[0] == '/' || filepath.IsAbs(s.Args[0].Text) {
		return nil
	}
	return &Error{Pos: s.at(0), What: fmt.Sprintf("%s: %q is not absolute", s.Keyword.Name, s.Args[0].Text), Want: "the whole path of a program"}
}

func setIfGiven(s *Statement, set func(Value)) {
	if !s.No && len(s.Args) > 0 {
		set(s.Args[0])
	}
}

// switchKeyword is a setting of the process that is on or off.
func switchKeyword(name string, field func(*Local) *bool, help string) Keyword {
	return Keyword{
		Name: name, Kind: KindLocal, Negatable: true, BareAllowed: true, Help: help,
		set: func(s *Statement, l *Local) { *field(l) = !s.No },
	}
}

// startText builds a start-only text setting. At run time it can only be queried.
func startText(name, arg string, t Type, field func(*Local) *string, help string) Keyword {
	return atStart(Keyword{
		Name: name, Kind: KindLocal, Negatable: true, NotOriginal: name != "control",
		Args: []Arg{{Name: arg, Type: t}}, Help: help,
		set: func(s *Statement, l *Local) {
			if s.No {
				*field(l) = ""
			}
			setIfGiven(s, func(v Value) { *field(l) = v.Text })
		},
		reply: func(_ *Statement, _ *state.View, l *Local) string { return line(*field(l)) },
	})
}

// requireAbsPath makes k require an absolute path, for files that pen rereads from any working
// directory.
func requireAbsPath(k Keyword) Keyword {
	k.check = func(s *Statement) *Error {
		err := checkAbsPath(s)
		if err != nil {
			err.Want = "the whole path of a file"
		}
		return err
	}
	return k
}

func reloaded(k Keyword) Keyword {
	k.Reloaded = true
	return k
}

func atStart(k Keyword) Keyword {
	k.StartOnly = true
	k.NotOriginal = k.Name != "control"
	return k
}
