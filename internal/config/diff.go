package config

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

// Difference is a line that only one of two configurations has.
type Difference struct {
	Line string // as it could be typed at the control port
	// Second is true if the line is from the second configuration, false if from the first.
	Second bool
	// Subject is what the line is about, see Subjects.
	Subject string
}

// Differences compares the settings of two views line by line, for reloads, diff and revert.
// Failure marks, clients and the seed are not settings.
func Differences(first, second *state.View) (all []Difference) {
	all = compare(all, globalLines(first), globalLines(second))
	for i := range first.ACL {
		all = compareLists(all, state.Numbered(i), first.ACL[i].Entries, second.ACL[i].Entries)
	}
	for _, name := range listNames(first, second) {
		l := state.List{Name: name}
		all = compareLists(all, l, EntriesOf(first, l), EntriesOf(second, l))
	}
	for _, s := range first.Services {
		all = compareServices(all, s, second.Service(s.Name), s.Name)
	}
	for _, s := range second.Services {
		if first.Service(s.Name) == nil {
			all = compareServices(all, nil, s, s.Name)
		}
	}
	return all
}

// Subjects returns the setting that an operation changes, in the format of Difference.Subject. For
// a whole service that is its name and a slash.
func Subjects(o state.Op) string {
	named := func(service, what string) string {
		if service == "" {
			service = state.DefaultService
		}
		return service + "/" + what
	}
	switch o := o.(type) {
	case state.Set:
		if o.Option.Global() {
			return o.Option.String()
		}
		return named(o.Service, o.Option.String())
	case state.SetServer:
		return named(o.Service, SlotName(o.Index))
	case state.RemoveServer:
		return named(o.Service, SlotName(o.Index))
	case state.SetHeader:
		return named(o.Service, "header "+o.Rule.Header())
	case state.SetHealthHeader:
		return named(o.Service, healthHeaderSubject(o.Header.Name))
	case state.SetRestriction:
		return named(o.Service, o.Rule.Subject())
	case state.SetRoute:
		return named(o.Service, "route "+o.Pattern)
	case state.SetDivert: // one subject for all lines, since their order matters
		return named(o.Service, "divert")
	case state.SetDiscovery:
		return named(o.Service, "discover "+o.Name)
	case state.AddService:
		return named(o.Service, "")
	case state.RemoveService:
		return named(o.Service, "")
	case state.AppendACL:
		return fmt.Sprint("acl ", o.List)
	case state.ClearACL:
		return fmt.Sprint("acl ", o.List)
	case state.RemoveACLEntry:
		return "acl " + o.List.String()
	case state.AppendNamedACL:
		return "acl " + o.Name
	case state.RemoveNamedACL:
		return "acl " + o.Name
	}
	return ""
}

// SlotName returns how the line of a server begins: "server 3", "emergency" or "abuse".
func SlotName(i int) string {
	switch i {
	case state.Emergency:
		return "emergency"
	case state.Abuse:
		return "abuse"
	}
	return fmt.Sprint("server ", i)
}

// settingLine is a line and what it is about.
type settingLine struct{ text, subject string }

func globalLines(v *state.View) []settingLine {
	geo := "geoip_db " + v.Global.GeoIPDB
	if v.Global.GeoIPDB == "" {
		geo = "no geoip_db"
	}
	return append([]settingLine{
		{fmt.Sprint("control_acl ", v.Global.ControlACL), "control_acl"},
		{fmt.Sprint("drain_timeout ", v.Global.DrainTimeout), "drain_timeout"},
		{fmt.Sprint("transfer_drain ", v.Global.TransferDrain.Seconds()), "transfer_drain"},
		{geo, "geoip_db"},
	}, acmeLines(v)...)
}

// serviceLines returns the lines that Write would save for a service.
func serviceLines(s *state.Service) (all []settingLine) {
	var b bytes.Buffer
	w := writer{Writer: bufio.NewWriter(&b)}
	w.originalSettings(s, nil, nil)
	w.extensions(s)
	_ = w.Flush() // into memory
	before := ""
	if s.Name != state.DefaultService {
		before = "service " + s.Name + " "
	}
	restrictionSubjects := map[string]string{}
	for _, r := range s.Restrictions {
		restrictionSubjects[restrictionLine(r)] = r.Subject()
	}
	for line := range strings.Lines(b.String()) {
		line = strings.TrimSuffix(line, "\n")
		words := strings.Fields(strings.TrimPrefix(line, "no "))
		what := words[0]
		if what == "server" || what == "discover" || what == "route" {
			what += " " + words[1]
		}
		if what == "error_page" && len(words) > 1 && words[1] != "503" { // the option for 503 has no status in its name
			what += " " + words[1]
		}
		if what == "balance" { // Write saves `balance` only for a hash key
			what = state.OptHashKey.String()
		}
		if what == "health_header" {
			what = healthHeaderSubject(words[1])
		}
		if what == "path" || what == "auth" {
			what = restrictionSubjects[line]
		}
		if what == "header" {
			what += " " + words[1] + " " + strings.ToLower(words[3])
		}
		all = append(all, settingLine{before + line, s.Name + "/" + what})
	}
	return all
}

// compareServices appends the differences of two services. A nil service counts as one with default
// settings.
func compareServices(all []Difference, first, second *state.Service, name string) []Difference {
	bare := &state.Service{Name: name, Settings: state.Defaults()}
	whole := Difference{Line: "service " + name, Subject: name + "/"}
	switch {
	case first == nil:
		first = bare
		whole.Second = true
		all = append(all, whole)
	case second == nil:
		second = bare
		all = append(all, whole)
	case first.Identical(second):
		return all
	}
	start := len(all)
	all = compare(all, serviceLines(first), serviceLines(second))
	if first != bare && second != bare {
		return all
	}
	kept := all[:start] // drop the default lines of the missing service
	for _, d := range all[start:] {
		if d.Second == whole.Second {
			kept = append(kept, d)
		}
	}
	return kept
}

// compare appends the differences of two sets of lines. Lines with one subject are compared in
// their order.
func compare(all []Difference, first, second []settingLine) []Difference {
	theirs := map[string][]string{}
	for _, l := range second {
		theirs[l.subject] = append(theirs[l.subject], l.text)
	}
	for _, l := range first {
		texts := theirs[l.subject]
		if len(texts) == 0 {
			all = append(all, Difference{l.text, false, l.subject})
			continue
		}
		theirs[l.subject] = texts[1:]
		if texts[0] != l.text {
			all = append(all, Difference{l.text, false, l.subject}, Difference{texts[0], true, l.subject})
		}
	}
	for _, l := range second {
		for _, text := range theirs[l.subject] {
			all = append(all, Difference{text, true, l.subject})
		}
		delete(theirs, l.subject)
	}
	return all
}

// listNames returns the names of the named access lists of both views, sorted and without
// duplicates.
func listNames(first, second *state.View) []string {
	var all []string
	for _, v := range []*state.View{first, second} {
		for _, l := range v.Named {
			all = append(all, l.Name)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// compareLists appends all entries outside the common prefix and suffix of two access lists, since
// the order of entries matters.
func compareLists(all []Difference, list state.List, first, second []state.ACLEntry) []Difference {
	for len(first) > 0 && len(second) > 0 && first[0] == second[0] {
		first, second = first[1:], second[1:]
	}
	for len(first) > 0 && len(second) > 0 && first[len(first)-1] == second[len(second)-1] {
		first, second = first[:len(first)-1], second[:len(second)-1]
	}
	subject := fmt.Sprint("acl ", list)
	for _, e := range first {
		all = append(all, Difference{fmt.Sprintf("acl %v %v", list, e), false, subject})
	}
	for _, e := range second {
		all = append(all, Difference{fmt.Sprintf("acl %v %v", list, e), true, subject})
	}
	return all
}
