package simulation

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// A theme is a few steps that belong together. A history has only some of the themes, so that their
// steps meet often.
type theme struct {
	needs string // one of these features of the site
	// The choices are separated by commas, and their steps by semicolons. The later ones are not drawn
	// first. The words in capitals are drawn in turn.
	choices, later string
}

const (
	anySite   = "pair trio witness"
	oneServes = "arp route exec"

	nodes  = "holder, holder, holder, holder, standby, standby, standby, n1, n2, n3, draining, all, all"
	breaks = "stall-disk, stall-disk, read-only-disk, fill-disk"
	// These need a new election, which shows whether the other nodes can still vote.
	upsets = "restart holder, power-off holder, switch-off holder, isolate all; wait 5s; reconnect all"
	pauses = ", , wait 1ms, wait 30ms, wait 400ms, wait 1s, wait 2s, wait 5s, " +
		"await member alive, await leader, await answers true, await answers false"
)

var (
	power = theme{
		anySite, "power-off NODE, power-off NODE, kill NODE, stop NODE, restart NODE, restart standby; PAUSE; power-off holder",
		"start any, start any, start all, start all",
	}
	faults = []theme{
		{anySite, "isolate NODE, isolate NODE, isolate NODE; wait 5s; reconnect all", "reconnect any, reconnect all"},
		{anySite, "cut-from-next NODE", "heal-cuts, heal-cuts"},
		{anySite, "switch-primary", "stop-replica"},
		{anySite, "renumber, renumber, fail-dns", "repair-dns"},
		{oneServes, "lose-servers NODE", "regain-servers any, regain-servers all; PAUSE; lose-servers holder"},
		{anySite, "lose-route NODE", "regain-route any"},
		{"pair", "power-off NODE; PAUSE; restart any; follow-advice", "start any"},
		{"trio witness", "replace NODE", "old-file NODE"},
	}
	// Two of three histories have one of these.
	faultsOfStorage = []theme{
		{anySite, "BREAK NODE, BREAK standby, BREAK all", "repair-disk any, repair-disk all"},
		{anySite, "BREAK standby; rest; UPSET, BREAK NODE; PAUSE; UPSET, BREAK NODE; PAUSE; repair-disk all", "repair-disk all"},
		{anySite, "slow-disk NODE, crawl-disk NODE, slow-disk all, crawl-disk all", "restart all, power-off holder, BREAK NODE, repair-disk all"},
		{anySite, "reinstall NODE, reinstall NODE; rest; UPSET, reinstall standby; PAUSE; UPSET, reinstall-all", "rest; recover-for any, rest; recover-for any"},
		{anySite, "clone NODE, clone n2; PAUSE; stop n2; wait 8s; start n2", "ban-on-clone, ban-on-clone"},
	}
	// A site with such a feature always has its faults.
	faultsOfFeatures = []theme{
		{"exec", "lose-token NODE", "regain-token any"},
		{"track", "fail-check NODE, fail-check all, hang-check NODE", "pass-check any, correct-check all, correct-check all"},
		{"track-one", "pass-only standby", "pass-only NODE"},
		{"acme", "fail-orders; wait 40s, fail-downloads; wait 40s, silence-ari; wait 40s", "repair-ca, repair-ca"},
		{
			"tls", "expire-certificate NODE, expire-certificate all, lose-certificate NODE; restart NODE, lose-certificate all; restart NODE",
			"renew-certificate any, renew-certificate NODE",
		},
		{"survive", "count-survivors holder", "start all"},
		{"growing", "add-peer all, add-peer all; start-third", "start-third, old-file NODE"},
	}
	operations = []theme{
		{oneServes, "transfer NODE, transfer-to standby", "transfer-to draining"},
		{anySite, "drain NODE, drain holder, switch-off NODE", "undrain any, undrain all"},
		{anySite, "upgrade all, upgrade NODE", "upgrade standby"},
		{anySite, "change NODE", "change all"},
		{oneServes, "add-vip all", "transfer-to standby"},
		{anySite, "timing-vm NODE", "timing-wan all"},
	}
	// A quarter of the histories get one more round. It is drawn last, so a new theme here leaves the
	// earlier rounds of each seed as they are.
	lastRounds = []theme{
		{"anycast", "lose-servers NODE; rest; switch-off any, lose-servers NODE; rest; upgrade all", ""},
		{oneServes, "lose-servers standby; rest; upgrade standby; PAUSE; transfer holder", ""},
		{oneServes, "timing-lan NODE; PAUSE; transfer holder", ""},
		{"trio witness", "drain n3; drain NODE; PAUSE; switch-off-drained, switch-off NODE; upgrade all", ""},
		{oneServes, "timing-lan all; slow-disk all; restart all, timing-lan all; crawl-disk all; PAUSE; power-off holder", ""},
		{"pair", "drain standby; rest; undrain-next holder; PAUSE; kill holder", ""},
		{"pair", "cut-from-next standby; rest; restart NODE; PAUSE; heal-cuts", ""},
	}
)

// draw returns the script of a seed. Faults stay in place with an even seed, and end with an odd one.
// Every fifth seed is about a database instead.
func draw(seed uint64) script {
	d := &drawing{Rand: rand.New(rand.NewPCG(seed, 0))}
	d.features = drawFeatures(d.pick)
	history := d.lastingFaults
	if seed%5 == 0 {
		history = d.databaseFaults
	} else if seed%2 == 1 {
		history = d.passingFaults
	}
	return slices.DeleteFunc(history(), func(line string) bool { return line == "" })
}

// A drawing makes the choices for one site.
type drawing struct {
	*rand.Rand
	features []string
}

func (d *drawing) pick(list string) string {
	all := strings.Split(list, ", ")
	return all[d.IntN(len(all))]
}

// some returns up to n themes that suit the site.
func (d *drawing) some(all []theme, n int) []theme {
	all = slices.DeleteFunc(slices.Clone(all), func(t theme) bool {
		return !slices.ContainsFunc(strings.Fields(t.needs), func(f string) bool { return slices.Contains(d.features, f) })
	})
	d.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all[:min(n, len(all))]
}

// expand returns the steps of one of the choices.
func (d *drawing) expand(choices string) []string {
	text := d.pick(choices)
	for _, w := range [][2]string{{"NODE", nodes}, {"PAUSE", pauses}, {"BREAK", breaks}, {"UPSET", upsets}} {
		text = strings.ReplaceAll(text, w[0], d.pick(w[1]))
	}
	return strings.Split(text, "; ")
}

func (d *drawing) lastingFaults() script {
	planned := d.some(operations, 2)
	mixed := slices.Concat([]theme{power}, d.some(faults, 2), d.some(faultsOfFeatures, len(faultsOfFeatures)), planned[:1])
	if d.IntN(3) > 0 {
		mixed = append(mixed, slices.Repeat(d.some(faultsOfStorage, 1), 3)...)
	}
	lines := script{"site " + strings.Join(d.features, " ")}
	drawn := map[theme]bool{}
	for range 3 {
		themes, n := mixed, 1+d.IntN(5)
		if d.IntN(3) == 0 {
			themes, n = planned, 1+d.IntN(2)
		}
		for range n {
			t := themes[d.IntN(len(themes))]
			choices := t.choices
			if drawn[t] {
				choices += ", " + t.later
			}
			drawn[t] = true
			lines = slices.Concat(lines, d.expand(choices), script{d.pick(pauses)})
		}
		lines[len(lines)-1] = "rest"
	}
	if d.IntN(4) == 0 {
		lines = slices.Concat(lines, d.expand(d.some(lastRounds, 1)[0].choices), script{"rest"})
	} else if d.IntN(5) == 0 {
		lines[0] += " local"
		lines = slices.Concat(lines, d.expand("ban NODE; maintenance any; PAUSE; restart holder; start all; rest"))
	} else if d.IntN(4) == 0 && !slices.Contains(d.features, "tls") && !slices.Contains(lines, "reinstall-all") { // those need the nodes' files
		lines[0] += " stored"
		lines = slices.Concat(lines, d.expand("apply NODE; PAUSE; rollback any; restart holder; apply any; start all; rest"))
	}
	if d.IntN(2) == 0 {
		lines[0] += " clients"
	}
	return lines
}

func drawFeatures(pick func(string) string) []string {
	size, way := pick("pair, pair, trio, trio, witness"), pick("arp, arp, arp, arp, route, exec, anycast")
	// A history costs CPU time in proportion to its heartbeats.
	all := []string{size, way, pick(strings.Repeat("wan, ", 34) + "vm, vm, vm, vm, lan, fast"), pick(", ssd, ssd, hdd"), pick(", , , , acme, tls")}
	if way == "anycast" {
		all = append(all, pick(", track"))
	} else {
		all = append(all, pick(", , track, track-one"), pick(", preempt"))
	}
	if way == "arp" {
		all = append(all, pick(", , survive"))
	}
	if way == "arp" && size == "pair" {
		all = append(all, pick(", , , , hold, growing"))
	}
	return strings.Fields(strings.Join(all, " "))
}
