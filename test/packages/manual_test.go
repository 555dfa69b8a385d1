//go:build linux

package packages

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// walk does what a chapter of the manual says, one block after the other, and notes how long each
// takes.
type walk struct {
	t      *testing.T
	blocks []string
	log    strings.Builder
	whole  time.Duration
}

// open takes the blocks of commands of some chapters of docs/getting-started.md.
func open(t *testing.T, chapters ...string) *walk {
	t.Helper()
	page, err := os.ReadFile("../../docs/getting-started.md")
	must(t, err)
	w := &walk{t: t}
	for _, chapter := range chapters {
		_, text, found := strings.Cut(string(page), "\n## "+chapter+"\n")
		if !found {
			t.Fatalf("docs/getting-started.md has no chapter %q", chapter)
		}
		text, _, _ = strings.Cut(text, "\n## ")
		for _, m := range regexp.MustCompile("(?ms)^```sh\n(.*?)\n```$").FindAllStringSubmatch(text, -1) {
			w.blocks = append(w.blocks, m[1])
		}
	}
	return w
}

// next is the next block of the page, which begins with a command that is expected there.
func (w *walk) next(begin string) string {
	w.t.Helper()
	if len(w.blocks) == 0 || !strings.HasPrefix(w.blocks[0], begin) {
		w.t.Fatalf("docs/getting-started.md goes on with %q, not with %q", w.blocks, begin)
	}
	block := w.blocks[0]
	w.blocks = w.blocks[1:]
	return block
}

// note adds a step to what is printed at the end.
func (w *walk) note(what string, took time.Duration) {
	w.whole += took
	fmt.Fprintf(&w.log, "%7.1f s  %s\n", took.Seconds(), strings.ReplaceAll(what, "\n", "\n           "))
}

// step does something and notes how long that takes.
func (w *walk) step(what string, do func()) {
	w.t.Helper()
	begin := time.Now()
	do()
	w.note(what, time.Since(begin))
}

func (w *walk) types(m *machine, block string, want ...string) (out string) {
	w.t.Helper()
	w.step(block, func() { out = m.types(block, want...) })
	return out
}

// The first chapters of docs/getting-started.md: three machines serve, one is killed, all are
// upgraded. Nothing is typed that the page or pen does not tell. `go test -v -run TestManual` prints
// the time of each step.
func TestManual(t *testing.T) {
	w := open(t, "Build the packages", "Start three machines", "See the address move")
	dir := packages(t)
	for _, program := range []string{"ip", "apt", "curl"} {
		need(t, program)
	}
	hub, nodes := site(t, dir)

	w.note(w.next("make packages"), made.took)
	hub.types("mkdir /root/bin && ln -s /mnt/packages/old /root/bin/packages")
	install := w.next("for node in 10.0.0.11 10.0.0.12 10.0.0.13")
	w.types(hub, "cd /root\n"+install)
	// Four machines share one here, which stops them for longer than their own would.
	out := w.types(nodes[0], strings.Replace(w.next("pen --init "), "pen --init", "pen --init --timing wan", 1), "!warning")
	lines := regexp.MustCompile(`(?m)^  (.*)$`).FindAllStringSubmatch(out, -1)
	if len(lines) != 5 {
		t.Fatalf("pen --init prints other lines than the page says:\n%s", out)
	}
	for _, line := range lines[:4] {
		w.types(nodes[0], line[1])
	}
	table, fetch, _ := strings.Cut(w.next("penctl"), "\n")
	ready := func(version string) func() {
		return func() {
			t.Helper()
			poll.Until(t, 3*time.Minute, func() bool {
				out, _ = nodes[0].try(table) // which may restart
				return strings.Contains(out, "HOLDER") && len(regexp.MustCompile(` yes +`+regexp.QuoteMeta(version)+` `).FindAllString(out, -1)) == len(nodes)
			}, func() string { return fmt.Sprintf("not all nodes are ready with %s:\n%s", version, out) })
		}
	}
	w.step("until all are ready: "+table, ready("v1.0.0"))
	w.types(hub, fetch, "ok\n")

	holder := regexp.MustCompile(`(?m)^node([123]).*HOLDER`).FindStringSubmatch(out)
	if holder == nil {
		t.Fatalf("nobody has the address:\n%s", out)
	}
	w.types(nodes[holder[1][0]-'1'], w.next("systemctl kill"))
	w.step("until another machine serves: "+fetch, func() {
		poll.Until(t, time.Minute, func() bool { _, err := hub.try(fetch); return err == nil }, func() string {
			return fmt.Sprintf("nobody serves after %s was killed: %s", holder[0], nodes[0].types(table))
		})
	})
	w.step("until all are ready: "+table, ready("v1.0.0"))

	clients := hub.starts("/mnt/self clients 10.0.0.10:80")
	hub.types("until [ -s /run/clients ]; do sleep 0.01; done")
	hub.types("ln -sfn /mnt/packages/new /root/bin/packages")
	w.types(hub, "cd /root\n"+install, "!old program runs on")
	w.step("until the holder waits for its last client: "+table, func() {
		poll.Until(t, 3*time.Minute, func() bool {
			out, _ = nodes[0].try(table)
			return strings.Contains(out, "draining, 1 connection left") && strings.Contains(out, "it restarts for an upgrade")
		}, func() string { return fmt.Sprintf("no node drains:\n%s", out) })
	})
	hub.types("kill -HUP $(cat /run/clients)")
	w.step("until all are upgraded: "+table, ready("v1.0.0-7-g0a1b2c3"))
	hub.types("kill $(cat /run/clients)")
	clients.Wait(rig.Patience)
	if got, want := clients.Stdout(), "served true, refused 0, cut 0\n"; got != want {
		t.Errorf("clients during the upgrade: got %q, want %q", got, want)
	}
	if len(w.blocks) > 0 {
		t.Errorf("nobody has typed %q", w.blocks)
	}
	t.Logf("\n%s%7.1f s  in all\nclients during the upgrade: %s", &w.log, w.whole.Seconds(), clients.Stdout())
}

// site is the machines of the page, and the hub between them, which has the web servers, the
// clients and the packages.
func site(t *testing.T, dir string) (hub *machine, nodes []*machine) {
	t.Helper()
	hub = boot(t, dir)
	hub.types("ip link add br0 type bridge && ip link set br0 up && ip addr add 10.0.0.1/24 dev br0 && ip addr add 10.0.1.1/24 dev br0 && ip addr add 10.0.1.2/24 dev br0")
	hub.starts("/mnt/self serve 10.0.1.1:80")
	hub.starts("/mnt/self serve 10.0.1.2:80")
	for i := range 3 {
		m, port := boot(t, dir), fmt.Sprintf("node%d", i+1)
		// udev would give all the same address: it makes one of the machine's id and the
		// interface's name.
		mac := fmt.Sprintf("02:00:00:00:00:%02x", 11+i)
		run(t, "ip", "link", "add", port, "netns", hub.first(), "type", "veth", "peer", "name", "eth0", "address", mac, "netns", m.first())
		hub.types("ip link set " + port + " master br0 up")
		m.types(fmt.Sprintf("hostname %s && ip link set eth0 up && ip addr add 10.0.0.%d/24 dev eth0 && ip route add default via 10.0.0.1", port, 11+i))
		m.starts("/mnt/self sshd")
		nodes = append(nodes, m)
	}
	for _, m := range []*machine{hub, nodes[0]} {
		m.types(`printf '#!/bin/sh\nexec /mnt/self ssh "$@"\n' >/usr/local/bin/ssh && chmod +x /usr/local/bin/ssh`)
	}
	return hub, nodes
}
