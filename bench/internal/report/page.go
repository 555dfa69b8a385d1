package report

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/template"
	"time"
)

//go:embed page.tmpl
var pageText string

var pageTemplate = template.Must(template.New("page").Parse(pageText))

// missing stands on the page for a figure that a failed case has not delivered.
const missing = "**failed**"

// WritePage writes the page, its details and its chart even if figures are missing. It marks those, and
// returns an error. It keeps the section on short faults, which test/parity/clusters measures.
func WritePage(file string, results []Result) error {
	old, err := readPublished(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	text, err := render(results, section(old, "Short faults"))
	if err != nil {
		return err
	}
	if err := publish(file, text); err != nil {
		return err
	}
	if strings.Contains(text, missing) {
		return fmt.Errorf("%s lacks figures; they are marked %s", file, missing)
	}
	return nil
}

func render(p page, shortFaults string) (string, error) {
	var text strings.Builder
	err := pageTemplate.Execute(&text, struct {
		page
		ShortFaults string
	}{p, shortFaults})
	return wrap(text.String()), err
}

// section returns a page's section with its heading, or nothing.
func section(text, title string) string {
	heading := "## " + title + "\n"
	_, rest, found := strings.Cut(text, "\n"+heading)
	if !found {
		return ""
	}
	body, _, _ := strings.Cut(rest, "\n## ")
	return heading + body + "\n"
}

// page has the methods that the template calls.
type page []Result

// Case returns a result by its name.
func (p page) Case(name string) Result {
	if i := slices.IndexFunc(p, func(r Result) bool { return r.Case == name }); i >= 0 {
		return p[i]
	}
	return Result{Case: name, Error: "not measured"}
}

// Main returns a result of the run that has measured the most cases.
func (p page) Main() Result {
	cases := map[int64]int{}
	for _, r := range p {
		if r.Error == "" {
			cases[r.Run.UnixNano()]++
		}
	}
	return slices.MaxFunc(p, func(a, b Result) int { return cases[a.Run.UnixNano()] - cases[b.Run.UnixNano()] })
}

// Exceptions names the cases that are from another day, machine or pen, or have a repeated round.
func (p page) Exceptions() string {
	var all []string
	main := p.Main()
	for _, r := range p {
		if r.Error != "" {
			continue
		}
		if differences := r.differencesFrom(main); differences != "" {
			all = append(all, fmt.Sprintf("`%s` was measured %s", r.Case, differences))
		}
		if r.Repeated != "" {
			all = append(all, fmt.Sprintf("a failed round of `%s` was repeated", r.Case))
		}
	}
	return strings.Join(all, "; ")
}

// differencesFrom names the day, the machine and the pen of a result, where they differ from those of main.
func (r Result) differencesFrom(main Result) string {
	var all []string
	if day := r.Run.Format(time.DateOnly); day != main.Run.Format(time.DateOnly) {
		all = append(all, "on "+day)
	}
	if r.Machine != main.Machine {
		all = append(all, "on another machine ("+r.Machine+")")
	}
	if version := (page{r}).Versions(Subject, "pen"); version != "" && version != (page{main}).Versions(Subject, "pen") {
		all = append(all, "with pen "+version)
	}
	return strings.Join(all, ", ")
}

// Versions lists the versions of a program that were measured in a role.
func (p page) Versions(role Role, kind string) string {
	var all []string
	for _, r := range p {
		for _, c := range r.Contenders {
			if c.Role == role && c.Kind == kind && !slices.Contains(all, c.Version) {
				all = append(all, c.Version)
			}
		}
	}
	return strings.Join(all, " and ")
}

// Proxy returns the cells of a case with single proxies.
func (p page) Proxy(name string) string {
	r := p.Case(name).cpu()
	if r.Error != "" {
		return missing + noCells(3)
	}
	cheapest := r.cheapestPeer()
	return fmt.Sprintf("%.0f | %v %s | %s | %s", r.value(0), r.ratio(cheapest), r.verdict(),
		r.Contenders[cheapest].label(), r.otherPeer())
}

// Site returns the cells of a case with one kind of peer: the ratios to its newest release and to the
// stable one.
func (p page) Site(name string) string {
	r := p.Case(name).cpu()
	if r.Error != "" {
		return missing + noCells(2)
	}
	cell := func(contenders []int) string {
		if len(contenders) == 0 {
			return "-"
		}
		return r.ratio(contenders[0]).String()
	}
	peers := r.with(Peer) // the stable release comes first
	return fmt.Sprintf("%.0f | %s | %s", r.value(0), cell(peers[1:]), cell(peers))
}

// otherPeer returns the ratio to the cheapest peer that is not of the very cheapest one's kind.
func (c comparison) otherPeer() string {
	text, highest := "-", 0.0
	for _, i := range c.with(Peer) {
		kind, ratio := c.Contenders[i].Kind, c.ratio(i).mean
		if kind != c.Contenders[c.cheapestPeer()].Kind && ratio > highest {
			text, highest = fmt.Sprintf("%.2f %s", ratio, kind), ratio
		}
	}
	return text
}

// Forwarding returns the cells of a case in which the whole machine's time counts.
func (p page) Forwarding(name string) string {
	r := p.Case(name)
	if r.Error != "" {
		return missing + noCells(4)
	}
	direct := trimmedMean(r.each(func(x Round) float64 { return 1e6 * x.Direct / float64(x.Operations) }))
	return fmt.Sprintf("%.1f | %s", direct.mean, r.cpu().cells("%.1f"))
}

// Cluster returns the cells of a figure for the holder and a standby: those of the subject and of
// the cheapest peer.
func (p page) Cluster(name, figure string) string {
	r := p.Case(name).cpu()
	if r.Error != "" {
		return missing + noCells(1)
	}
	cell := func(contender int) string {
		holder, standby := r.nodes(contender)
		return cmp.Or(map[string]string{
			"cpu":    fmt.Sprintf("%.2f (%.2f)", holder.percentOfCore, standby.percentOfCore),
			"disk":   fmt.Sprintf("%.2f (%.2f)", holder.gbPerDay, standby.gbPerDay),
			"memory": fmt.Sprintf("%.0f (%.0f)", holder.mib, standby.mib),
		}[figure], missing)
	}
	return cell(0) + " | " + cell(r.cheapestPeer())
}

// Idle returns the share of a core that pen's holder takes, and a standby's.
func (p page) Idle(name string) string {
	own, _, _ := strings.Cut(p.Cluster(name, "cpu"), " | ")
	return own
}

// Takeover returns a contender's median takeover time after a fault, and the longest.
func (p page) Takeover(name, fault, contender string) string {
	gaps := p.Case(name).Markdown
	return fmt.Sprintf("%s (%s)", gaps.Cell("median", fault, contender), gaps.Cell("max", fault, contender))
}
