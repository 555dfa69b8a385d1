//go:build linux

package process

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestMaintenanceAndBansOutlastReloadAndRestart(t *testing.T) {
	t.Parallel()
	d := place(t)
	office, visitor := d.block.Host(77), d.block.Host(78)
	args := []string{"-X", "-F", rig.WriteFile(t, d.dir, "conf", "data_dir "+filepath.Join(d.dir, "data")+"\nacl office permit "+office+
		"\nhttp\nrespond 200\nroute */shop shop\nservice shop\nrespond 202\n"), "{listen}"}
	d.start(args...)
	visit := func(client, path, want string) {
		t.Helper()
		if got := d.curl(t, client, "http://"+d.block.Listen()+path, "--output", "/dev/null", "--write-out", "%{http_code}"); got != want {
			t.Errorf("%s gets %s for %s, want %s", client, got, path, want)
		}
	}
	d.wantReply("service shop maintenance", "")
	visit(office, "/shop", "503")
	visit(visitor, "/", "200")
	d.wantReply("service shop no maintenance", "")
	d.wantReply("maintenance except office", "")
	d.wantReply("ban 192.0.2.0/24", "")
	d.wantReply("ban ::ffff:192.0.2.7 60", "")
	d.ask("reload")
	d.ask("exit")
	d.ends(0)
	d.start(args...)
	visit(office, "/shop", "202")
	visit(visitor, "/shop", "503")
	for command, want := range map[string]string{
		"bans":                  "192.0.2.0/24 left forever\n192.0.2.7 left 3",
		"client 192.0.2.7":      "refusal banned ban 192.0.2.0/24 ban_left forever",
		"client " + visitor:     "next none why none refusal maintenance",
		"config":                "maintenance except office\n",
		"maintenance except 3":  "needs an access list with entries",
		"no acl office":         "needs an access list with entries",
		"service shop counters": "maintenance_responses 1\n",
		"service shop ban ::2":  "applies to all services",
		"ban":                   "error: ",
		"ban a.test":            "an address or a network",
		"ban 010.0.0.1":         "an address or a network",
		"ban 192.0.2":           "an address or a network",
		"ban ::/0":              "fewer clients than all",
		"ban 10.1.2.3/8":        "the network 10.0.0.0/8",
		"unban 192.0.2.8":       "overlaps the ban of 192.0.2.0/24",
		"unban 10.0.0.1":        "is not banned",
	} {
		contains(t, command, d.ask(command), want)
	}
	out, _ := d.penctl("unban 192.0.2.7")
	contains(t, "unban", out, "warning: 192.0.2.7 is still banned as part of 192.0.2.0/24\n")
}

func TestEditsOfAnAccessList(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.start("{listen}", d.backendAddr(0))
	for _, step := range [][2]string{
		{"acl bad deny 10.0.0.0/8", ""},
		{"acl bad permit 10.0.0.9", "warning: access list bad now denies everybody\n"},
		{"client_acl bad", "bad\nwarning: access list bad now denies everybody\n"},
		{"acl bad remove deny 10.0.0.9", "error: access list bad has no entry \"deny 10.0.0.9\"; see penctl acl bad\n"},
		{"acl bad remove 10.0.0.9", "error: after this command, access list bad would admit every client that no entry matches: " +
			"first end it with `acl bad deny all` or `acl bad permit all`, and then remove the entry\n"},
		{"acl bad permit all", ""},
		{"acl bad remove 10.0.0.9", ""},
		{"acl bad remove all", ""},
		{"acl bad remove deny 10.0.0.0 255.0.0.0", ""},
		{"acl bad", "acl bad deny 255.255.255.255 255.255.255.255\n"},
		{"client_acl 3", "3\n"},
		{"acl 3 permit 10.0.0.1", ""},
		{"acl 3 deny ::2", "warning: access list 3 now permits every client that no entry matches, because its last entry denies; " +
			"to undo that, run penctl acl 3 remove deny ::2\n"},
		{"acl 3 remove ::2", "warning: access list 3 now denies every client that no entry matches, because its last entry permits\n"},
		{"acl 1 permit 2001:db8::/32", ""},
		{"acl 1 remove 2001:db8::/32", "warning: access list 1 now denies everybody\n"},
		{"acl 2 deny 0.0.0.0/0", "warning: access list 2 now denies every IPv4 client\n"},
		{"acl 2 deny ::/0", "warning: access list 2 now denies everybody\n"},
		{"client_acl 2", "2\nwarning: access list 2 now denies everybody\n"},
		{"client_acl", "2\n"},
	} {
		if got, _ := d.penctl(step[0]); got != step[1] {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
	out, _ := d.penctl("include " + rig.WriteFile(t, d.dir, "more", "client_acl 1\n"))
	contains(t, "include", out, "access list 1 now denies everybody")
}

func TestHealthyServersThatTakeNobodyDoNotCountAsServing(t *testing.T) {
	t.Parallel()
	for _, lines := range []string{
		"weighted_roundrobin\nserver 0 weight 9 state maint\nserver 1 weight 0\n",
		"acl 1 permit 192.0.2.1\nserver 0 acl 1\nserver 1 acl 1\n",
	} {
		d := place(t)
		d.start("--http", "{listen}", d.backendAddr(0), d.backendAddr(1))
		for line := range strings.Lines(lines) {
			d.ask(strings.TrimSpace(line))
		}
		poll.Expect(t, rig.Patience, func() bool {
			d.curl(t, d.block.Host(77), "http://"+d.block.Listen()+"/[1-20]")
			return strings.Contains(d.ask("facts"), "of the latest clients were refused")
		}, func() string { return fmt.Sprintf("no refusals are reported after\n%s", lines) })
	}
}
