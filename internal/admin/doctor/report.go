package doctor

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
)

// A Finding is a problem that the operator should fix.
type Finding struct {
	Check string `json:"check"`          // the name of the check
	Node  string `json:"node,omitempty"` // where it was found; empty: a standalone node
	What  string `json:"what"`           // what is wrong
	Why   string `json:"why"`            // why that matters
	Mend  string `json:"mend"`           // the command, or what else to do

	Service string `json:"service,omitempty"` // the service that it is about, if any
	// Severe says that clients are not served. From a local check it means: whenever this node is
	// the one that serves them.
	Severe bool `json:"severe,omitempty"`
	// Advice says that this may well be intended. Then `doctor` mentions it, but it is no problem.
	Advice bool `json:"-"`
	// Impairment is why the node should leave the virtual addresses to one without this finding;
	// empty: it need not. Nodes compare these texts, so they must not change.
	Impairment string `json:"-"`
	// IPv6 says that the address on which the firewall drops a service is of that family.
	IPv6 bool `json:"-"`
}

// A Report holds the findings, the nodes that were checked, and the checks that could not run.
type Report struct {
	Nodes    []string  `json:"nodes"` // the nodes that were checked; "" for a standalone node
	Checks   int       `json:"checks"`
	Findings []Finding `json:"findings"`
	Unknown  []string  `json:"unknown"` // checks that could not run, and why
	// Notes are limits that the operator should know of. They are no problems.
	Notes []string `json:"notes,omitempty"`
}

// add records the result of a check.
func (r *Report) add(node, check string, found []Finding, err error) {
	for _, f := range found {
		f.Check, f.Node = check, cmp.Or(f.Node, node)
		r.Findings = append(r.Findings, f)
	}
	if err != nil {
		r.Unknown = append(r.Unknown, strings.TrimSpace(node+" "+check)+": "+err.Error())
	}
}

// Write prints the report as text: each finding with its nodes, reason and fix, then the number of
// checks.
func (r Report) Write(w io.Writer) {
	all := r.byFinding()
	for _, f := range all {
		where := f.Node
		if where != "" {
			where += ": "
		}
		fmt.Fprintf(w, "%s%s\n", where, textfmt.Printable(f.What)) // it may quote a server
		if f.Why != "" {
			fmt.Fprintf(w, "  why:  %s\n", f.Why)
		}
		if f.Mend != "" {
			fmt.Fprintf(w, "  mend: %s\n", f.Mend)
		}
	}
	for _, n := range r.Notes {
		fmt.Fprintf(w, "note: %s\n", n)
	}
	for _, u := range r.Unknown {
		fmt.Fprintf(w, "not looked at: %s\n", u)
	}
	where := ""
	if names := strings.Join(r.Nodes, ", "); names != "" {
		where = " on " + names
	}
	switch n := len(all); n {
	case 0:
		fmt.Fprintf(w, "nothing to mend: %d checks%s\n", r.Checks, where)
	case 1:
		fmt.Fprintf(w, "1 thing to mend: %d checks%s\n", r.Checks, where)
	default:
		fmt.Fprintf(w, "%d things to mend: %d checks%s\n", n, r.Checks, where)
	}
}

// byFinding merges identical findings of several nodes into one that lists their names.
func (r Report) byFinding() (all []Finding) {
	for _, f := range r.Findings {
		i := slices.IndexFunc(all, func(o Finding) bool { return o.What == f.What && o.Mend == f.Mend })
		if i < 0 {
			all = append(all, f)
			continue
		}
		all[i].Node += ", " + f.Node
	}
	return all
}

// WriteJSON prints the report as JSON.
func (r Report) WriteJSON(w io.Writer) error {
	r.Findings, r.Unknown = append([]Finding{}, r.Findings...), append([]string{}, r.Unknown...) // not null
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return e.Encode(r)
}
