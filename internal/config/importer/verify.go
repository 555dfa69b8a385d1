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

// verify leaves out the lines that `pen --check` would refuse in their context, and reports each.
// What only the operator can add, the peers or a first listener, has been reported before.
func (w *writer) verify() {
	for before := -1; before != len(w.draft); {
		before = len(w.draft)
		refused := refusedLines(string(w.draft.text()))
		w.draft = slices.DeleteFunc(w.draft, func(e entry) bool {
			text := strings.Join(e.words, " ")
			why := refused[serviceLine{e.service, text}] + refused[serviceLine{anyService, text}]
			if why == "" || e.words[0] == "cluster" {
				return false
			}
			w.leaveOut(e.line, why)
			return true
		})
	}
}

type serviceLine struct{ service, text string }

// anyService has the lines that stand before the first `service`.
const anyService = "*"

// refusedLines returns an error about each line of a file.
func refusedLines(file string) map[serviceLine]string {
	errs, refused, service := errorsOf(file), map[serviceLine]string{}, anyService
	for i, text := range strings.Split(file, "\n") {
		if name, ok := strings.CutPrefix(text, "service "); ok {
			service = name
		}
		if why := errs[i+1]; why != "" && text != "" {
			refused[serviceLine{service, text}] = why
		}
	}
	return refused
}

// errorsOf checks a file without the machine and without DNS, and returns the errors by line.
func errorsOf(file string) map[int]string {
	byLine := map[int]string{}
	statements, err := config.ParseReader("pen.conf", strings.NewReader(file))
	var plan *config.Plan
	if err == nil {
		plan, err = config.Planner{Resolve: inventAddress}.Plan(context.Background(), statements)
	}
	if err != nil {
		errs, _ := errors.AsType[config.Errors](err)
		for _, e := range errs {
			byLine[e.Line] = e.What
		}
		return byLine
	}
	for _, f := range (config.Checker{}).Examine(plan, statements) {
		if f.Severity == config.SeverityError {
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
