//go:build linux

package imported

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A verdict is the result of one comparison. A greater one is worse.
type verdict int

const (
	same verdict = iota
	harmless
	excused
	void // see site.stalled
	different
)

type tally [different + 1]int

func (t tally) String() string {
	return fmt.Sprintf("%d same, %d harmless, %d excused by a warning, %d different, %d void", t[same], t[harmless], t[excused], t[different], t[void])
}

// A difference is one aspect in which pen's outcome is not haproxy's.
type difference struct {
	*file
	aspect    aspect
	want, got outcome
	respelled outcome // haproxy's for the Host in lower case and without a port, if that is another
}

func (o outcome) refuses() bool { return o[status] == "403" || o[status] == "closed" }

// harmlessDifferences recognise the rows of the manual's table, by their first cell. Only those that
// the manual lists are tolerated.
var harmlessDifferences = map[string]func(difference) bool{
	"forwarded headers": func(d difference) bool {
		asks := func(l line) bool { return strings.Contains(l.text, "if-none") }
		return slices.Contains(forwarding, d.aspect) && d.want[d.aspect] == "" && slices.ContainsFunc(d.lines, asks)
	},
	"own responses": func(d difference) bool {
		return d.aspect == responseHeader && d.want[destination] == ""
	},
	"order of servers": func(d difference) bool { return d.aspect == server },
	"form of refusal": func(d difference) bool {
		return d.aspect == status && d.want.refuses() && d.got.refuses()
	},
	"spelling of names": func(d difference) bool {
		return d.respelled != nil && d.aspect != host && (d.got[d.aspect] == d.respelled[d.aspect] || d.got.refuses() && d.respelled.refuses())
	},
	"query at `monitor-uri`": func(difference) bool { return false }, // no client sends one
	"HTTP/2 with TLS":        func(difference) bool { return false }, // no client offers it
	"slow request heads":     func(difference) bool { return false }, // there are none
	"health checks":          func(difference) bool { return false }, // not compared
	"6to4 clients":           func(difference) bool { return false }, // there are none
	"a server's close":       func(difference) bool { return false }, // each client sends one request
	"failed connects":        func(difference) bool { return false }, // clients come only after the checks have settled
}

func harmlessInManual(t *testing.T) (tolerated []func(difference) bool) {
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../docs/migration.md"))), "# Harmless differences\n")
	section, _, _ = strings.Cut(section, "\n#")
	rows := regexp.MustCompile(`(?m)^\| (.*?) \|`).FindAllStringSubmatch(section, -1)
	if len(rows) < 2 {
		t.Fatal("docs/migration.md has no table of harmless differences")
	}
	for _, row := range rows[2:] {
		if harmlessDifferences[row[1]] == nil {
			t.Fatalf("docs/migration.md lists %q as harmless, which harmlessDifferences lacks", row[1])
		}
		tolerated = append(tolerated, harmlessDifferences[row[1]])
	}
	return tolerated
}

// A judge compares the two balancers of a site.
type judge struct {
	*site
	tolerated  []func(difference) bool
	warnings   []warning
	newClients int
	hung       bool // a request to haproxy has timed out
	tally      tally
	complaints []string
}

// A level is how strongly the import has pointed to a line.
type level int

const (
	warned level = iota
	dangerous
	blocked // by an UNRESOLVED line about access
)

type warning struct {
	line  int
	level level
}

var unresolvedLine = regexp.MustCompile(`(?m)^UNRESOLVED .*\n`)

var lostAccessRule = regexp.MustCompile(`(?m)^UNRESOLVED \(access\) old\.cfg:(\d+): `)

var warningLine = regexp.MustCompile(`(?m)^old\.cfg:(\d+): (warning|danger): .*?(?: \(also lines? ([-\d, ]+)\))?$`)

// otherSpelling matches the warnings that may excuse another backend, as the manual says.
var otherSpelling = regexp.MustCompile(`are case-sensitive|takes the longer pattern`)

func warningsIn(report, imported string) (all []warning) {
	for _, m := range lostAccessRule.FindAllStringSubmatch(imported, -1) {
		all = append(all, warning{must(strconv.Atoi(m[1])), blocked})
	}
	for _, m := range warningLine.FindAllStringSubmatch(report, -1) {
		l := warned
		if m[2] == "danger" || otherSpelling.MatchString(m[0]) {
			l = dangerous
		}
		for lines := range strings.FieldsSeq(m[1] + " " + strings.ReplaceAll(m[3], ",", "")) {
			first, last, _ := strings.Cut(lines, "-")
			for n := must(strconv.Atoi(first)); n <= must(strconv.Atoi(cmp.Or(last, first))); n++ {
				all = append(all, warning{n, l})
			}
		}
	}
	return all
}

// excused reports whether the import has warned about a line that can affect this aspect of this
// request. backend is where haproxy has sent the request, if anywhere.
func (j *judge) excused(r request, backend string, a aspect, least level) bool {
	return slices.ContainsFunc(j.warnings, func(w warning) bool {
		l := j.lines[w.line-1]
		passes := l.backend == nil || l.backend.name == backend || backend == "" && l.backend.reached(r)
		passes = passes || strings.Contains(l.text, "if-none") // pen has one mode for all routes
		return passes && l.reaches(r) && slices.Contains(l.affects, a) && w.level >= least
	})
}

// refusedBesideAllow reports whether pen refuses a request that haproxy answers by itself, and the import
// has announced that at an `allow`. Such a line also affects the clients that it does not name: the route
// goes where the named ones went, and refuses those that a later rule answered.
func (j *judge) refusedBesideAllow(r request, d difference) bool {
	return d.got.refuses() && d.want[destination] == "" && slices.ContainsFunc(j.warnings, func(w warning) bool {
		l := j.lines[w.line-1]
		passes := l.backend == nil || l.backend.reached(r)
		return passes && w.level >= dangerous && strings.HasPrefix(l.text, "http-request allow ")
	})
}

var (
	refusal = regexp.MustCompile(`^(4.*|302 ` + loginPage + `)$`)
	forgery = regexp.MustCompile(`client|192\.0\.2\.9|forged`)
)

// needs returns the level that excuses a difference, and a name for its kind.
func (d difference) needs(r request) (level, string) {
	refused := refusal.MatchString(d.want[status]) || d.want[status] == "closed" && d.mode == "http"
	// Such a client gains nothing, since it could have sent its Host as the SNI name.
	bySNI := r.tls && r.sni != r.name() && strings.Contains(d.text("", ""), "ssl_fc_sni")
	switch {
	case d.aspect == destination && refused && !bySNI:
		return blocked, "a refused request gets in"
	case d.aspect == destination:
		return dangerous, string(d.aspect)
	case forgery.MatchString(d.got[d.aspect]) && !forgery.MatchString(d.want[d.aspect]):
		return blocked, "forged " + string(d.aspect)
	}
	return warned, string(d.aspect)
}

// compare judges one request.
func (j *judge) compare(r request, want, got, respelled outcome) {
	j.hung = j.hung || want[status] == "hangs"
	worst := same
	for _, a := range everything {
		d := difference{j.file, a, want, got, respelled}
		if want[a] == got[a] {
			continue
		}
		switch least, kind := d.needs(r); {
		case slices.ContainsFunc(j.tolerated, func(is func(difference) bool) bool { return is(d) }):
			worst = max(worst, harmless)
		case j.excused(r, want[destination], a, least), respelled != nil && j.excused(r, respelled[destination], a, least):
			worst = max(worst, excused)
		case j.refusedBesideAllow(r, d):
			worst = max(worst, excused)
		default:
			worst = different
			j.complain(kind, fmt.Sprintf("haproxy %q (%s), pen %q (%s), for %+v", want[a], want[status], got[a], got[status], r))
		}
		if a == destination || a == status {
			break // the other aspects follow from these
		}
	}
	j.tally[worst]++
}

// recordChoice judges a comparison of many requests to one backend.
func (j *judge) recordChoice(p *probe, alike bool, what string, want, got any) {
	switch {
	case alike:
		j.tally[same]++
	case j.excused(p.request, p.backend.name, server, warned):
		j.tally[excused]++
	default:
		j.tally[different]++
		health := map[string]int32{}
		for name, v := range j.servers {
			if v.backend == p.backend {
				health[name] = v.health.Load()
			}
		}
		j.complain(what, fmt.Sprintf("haproxy %v, pen %v, with the check pages at %v", want, got, health))
	}
}

// complain keeps the first difference of each kind.
func (j *judge) complain(kind, text string) {
	if kind += ": "; !slices.ContainsFunc(j.complaints, func(c string) bool { return strings.HasPrefix(c, kind) }) {
		j.complaints = append(j.complaints, kind+text)
	}
}

// conclude reports the differences, and returns the worst verdict.
func (j *judge) conclude() (worst verdict) {
	if j.stalled() || j.hung {
		j.tally[void], j.tally[different], j.complaints = j.tally[different], 0, nil
	}
	for _, c := range j.complaints {
		j.t.Error("DIFFERENT", c)
	}
	for v, n := range j.tally {
		if n > 0 {
			worst = verdict(v)
		}
	}
	return worst
}
