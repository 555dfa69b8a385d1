package importer

import (
	"context"
	"errors"
	"hash/fnv"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
)

// verify leaves out the lines that `pen --check` would refuse in their context, and reports each. It
// ignores the lack of peers or of a listener, which has been reported already.
func (w *writer) verify() {
	for before := -1; before != len(w.draft); {
		before = len(w.draft)
		refused := linesWith(string(w.draft.text()), isError)
		w.draft = slices.DeleteFunc(w.draft, func(e entry) bool {
			why := refused.about(e)
			if why == "" || e.words[0] == "cluster" {
				return false
			}
			w.leaveOut(e.line, why)
			return true
		})
	}
	w.commentOutIdle()
}

// commentOutIdle turns the lines that have no effect into comments. They remain of a service whose
// listener was left out, and the operator needs them after fixing that.
func (w *writer) commentOutIdle() {
	for changed := true; changed; {
		changed = false
		idle := linesWith(string(w.draft.text()), func(f config.Finding) bool { return f.Idle })
		for i, e := range w.draft {
			if idle.about(e) != "" {
				w.draft[i] = entry{
					line:    line{at: e.at},
					service: e.service,
					comment: "no effect: " + strings.Join(e.words, " "),
				}
				changed = true
			}
		}
	}
}

func isError(f config.Finding) bool { return f.Severity == config.SeverityError }

type serviceLine struct{ service, text string }

// anyService is the service of a serviceLine that stands before the first `service` line, and so may
// belong to any.
const anyService = "*"

// findings maps a line of the new file to the text of the check's finding about it.
type findings map[serviceLine]string

func (f findings) about(e entry) string {
	text := strings.Join(e.words, " ")
	return f[serviceLine{e.service, text}] + f[serviceLine{anyService, text}]
}

// linesWith returns the wanted findings about the lines of a file.
func linesWith(file string, wanted func(config.Finding) bool) findings {
	byNumber, found, service := findingsByLine(file, wanted), findings{}, anyService
	for i, text := range strings.Split(file, "\n") {
		if name, ok := strings.CutPrefix(text, "service "); ok {
			service = name
		}
		if why := byNumber[i+1]; why != "" && text != "" {
			found[serviceLine{service, text}] = why
		}
	}
	return found
}

// findingsByLine checks a file without the machine and without DNS, and returns the wanted findings by line.
func findingsByLine(file string, wanted func(config.Finding) bool) map[int]string {
	byLine := map[int]string{}
	statements, err := config.ParseReader("pen.conf", strings.NewReader(file))
	var plan *config.Plan
	if err == nil {
		plan, err = config.Planner{Resolve: inventAddress}.Plan(context.Background(), statements)
	}
	if err != nil {
		errs, _ := errors.AsType[config.Errors](err)
		for _, e := range errs {
			if wanted(config.Finding{Severity: config.SeverityError}) {
				byLine[e.Line] = e.What
			}
		}
		return byLine
	}
	for _, f := range (config.Checker{}).Examine(plan, statements).Lenient() {
		if wanted(f) {
			byLine[f.Line] = f.What
		}
	}
	return byLine
}

// inventAddress gives each name an address of its own, from the reserved 240.0.0.0/8.
func inventAddress(_ context.Context, host string) (netip.Addr, error) {
	if host == "localhost" {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	sum := fnv.New32a()
	sum.Write([]byte(host))
	return netip.AddrFrom4([4]byte(sum.Sum([]byte{240}))), nil
}
