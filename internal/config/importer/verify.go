package importer

import (
	"cmp"
	"context"
	"errors"
	"hash/fnv"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/internal/config/checks"
)

// verify leaves out the lines that `pen --check` would refuse in their context, and reports each. It
// ignores the lack of peers or of a listener, which has been reported already.
func (w *writer) verify() {
	w.closeBypasses()
	for before := -1; before != len(w.draft); {
		before = len(w.draft)
		refused := linesWith(string(w.draft.text()), isError)
		w.draft = slices.DeleteFunc(w.draft, func(e entry) bool {
			why := refused.about(e).What
			if why == "" || e.words[0] == "cluster" {
				return false
			}
			w.leaveOut(e.line, why)
			return true
		})
	}
	w.commentOutIdle()
}

// closeBypasses adds a route for the requests that one route would lead past another's refusal, where
// planRoutes has not decided about them. A new route can be bypassed in turn.
func (w *writer) closeBypasses() {
	const maxRounds = 8
	for before, round := -1, 0; before != len(w.draft) && round < maxRounds; round++ {
		before = len(w.draft)
		bypasses := linesWith(string(w.draft.text()), func(f config.Finding) bool { return f.ClosingRoute != "" })
		for _, e := range w.draft[:before] {
			if closing := bypasses.about(e).ClosingRoute; closing != "" {
				w.add(e.service, line{e.at, strings.Fields(closing)})
				w.notes.add(danger, e.at, "", "this rule overlaps one that refuses clients, so `"+closing+"` applies the refusal: name this rule's service there to admit them")
			}
		}
	}
}

// commentOutIdle turns the lines that have no effect into comments. They remain of a service whose
// listener was left out, and the operator needs them after fixing that.
func (w *writer) commentOutIdle() {
	for changed := true; changed; {
		changed = false
		idle := linesWith(string(w.draft.text()), func(f config.Finding) bool { return f.Idle })
		for i, e := range w.draft {
			if idle.about(e).Idle {
				w.draft[i] = entry{
					at:      e.at,
					service: e.service,
					comment: "no effect: " + strings.Join(e.words, " "),
				}
				changed = true
			}
		}
	}
}

// isError reports whether a line has to be left out. An idle one becomes a comment instead.
func isError(f config.Finding) bool { return f.Severity == config.SeverityError && !f.Idle }

type serviceLine struct{ service, text string }

// anyService is the service of a serviceLine that stands before the first `service` line, and so may
// belong to any.
const anyService = "*"

// findings maps a line of the new file to one of the check's findings about it.
type findings map[serviceLine]config.Finding

func (f findings) about(e entry) config.Finding {
	text := strings.Join(e.words, " ")
	return cmp.Or(f[serviceLine{e.service, text}], f[serviceLine{anyService, text}])
}

// linesWith returns the wanted findings about the lines of a file.
func linesWith(file string, wanted func(config.Finding) bool) findings {
	byNumber, found, service := findingsByLine(file, wanted), findings{}, anyService
	for i, text := range strings.Split(file, "\n") {
		if name, ok := strings.CutPrefix(text, "service "); ok {
			service = name
		}
		if f, has := byNumber[i+1]; has && text != "" {
			found[serviceLine{service, text}] = f
		}
	}
	return found
}

// findingsByLine checks a file without the machine and without DNS, and returns the wanted findings by line.
func findingsByLine(file string, wanted func(config.Finding) bool) map[int]config.Finding {
	byLine := map[int]config.Finding{}
	statements, err := config.ParseReader("pen.conf", strings.NewReader(file))
	var plan *config.Plan
	if err == nil {
		plan, err = config.Planner{Resolve: inventAddress}.Plan(context.Background(), statements)
	}
	if err != nil {
		errs, _ := errors.AsType[config.Errors](err)
		for _, e := range errs {
			if f := (config.Finding{Severity: config.SeverityError, What: e.What}); wanted(f) {
				byLine[e.Line] = f
			}
		}
		return byLine
	}
	for _, f := range (checks.Checker{}).Examine(plan, statements) {
		if wanted(f) {
			byLine[f.Line] = f
		}
	}
	return byLine
}

// inventAddress gives each name an address of its own, from the reserved 240.0.0.0/8.
func inventAddress(_ context.Context, host string) ([]netip.Addr, error) {
	if host == "localhost" {
		return []netip.Addr{netip.AddrFrom4([4]byte{127, 0, 0, 1})}, nil
	}
	sum := fnv.New32a()
	sum.Write([]byte(host))
	return []netip.Addr{netip.AddrFrom4([4]byte(sum.Sum([]byte{240})))}, nil
}
