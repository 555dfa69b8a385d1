package config

import (
	"net"
	"strings"

	"pen/state"
)

// Where the access log can go besides a file, and how its lines may look.
const (
	LogToStderr = "stderr"
	LogToSyslog = "syslog"
	FormatJSON  = "json"
)

var accessFormats = []string{"logfmt", FormatJSON}

// logKeywords configure the logs of clients. Like the logs themselves, they are local to the
// process.
var logKeywords = []Keyword{
	{
		Name: "log", Kind: KindLocal, Negatable: true,
		Args:  []Arg{{Name: "FILE|HOST:PORT", Type: TypePath}},
		Help:  "log what clients send, to a file or to penlogd",
		saved: asByOriginal,
		set:   setLog(func(l *Local) *string { return &l.Log }),
		reply: func(s *Statement, _ *state.View, l *Local) string {
			if s.No {
				return ""
			}
			if NetworkLog(l.Log) { // the original knows the host only
				host, _, _ := net.SplitHostPort(l.Log)
				return line(host)
			}
			return line(l.Log)
		},
	},
	{
		Name: "access_log", Kind: KindLocal, Negatable: true, NotOriginal: true,
		Args:  []Arg{{Name: "FILE|stderr|syslog", Type: TypePath}, {Name: syslogForm, Type: TypeWords, Optional: true, public: true}},
		check: checkAccessLog,
		Help:  "log one line when a connection or a UDP flow ends",
		set:   setLog(func(l *Local) *string { return &l.AccessLog }),
		reply: func(_ *Statement, _ *state.View, l *Local) string { return line(l.AccessLog) },
	},
	{
		Name: "access_log_format", Kind: KindLocal, NotOriginal: true,
		Args: []Arg{{Name: "FORMAT", Type: TypeEnum, Among: accessFormats}},
		Help: "format of the access log; logfmt is key=value",
		set:  func(s *Statement, l *Local) { setIfGiven(s, func(v Value) { l.AccessJSON = v.Text == FormatJSON }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			return line(accessFormat(l))
		},
	},
}

func setLog(field func(*Local) *string) func(*Statement, *Local) {
	return func(s *Statement, l *Local) {
		if s.No {
			*field(l) = ""
		}
		setIfGiven(s, func(v Value) { *field(l) = v.Text })
		if len(s.Args) > 1 { // the receiver of syslog
			*field(l) += " " + s.Args[1].Text
		}
	}
}

// NetworkLog reports whether a log target is a host rather than a file. As in the original, that is so
// if it contains a colon and does not begin with a slash.
func NetworkLog(target string) bool {
	return strings.Contains(target, ":") && !strings.HasPrefix(target, "/")
}

func accessFormat(l *Local) string {
	if l.AccessJSON {
		return FormatJSON
	}
	return accessFormats[0]
}
