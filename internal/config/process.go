package config

import (
	"cmp"
	"fmt"
	"path/filepath"

	"pen/state"
)

// processKeywords are settings of this process alone.
var processKeywords = []Keyword{
	switchKeyword("ascii", func(l *Local) *bool { return &l.ASCII }, "show the traffic dumps of debug 3 as text instead of hexadecimal").
		with(Traits{saved: asByOriginal}),
	switchKeyword("abort_on_error", func(l *Local) *bool { return &l.AbortOnError }, "on an internal error, abort with a stack dump and a core file"),
	{
		Name: "debug", Kind: KindLocal,
		Args:  []Arg{{Name: "LEVEL", Type: TypeInt, Min: minInt, Max: maxInt}},
		Help:  "how much to log",
		saved: asByOriginal,
		set:   func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.Debug = v.Int }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string { return lineInt(l.Debug) },
	},
	{
		Name: "web_stats", Kind: KindLocal, Negatable: true,
		Args:  []Arg{{Name: "FILE", Type: TypePath}},
		Help:  "file for status reports in HTML",
		saved: asByOriginal,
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
		"address of the control port")),
	metricsKeyword,
	webKeyword,
	requireAbsPath(reloaded(startText("web_certificate", "FILE", TypePath, func(l *Local) *string { return &l.WebCert },
		"serve the web port over TLS, with the certificate, chain and private key in this file"))),
	webAnonymousKeyword(),
	tokensKeyword,
	anonymousKeyword(),
	startText("user", "USER", TypeText, func(l *Local) *string { return &l.User },
		"run as this user"),
	startText("chroot", "DIR", TypePath, func(l *Local) *string { return &l.Chroot },
		"change the root directory to this one"),
	startText("pid_file", "FILE", TypePath, func(l *Local) *string { return &l.PidFile },
		"write the process ID to a file"),
	startText("data_dir", "DIR", TypePath, func(l *Local) *string { return &l.DataDir },
		"keep the state on disk, so that it survives a restart"),
	storedConfigKeyword,
	allowLocalKeyword,
	notifyServersKeyword,
	atStart(switchKeyword("foreground", func(l *Local) *bool { return &l.Foreground }, "stay in the foreground")),
	atStart(switchKeyword("allow_exit", func(l *Local) *bool { return &l.AllowExit }, "allow the command exit on the control port")),
}

var metricsKeyword = reloaded(startText("metrics", "[HOST:]PORT", TypePort, func(l *Local) *string { return &l.Metrics },
	"address of the Prometheus metrics"))

var webKeyword = reloaded(startText("web", "[HOST:]PORT", TypePort, func(l *Local) *string { return &l.Web },
	"address of the status page"))

var tokensKeyword = requireAbsPath(reloaded(startText("control_tokens", "FILE", TypePath, func(l *Local) *string { return &l.Tokens },
	"file with tokens for penctl and the status page, one NAME LEVEL TOKEN per line")))

func anonymousKeyword() Keyword {
	k := reloaded(startText("control_anonymous", "LEVEL", TypeEnum, func(l *Local) *string { return &l.Anonymous },
		"level of TCP users of the control port who have no token"))
	k.Args[0].Among = []string{"none", "read", "operate", "all"}
	k.Negatable = false // `no control_anonymous` would suggest the level none, but restore the default
	k.reply = func(_ *Statement, _ *state.View, l *Local) string { return line(l.AnonymousLevel()) }
	return k
}

func webAnonymousKeyword() Keyword {
	k := reloaded(startText("web_anonymous", "LEVEL", TypeEnum, func(l *Local) *string { return &l.WebAnonymous },
		"level of users of the web port who have no token")).
		with(Traits{Needs: []Need{NeedViewerTokens}})
	k.Args[0].Among = []string{"none", "read"}
	k.Negatable = false
	k.reply = func(_ *Statement, _ *state.View, l *Local) string { return line(cmp.Or(l.WebAnonymous, "read")) }
	return k
}

var notifyServersKeyword = atStart(Keyword{
	Name: "notify_servers", Kind: KindLocal,
	Args: []Arg{{Name: "FILE", Type: TypePath}},
	Help: "program to run when a server goes down or comes back",
	set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.NotifyServers = v.Text }) },
	reply: func(s *Statement, _ *state.View, l *Local) string {
		if s.Context != InControl {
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
	return &Error{
		Pos:  s.ArgPos(0),
		What: fmt.Sprintf("%s: %q is not absolute", s.Keyword.Name, s.Args[0].Text),
		Want: "the absolute path of a program",
	}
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
		Args: []Arg{{Name: arg, Type: t, public: true}}, Help: help,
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
			err.Want = "the absolute path of a file"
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
