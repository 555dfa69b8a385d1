package simulation

import (
	"fmt"
	"strings"
	"time"
)

// A step is something that happens to a node, or to the site.
type step struct {
	planned bool
	applies func(*machine) bool // nil: the step is about the site, and names no node
	do      func(*machine)
}

func ofSite(do func(*site)) step { return step{do: func(m *machine) { do(m.site) }} }

// command is a planned step that an operator takes on a node.
func command(do func(*machine)) step { return step{true, (*machine).listens, do} }

func edit(change func(*file)) step {
	return command(func(m *machine) { change(&m.file); m.reload() })
}

// fault sets or clears a flag of a machine.
func fault(to bool, flag func(*machine) *bool) step {
	return step{false, func(m *machine) bool { return *flag(m) != to }, func(m *machine) { *flag(m) = to }}
}

func (m *machine) listens() bool { return m.runs() && !m.stopping }

var steps = map[string]step{
	"power-off": {false, (*machine).runs, powerOff},
	"kill":      {false, (*machine).runs, (*machine).kill},
	"stop":      {false, (*machine).listens, func(m *machine) { m.stopping = true; m.terminate() }},
	"start":     {false, func(m *machine) bool { return m.dead }, (*machine).start},
	"restart":   {false, (*machine).runs, func(m *machine) { m.kill(); m.start() }},

	"slow-disk":      slowDisk(200 * time.Millisecond),
	"crawl-disk":     slowDisk(time.Second),
	"stall-disk":     breakDisk(stalling),
	"fill-disk":      breakDisk(full),
	"read-only-disk": breakDisk(readOnly),
	"repair-disk":    {false, func(m *machine) bool { return m.disk != m.site.newDisk() }, repairDisk},

	"expire-certificate": {false, (*machine).hasValidFile, expireCertificate},
	"lose-certificate":   {false, (*machine).hasValidFile, loseCertificate},
	"renew-certificate":  {false, func(m *machine) bool { return m.badCertificate }, renewCertificate},

	"reinstall":     {false, (*machine).mayBeReinstalled, reinstall},
	"reinstall-all": ofSite(reinstallAll),
	"recover-for":   {false, (*machine).awaitsRecovery, recoverPair},
	"clone":         {false, func(m *machine) bool { return m.site.clone == nil }, startClone},
	"ban-on-clone":  ofSite(banOnClone),
	"replace":       {false, func(m *machine) bool { return m.site.atRest && m.site.isWhole() }, replace},

	"isolate":        fault(true, func(m *machine) *bool { return &m.isolated }),
	"reconnect":      {false, func(m *machine) bool { return m.isolated }, func(m *machine) { m.setCarrier(true) }},
	"unplug":         {false, func(m *machine) bool { return !m.noCarrier }, func(m *machine) { m.setCarrier(false) }},
	"lose-servers":   fault(true, func(m *machine) *bool { return &m.noServers }),
	"regain-servers": fault(false, func(m *machine) *bool { return &m.noServers }),
	"lose-route":     fault(true, func(m *machine) *bool { return &m.noRoute }),
	"regain-route":   fault(false, func(m *machine) *bool { return &m.noRoute }),
	"lose-token":     fault(true, func(m *machine) *bool { return &m.noToken }),
	"regain-token":   fault(false, func(m *machine) *bool { return &m.noToken }),
	"cut-from-next":  {false, (*machine).isMember, func(m *machine) { m.cutFrom[m.next()], m.next().cutFrom[m] = true, true }},
	"heal-cuts":      ofSite(healCuts),
	"stop-router":    ofSite(func(s *site) { s.routerDown = true }),
	"start-router":   ofSite(func(s *site) { s.routerDown = false }),

	"fail-check":    {false, (*machine).passes, func(m *machine) { m.brokenCheck, m.checkHangs = m.loaded.check, false }},
	"hang-check":    {false, (*machine).passes, func(m *machine) { m.brokenCheck, m.checkHangs = m.loaded.check, true }},
	"pass-check":    {false, func(m *machine) bool { return !m.passes() }, func(m *machine) { m.brokenCheck = 0 }},
	"pass-only":     {false, (*machine).isMember, passOnly},
	"correct-check": edit(func(f *file) { f.check++ }),

	"switch-primary": ofSite(func(s *site) { s.servers.primary ^= 1 }),
	"stop-replica":   ofSite(func(s *site) { s.servers.replicaDown = true }),
	"renumber":       ofSite(func(s *site) { s.servers.generation++ }),
	"fail-dns":       ofSite(func(s *site) { s.servers.dnsFails = true }),
	"repair-dns":     ofSite(func(s *site) { s.servers.dnsFails = false }),
	"fail-orders":    ofSite(func(s *site) { s.ca.failing = "new" }),
	"fail-downloads": ofSite(func(s *site) { s.ca.failing = "certificate" }),
	"silence-ari":    ofSite(func(s *site) { s.ca.silent = "advice" }),
	"repair-ca":      ofSite(func(s *site) { s.ca.failing, s.ca.silent = "", "" }),

	"lose-primary":     ofSite(func(s *site) { s.databases[s.primary].away = true }),
	"promote":          ofSite(promote),
	"return-databases": ofSite(returnDatabases),
	"demote":           ofSite(demote),
	"close-primary":    command(closePrimary),
	"take-out-primary": command(takeOutPrimary),
	"ready-databases":  command(readyDatabases),

	"transfer":    command(func(m *machine) { m.do("cluster transfer") }),
	"transfer-to": command(func(m *machine) { m.do("cluster transfer " + m.name) }),
	"drain":       command(func(m *machine) { setDrained(m, "drain", yes) }),
	"undrain":     {true, func(m *machine) bool { return m.listens() && m.drained != no }, func(m *machine) { setDrained(m, "undrain", no) }},
	"switch-off":  command(switchOff),
	"upgrade":     command(func(m *machine) { p := m.process; _, p.upgrading = m.do("upgrade") }),
	"change":      command(denyClient),
	"apply":       command(applyRevision),
	"rollback":    command(rollBack),
	"ban":         command(banClient),
	"maintenance": command(beginMaintenance),
	"add-vip":     edit(func(f *file) { f.vips = 2 }),
	"timing-vm":   edit(func(f *file) { f.timing = "vm" }),
	"timing-lan":  edit(func(f *file) { f.timing = "lan" }),
	"timing-wan":  edit(func(f *file) { f.timing = "wan" }),
	"add-peer":    edit(func(f *file) { f.peers = 3 }),
	"start-third": ofSite(startThird),
	"old-file":    {false, func(m *machine) bool { return m.runs() && m.name != "n3" }, restartWithOldFile},

	"undrain-next":       command(func(m *machine) { setDrainedOn(m, m.next(), "undrain", no) }),
	"switch-off-drained": {planned: true, do: func(m *machine) { switchOffDrained(m.site) }},

	"follow-advice":   ofSite(func(s *site) { s.sleep(trackBound); s.followAdvice() }),
	"count-survivors": {false, func(m *machine) bool { return m.site.atRest && m.answers() }, countSurvivors},
}

func (m *machine) role() string {
	switch {
	case !m.runs():
		return "stopped"
	case m.isWitness():
		return "witness"
	case m.answers():
		return "holder"
	case m.holds() && m.site.is("arp"):
		return "draining"
	}
	return "standby"
}

// play carries out a line of a script. A step that applies to no node does nothing.
func (s *site) play(line string) {
	s.trace("%s", line)
	s.playedAt = time.Now()
	s.noteReasonsToMove()
	verb, object, _ := strings.Cut(line, " ")
	switch step, known := steps[verb]; {
	case verb == "rest":
		s.rest()
	case verb == "new-clients":
		addClients(s)
	case verb == "visit":
		s.visitAll()
	case verb == "crowd":
		addCrowd(s)
	case verb == "await":
		s.await(object)
	case verb == "wait":
		d, err := time.ParseDuration(object)
		must(err)
		s.sleep(d)
	case !known || (step.applies == nil) != (object == ""):
		panic("invalid step: " + line)
	case object == "":
		s.take(step, s.machines[0], verb)
	default:
		for _, m := range s.all((*machine).isMember) {
			if (object == m.name || object == m.role() || object == "any" || object == "all") && step.applies(m) {
				if s.take(step, m, verb+" "+m.role()); object != "all" {
					return
				}
			}
		}
	}
}

func (s *site) take(step step, m *machine, label string) {
	s.reached[label]++
	if step.planned {
		s.orderedAt = time.Now()
	} else {
		s.protected, s.faultAt = false, time.Now()
	}
	s.judgeAnswers()
	step.do(m)
	s.atRest = false
	s.rewire()
}

func (m *machine) next() *machine {
	members := m.site.all((*machine).isMember)
	return members[int(m.addr.As4()[3])%len(members)]
}

func powerOff(m *machine) {
	m.kill()
	m.off = true
	m.site.rewire()
}

func (m *machine) setCarrier(up bool) {
	m.isolated, m.noCarrier = !up, !up
	m.changed.Send()
}

func healCuts(s *site) {
	for _, m := range s.machines {
		clear(m.cutFrom)
	}
}

func passOnly(m *machine) {
	for _, o := range m.site.machines {
		o.brokenCheck = o.loaded.check
	}
	m.brokenCheck = 0
}

// effect reads from a reply whether the command has taken effect.
func effect(reply string, ok bool) knowledge {
	switch {
	case ok || strings.Contains(reply, "the change was applied"):
		return yes
	case strings.Contains(reply, "may have been applied"):
		return maybe
	}
	return no
}

func setDrained(m *machine, verb string, to knowledge) { setDrainedOn(m, m, verb, to) }

// setDrainedOn gives the command about m to the node on.
func setDrainedOn(on, m *machine, verb string, to knowledge) {
	before := m.drained
	m.drained = maybe
	switch effect(on.do("cluster " + verb + " " + m.name)) {
	case yes:
		m.drained, m.drainedAt = to, time.Now()
		on.recordUndrain(m)
	case no:
		m.drained = before
	}
}

// recordUndrain notes that m may have the undrain of o only in its memory.
func (m *machine) recordUndrain(o *machine) {
	if o.drained == no && !m.hasWorkingDisk() {
		m.unsavedUndrains = append(m.unsavedUndrains, o)
	}
}

// switchOff is `cluster drain NODE wait 5`, and takes the answer at its word.
func switchOff(m *machine) {
	setDrained(m, "drain", yes)
	for try := 0; try < 10 && m.drained == yes; try++ {
		if m.canBeSwitchedOff() {
			powerOff(m)
			return
		}
		m.site.sleep(time.Second / 2)
	}
}

// switchOffDrained asks about all drained nodes before it acts, as a parallel playbook does.
func switchOffDrained(s *site) {
	for _, m := range s.all(func(m *machine) bool { return m.listens() && m.drained == yes && m.canBeSwitchedOff() }) {
		powerOff(m)
	}
}

func (m *machine) canBeSwitchedOff() bool {
	reply, _ := m.do("cluster drain " + m.name + " check")
	return strings.Contains(reply, "can be switched off")
}

const (
	deniedClient = "203.0.113.1"
	accessLists  = 9
)

// denyClient uses an access list and a ban in turn.
func denyClient(m *machine) {
	if n := len(m.site.changes) + 1; n%2 == 0 {
		banClient(m)
	} else if n <= accessLists {
		makeChange(m, fmt.Sprintf("acl %d deny %s", n, deniedClient), change{query: fmt.Sprint("acl ", n), sign: deniedClient})
	}
}

func banClient(m *machine) {
	client := fmt.Sprint("198.51.100.", 100+len(m.site.changes))
	makeChange(m, "ban "+client, change{query: "bans", sign: client})
}

// beginMaintenance needs the site `local`, and can be judged only once in a history.
func beginMaintenance(m *machine) {
	makeChange(m, "service site maintenance", change{query: "cluster diff", sign: "maintenance"})
}

// makeChange forces the change if the refusal recommends that.
func makeChange(m *machine, line string, c change) {
	s := m.site
	reply, ok := m.do(line)
	if strings.Contains(reply, "cluster force") {
		reply, ok = m.do("cluster force " + line)
		s.demand(adviceWorks, ok || !s.atRest || !m.hasWorkingDisk() || !m.hasValidFile(), "%s recommends cluster force, and replies: %s", m, reply)
		c.forcedOn = m
	}
	c.applied = effect(reply, ok)
	s.changes = append(s.changes, c)
}

// startThird adds a node to a pair, if both have reloaded the longer list.
func startThird(s *site) {
	if m := s.machines[2]; !s.grown && s.machines[0].loaded.peers == 3 && s.machines[1].loaded.peers == 3 {
		s.grown, m.file = true, s.machines[0].file
		m.start()
	}
}

func restartWithOldFile(m *machine) {
	m.kill()
	m.file = m.site.firstFile()
	m.start()
}
