package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"pen/internal/health"
	"pen/state"
)

// Tracking is what a node must pass to hold the virtual addresses. Its zero value tracks nothing.
type Tracking struct {
	Tracks            []Track
	Interval, Timeout time.Duration // 0: see WithDefaults, as for Rise and Fall
	FastInterval      time.Duration // see health.Plan
	Rise, Fall        int
	Serve             bool // `track_all_down serve`
	ExpectOne         bool // `track_expect one`

	Host, User, PasswordFile string

	RunAs string // the user who runs the programs; empty: this process's user
}

// Track is one `track` line: an interface if Link is set, or else a check.
type Track struct {
	Text    string // what follows the keyword
	Link    string
	Check   string   // for health.ParseText
	Address string   // HOST:PORT or the path of a Unix socket; empty for a program
	Args    []string // of a program
}

// Summary names the line for the log and the status page, by some of its public words.
func (t Track) Summary() string {
	c, err := health.ParseText(t.Check)
	if err != nil || t.Address == "" {
		return strings.TrimPrefix(Public("track "+t.Text), "track ")
	}
	port, _, _ := strings.Cut(t.Text, " ")
	return port + " " + c.Summary()
}

// publicTrack shows a `track` line without a program's arguments, and with its check as publicCheck does.
func publicTrack(words []string, _ bool) []string {
	if len(words) == 1 || words[0] == "exec" || words[0] == "link" {
		return showFirst(2, words)
	}
	return slices.Concat(words[:1], publicCheck(words[1:], false))
}

// Program returns the file that t runs, or "".
func (t Track) Program() string {
	if c, err := health.ParseText(t.Check); err == nil {
		return c.Program()
	}
	return ""
}

// MaxTracks limits the number of `track` lines. It equals the number of check programs that package
// health runs at once.
const MaxTracks = 32

// WithDefaults returns t with the defaults of health checks for what is not set.
func (t Tracking) WithDefaults() Tracking {
	d := state.Defaults().Health
	t.Interval = cmp.Or(t.Interval, time.Duration(d.Interval)*time.Millisecond)
	t.Timeout = cmp.Or(t.Timeout, time.Duration(d.Timeout)*time.Millisecond)
	t.Rise, t.Fall = cmp.Or(t.Rise, d.Rise), cmp.Or(t.Fall, d.Fall)
	return t
}

// Lines returns the statements that give t, with all defaults; none if nothing is tracked.
func (t Tracking) Lines() (all []string) {
	if len(t.Tracks) == 0 {
		return nil
	}
	for i := range trackKeywords {
		k := &trackKeywords[i]
		for value := range strings.Lines(k.reply(&Statement{}, nil, &Local{Tracking: t})) {
			all = append(all, k.Name+" "+strings.TrimSuffix(value, "\n"))
		}
	}
	return all
}

const trackForm = "[HOST:]PORT CHECK ...|exec FILE [ARG ...]|link NAME"

// trackKeywords tie the virtual addresses to a local program or interface.
var trackKeywords = []Keyword{
	asClusterKeyword(Keyword{
		Name: "track", Repeatable: true, Reloaded: true,
		Args:        []Arg{{Name: trackForm, Type: TypeWords}},
		Help:        "check that a node must pass to hold the virtual addresses; each line adds one",
		ownFileOnly: true, hashSpelling: escapeHash,
		public: publicTrack,
		check:  checkTrack,
		set: func(s *Statement, l *Local) {
			if t, _, err := parseTrack(s.ArgTexts(0)); err == nil {
				l.Tracking.Tracks = append(slices.Clip(l.Tracking.Tracks), t)
			}
		},
		reply: func(_ *Statement, _ *state.View, l *Local) (text string) {
			for _, t := range l.Tracking.Tracks {
				text += line(t.Text)
			}
			return text
		},
	}),
	trackTime("track_interval", "time between two runs of a tracked check; fractions are allowed", func(t *Tracking) *time.Duration { return &t.Interval }).
		with(Traits{Needs: []Need{NeedTrack}, unitFrom: 100}),
	trackTime("track_fast_interval", "time between two runs while a tracked check is about to go down or up", func(t *Tracking) *time.Duration { return &t.FastInterval }).
		with(Traits{Needs: []Need{NeedTrack}, unitFrom: 100}),
	trackTime("track_timeout", "how long a tracked check may take; fractions are allowed", func(t *Tracking) *time.Duration { return &t.Timeout }).
		with(Traits{Needs: []Need{NeedTrack}, unitFrom: 100}),
	trackCount("track_rise", "successful runs in a row after which a tracked check is up", func(t *Tracking) *int { return &t.Rise }).
		with(Traits{Needs: []Need{NeedTrack}}),
	trackCount("track_fall", "failed runs in a row after which a tracked check is down", func(t *Tracking) *int { return &t.Fall }).
		with(Traits{Needs: []Need{NeedTrack}}),
	trackSetting("track_all_down", Arg{Name: "HOW", Type: TypeEnum, Among: []string{"release", "serve"}},
		"what happens to the virtual addresses when no node passes its tracked checks",
		func(s *Statement, t *Tracking) { t.Serve = s.Args[0].Text == "serve" },
		func(t *Tracking) string {
			if t.Serve {
				return "serve"
			}
			return "release"
		}).
		with(Traits{Needs: []Need{NeedTrack}}),
	trackSetting("track_expect", Arg{Name: "NODES", Type: TypeEnum, Among: []string{"all", "one"}},
		"how many nodes pass their tracked checks when all is well",
		func(s *Statement, t *Tracking) { t.ExpectOne = s.Args[0].Text == "one" },
		func(t *Tracking) string {
			if t.ExpectOne {
				return "one"
			}
			return "all"
		}).
		with(Traits{Needs: []Need{NeedTrack}}),
	trackSetting("track_host", Arg{Name: "NAME", Type: TypeHost}, "host name for tracked HTTP and TLS checks; the certificate must be valid for it",
		func(s *Statement, t *Tracking) { t.Host = s.Args[0].Text }, func(t *Tracking) string { return t.Host }).
		with(Traits{Needs: []Need{NeedTrack}}),
	trackSetting("track_user", Arg{Name: "NAME", Type: TypeText}, "user that tracked mysql, postgres and redis checks log in as",
		func(s *Statement, t *Tracking) { t.User = s.Args[0].Text }, func(t *Tracking) string { return t.User }).
		with(Traits{Needs: []Need{NeedTrack, NeedTrackedLogin}}),
	trackSetting("track_password_file", Arg{Name: "FILE", Type: TypePath}, "file with the password that tracked mysql, postgres and redis checks log in with",
		func(s *Statement, t *Tracking) { t.PasswordFile = s.file() }, func(t *Tracking) string { return t.PasswordFile }).
		with(Traits{Needs: []Need{NeedTrack, NeedTrackedLogin}, keepsRelativePath: true, ownFileOnly: true}),
	reloaded(runAsKeyword("track_run_as", "the programs of track exec", func(l *Local) *string { return &l.Tracking.RunAs })).
		with(Traits{Needs: []Need{NeedTrack, NeedTrackedProgram}, ownFileOnly: true}),
}

// trackSetting builds a keyword with one value for all `track` lines.
func trackSetting(name string, arg Arg, help string, set func(*Statement, *Tracking), get func(*Tracking) string) Keyword {
	return asClusterKeyword(Keyword{
		Name: name, Reloaded: true, Args: []Arg{arg}, Help: help,
		set: func(s *Statement, l *Local) { setIfGiven(s, func(Value) { set(s, &l.Tracking) }) },
		reply: func(_ *Statement, _ *state.View, l *Local) string {
			if value := get(new(l.Tracking.WithDefaults())); value != "" {
				return line(value)
			}
			return ""
		},
	})
}

func trackTime(name, help string, field func(*Tracking) *time.Duration) Keyword {
	return trackSetting(name, Arg{Name: "SECONDS", Type: TypeSeconds, Min: state.MinHealthTime, Max: state.MaxHealthTime}, help,
		func(s *Statement, t *Tracking) { *field(t) = time.Duration(s.Args[0].Int) * time.Millisecond },
		func(t *Tracking) string {
			if *field(t) == 0 {
				return ""
			}
			return inSeconds(int(field(t).Milliseconds()))
		})
}

func trackCount(name, help string, field func(*Tracking) *int) Keyword {
	return trackSetting(name, count(1, 1000), help,
		func(s *Statement, t *Tracking) { *field(t) = s.Args[0].Int },
		func(t *Tracking) string { return fmt.Sprint(*field(t)) })
}

func checkTrack(s *Statement) *Error {
	if len(s.Args) == 0 {
		return nil
	}
	_, at, err := parseTrack(s.ArgTexts(0))
	if err == nil {
		return nil
	}
	e := &Error{Pos: s.ArgPos(at), What: "track: " + err.Error()}
	if at == 0 {
		e.Want, e.Hint = trackForm, nearest(s.Args[0].Text, []string{"exec", "link"})
	}
	return e
}

// parseTrack reads the arguments of `track`. After an error, at is the index of the word at fault.
func parseTrack(words []string) (t Track, at int, err error) {
	t.Text = strings.Join(words, " ")
	switch {
	case len(words) == 0:
		return t, 0, errors.New("nothing to track")
	case words[0] == "link" && len(words) != 2:
		return t, 0, errors.New("link takes the name of one interface")
	case words[0] == "link" && !linkName(words[1]):
		return t, 1, fmt.Errorf("%q is not a valid interface name", words[1])
	case words[0] == "link":
		t.Link = words[1]
		return t, 0, nil
	case words[0] == "exec":
		return parseTrackProgram(t, words)
	}
	t.Address, err = trackAddress(words[0])
	if err != nil {
		return t, 0, err
	}
	switch c, err := health.Parse(words[1:]); {
	case err != nil:
		return t, 1, err
	case c.None():
		return t, 1, errors.New("none checks nothing")
	case c.Program() != "":
		return t, 0, errors.New("exec takes no port")
	case c.Network(false) == "udp" && t.Address[0] == '/':
		return t, 1, errors.New("udp needs a port, not a Unix socket")
	default:
		t.Check = c.String()
	}
	return t, 0, nil
}

func parseTrackProgram(t Track, words []string) (_ Track, at int, err error) {
	program := words[:min(len(words), 2)]
	if _, err := health.Parse(program); err != nil {
		return t, 1, err
	}
	t.Check = strings.Join(program, " ")
	for i, word := range words[2:] {
		arg, err := health.Unescape(word)
		if err == nil && strings.Contains(arg, "\x00") {
			err = fmt.Errorf("%s: an argument cannot contain a zero byte", word)
		}
		if err != nil {
			return t, 2 + i, err
		}
		t.Args = append(t.Args, arg)
	}
	return t, 0, nil
}

// trackAddress returns what to connect to for [HOST:]PORT or a path.
func trackAddress(text string) (string, error) {
	if text[0] == '/' {
		_, err := parseListen(text)
		return text, err
	}
	if slices.Contains(checkNames(), text) {
		return "", fmt.Errorf("the port is missing before %s", text)
	}
	host, port := "127.0.0.1", text
	if i := strings.LastIndexByte(text, ':'); i >= 0 {
		host, port = strings.TrimSuffix(strings.TrimPrefix(text[:i], "["), "]"), text[i+1:]
	}
	if n, ok := strictInt(port); !ok || n < 1 || n > 65535 {
		return "", fmt.Errorf("%q is not a port from 1 to 65535", port)
	}
	if err := checkHost(host); err != nil {
		return "", err
	}
	return net.JoinHostPort(host, port), nil
}
