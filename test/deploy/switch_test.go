//go:build linux

package deploy

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// TestSwitchingOverAndBack types the commands of migration.md, from keepalived and haproxy to pen
// and back, while clients connect.
func TestSwitchingOverAndBack(t *testing.T) {
	rig.Long(t, rig.MeasuresTime)
	needPrograms(t, "keepalived", "haproxy", "pkill", "nsenter", "flock")
	for name, machines := range map[string]int{"with a witness": 3, "without a witness": 2} {
		t.Run(name, func(t *testing.T) {
			s := newSwitchover(t, machines)
			s.prepare()
			s.follow("Switching over", s.over)
			s.follow("Switching back", s.back)
		})
	}
}

// A switchover is the machines of migration.md, named after their roles under keepalived.
type switchover struct {
	*operator
	master, backup *machine
	witness        *machine // nil in a pair
	clients        *arrivals
}

// newSwitchover starts keepalived and haproxy with the page's files.
func newSwitchover(t *testing.T, machines int) *switchover {
	t.Helper()
	s := &switchover{operator: &operator{site: newSiteWith(t, machines, "", readUnit(t, "pen.service"))}}
	if s.master, s.backup = s.nodes[0], s.nodes[1]; machines > 2 {
		s.witness = s.nodes[2]
	}
	for i, m := range s.nodes {
		m.installed(4100 + i)
		m.runsUnits()
	}
	s.master.logsInTo(s.backup)
	for m, priority := range map[*machine]string{s.master: "priority 150", s.backup: "priority 50"} {
		// The script must not time out on a busy machine, and a master that has run for long has
		// sent its second burst of announcements.
		inLab := strings.NewReplacer("priority 150", priority+"\ngarp_master_delay 0", "interval 1\n", "interval 60\n")
		for program, name := range map[string]string{"haproxy": "haproxy.cfg", "keepalived": "keepalived.conf"} {
			dir := m.at("system/etc/" + program)
			must(t, os.Mkdir(dir, 0o755))
			rig.WriteFile(t, dir, name, inLab.Replace(blocks(t, migration(t), program)[0]))
		}
	}
	for _, m := range s.nodes[:2] {
		m.script("systemctl enable --now haproxy keepalived")
	}
	return s
}

// prepare takes the steps that the page gives in prose.
func (s *switchover) prepare() {
	s.master.inside(strings.TrimSpace(blocks(s.t, migration(s.t), "sh")[0]) + " || [ $? = 1 ]") // 1: it warns
	s.master.inside("sed -i '/^cluster /a " + slowTiming + "' /etc/pen/pen.conf")
	if s.witness != nil {
		s.master.inside("sed -i '/^peers /s/$/ 10.0.0.13:witness/' /etc/pen/pen.conf")
	} else {
		s.master.inside("sed -i '/^peers /a gateway 10.0.0.100' /etc/pen/pen.conf")
	}
	for _, m := range s.others(s.master) {
		m.inside("install -g pen -m 640 " + s.master.at("etc/*") + " /etc/pen")
	}
	s.onlyMasterHasTheAddress()
	report := s.master.inside("! pen --check -F /etc/pen/pen.conf")
	if strings.Count(report, "error: ") != 1 || !strings.Contains(report, "error: vip 10.0.0.10") {
		s.t.Errorf("want an error about the address, got:\n%s", report)
	}
	s.answers(address, "web")
}

func (s *switchover) onlyMasterHasTheAddress() {
	s.t.Helper()
	poll.Until(s.t, patience, func() bool { return s.master.left("10.0.0.10") && !s.backup.left("10.0.0.10") },
		"the address is not on keepalived's master alone")
}

// follow works through a section of the page, and judges what the clients got meanwhile.
func (s *switchover) follow(heading string, steps func()) {
	s.open("migration.md", heading)
	s.clients = s.startArrivals()
	s.clients.awaitAnswersThrough(s.master)
	steps()
	s.clients.awaitAnswersThrough(s.master)
	s.clients.judge(heading)
	if len(s.blocks) > 0 {
		s.t.Errorf("%s: nobody has typed %q", heading, s.blocks)
	}
}

func (s *switchover) over() {
	s.backup.script(s.nextBlock())
	withWitness, without := s.nextBlock(), s.nextBlock()
	if s.witness == nil {
		s.backup.script(without)
	} else {
		s.witness.script(withWitness)
		s.backup.script(withWitness)
	}
	s.backup.says("no: track exec /bin/false", "cluster")
	s.clients.awaitAnswersThrough(s.master)
	s.clients.changingHands(func() {
		s.backup.script(s.nextBlock())
		s.backup.says("HOLDER", "cluster")
		s.clients.awaitAnswersThrough(s.backup)
		s.master.script(s.nextBlock())
	})
	s.holder(s.master)
	poll.Until(s.t, patience, s.isAtRest, "not all nodes are eligible")
}

func (s *switchover) back() {
	if s.witness == nil {
		// The other node has voted for the preemption, so for two heartbeat timeouts it may not hold alone.
		s.clients.awaitStreak(s.master, 2*time.Second)
	}
	// A client of the node's own address delays the end of pen, which must not delay keepalived.
	idle, err := s.Dial(s.t.Context(), "tcp", "10.0.0.12:80")
	must(s.t, err)
	defer idle.Close()
	_, err = fmt.Fprint(idle, "GET / HTTP/1.1\r\nHost: web\r\n\r\n")
	must(s.t, err)

	s.master.script(s.nextBlock())
	s.clients.awaitAnswersThrough(s.backup)
	s.clients.changingHands(func() {
		s.master.script(s.nextBlock())
		s.clients.awaitAnswersThrough(s.master)
	})
	idle.Close()
	last := s.nextBlock()
	if s.backup.script(last); s.witness != nil {
		firstLine, _, _ := strings.Cut(last, "\n")
		s.witness.script(firstLine)
	}
	s.onlyMasterHasTheAddress()
}

// script runs lines in one shell. All of them must succeed.
func (m *machine) script(lines string) {
	m.site.t.Helper()
	ctx, cancel := context.WithTimeout(m.site.t.Context(), 2*patience)
	defer cancel()
	_, err := m.Run(ctx, append(m.door(), "set -e\n"+lines)...)
	must(m.site.t, err)
}

// systemctl stands in for systemd, given the ExecStart and ExecStopPost of pen. A unit holds its
// lock while it runs.
const systemctl = `#!/bin/sh -e
verb=$1 block=true
shift
for unit; do
	case $unit in
	--now) continue ;;
	--no-block) block=false; continue ;;
	pen) start='%s' post='%s' ready='penctl pid' ;;
	haproxy) start='haproxy -db -f /etc/haproxy/haproxy.cfg' post= ready='ss -Hltn sport 80 | grep .' ;;
	keepalived) start='keepalived --dont-fork --log-console --no-syslog' post= ready='test -s /run/vrrp.pid' ;;
	*) exit 5 ;;
	esac
	at=/run/$unit.unit
	case $verb in
	enable)
		flock -no $at sh -c "$start & echo \$! >$at.pid; wait; $post" >>$at.log 2>&1 &
		until [ -s $at.pid ] && sh -c "$ready" >/dev/null 2>&1; do sleep 0.05; done ;;
	disable | stop)
		if [ -e $at.pid ]; then kill $(cat $at.pid); rm $at.pid; fi
		if $block; then flock $at true; fi ;;
	reload) kill -HUP $(cat $at.pid) ;;
	*) exit 1 ;;
	esac
done
`

// runsUnits gives an installed machine a systemctl that starts and stops the real programs.
func (m *machine) runsUnits() {
	t, u := m.site.t, m.site.unit
	must(t, os.Symlink(m.at("run"), m.at("system/run/pen")))
	c := u.cage(t)
	c.User = m.user
	start := strings.Join(c.write(t, m.Dir, m.here(u.one(t, "ExecStart"))...), " ")
	post := strings.TrimPrefix(strings.Join(m.here(u.one(t, "ExecStopPost")), " "), "-")
	must(t, rig.WriteProgram(m.at("system/bin/systemctl"), fmt.Appendf(nil, systemctl, start, post)))
	t.Cleanup(func() {
		logs, _ := filepath.Glob(m.at("system/run/*.log"))
		for _, log := range logs {
			if text, _ := os.ReadFile(log); t.Failed() {
				t.Logf("%s:\n%s", log, text)
			}
		}
	})
}

// logsInTo gives an installed machine an ssh that also enters the other machine's network.
func (m *machine) logsInTo(other *machine) {
	anchor, err := other.Start("sleep", "infinity")
	must(m.site.t, err)
	const ssh = "#!/bin/sh\n[ $1 = root@%s ] && exec nsenter --target %d --net %s \"$2\"\n"
	must(m.site.t, rig.WriteProgram(m.at("system/bin/ssh"), fmt.Appendf(nil, ssh, other.Addr, anchor.Pid, strings.Join(other.door(), " "))))
}
