package importer

import (
	"strings"

	"pen/internal/config"
)

// keepalived reads a configuration of keepalived.
type keepalived struct {
	notes   *Notes
	to      *setup
	carried map[config.Pos]bool

	instances []*instance
	tracked   []*block          // interfaces
	groups    map[string]*block // of virtual servers
}

func readKeepalived(s *source, to *setup, notes *Notes) {
	root := &block{}
	p := keepalivedParser{notes: notes, values: map[string]string{}, open: []*block{root}}
	p.parse(s)
	k := keepalived{notes: notes, to: to, carried: map[config.Pos]bool{}, groups: map[string]*block{}}
	for _, b := range root.inner {
		if b.arg(0) == "virtual_server_group" {
			k.groups[b.arg(1)] = b
		}
	}
	for _, b := range root.inner {
		k.section(b)
	}
	k.cluster()
	for _, at := range p.lines {
		if !k.carried[at] && !notes.hasNote(at) {
			notes.add(needless, at, "", "no effect on the new file")
		}
	}
}

func (k *keepalived) markTranslated(at config.Pos) { k.carried[lineOf(at)] = true }

// markBlockTranslated notes that the new file has a block with all that is in it.
func (k *keepalived) markBlockTranslated(b *block) {
	k.markTranslated(b.at)
	for _, inner := range b.inner {
		k.markBlockTranslated(inner)
	}
}

// say says the same about a block and all that is in it.
func (k *keepalived) say(s severity, b *block, subject, text string) {
	k.notes.add(s, b.at, subject, text)
	for _, inner := range b.inner {
		k.say(s, inner, "", text)
	}
}

func (k *keepalived) section(b *block) {
	switch b.arg(0) {
	case "vrrp_instance":
		k.instance(b)
	case "virtual_server":
		k.virtualServer(b)
	case "vrrp_script":
		k.script(b)
	case "vrrp_sync_group":
		k.notes.add(needless, b.at, b.arg(0), oneNode)
		for _, s := range b.inner {
			if k.hook(s, "GROUP", b.arg(1), 0) {
				continue
			}
			if s.arg(0) == "track_interface" {
				k.trackInterfaces(s)
				continue
			}
			t, ok := instanceWords[s.arg(0)]
			if !ok { // the instances
				t = treatment{severity: needless, text: oneNode}
			}
			k.say(t.severity, s, s.subject(1), t.text)
		}
	case "global_defs":
		k.globalDefs(b)
	case "virtual_server_group":
		k.markTranslated(b.at)
	default:
		t, ok := keepalivedSections[b.arg(0)]
		if !ok {
			t = treatment{severity: missing, text: unknownKeepalived}
		}
		k.say(t.severity, b, b.subject(1), t.text)
	}
}

// globalDefs are no loss, but for those by which somebody is told of a failure.
func (k *keepalived) globalDefs(b *block) {
	k.notes.add(needless, b.at, b.arg(0), notNeeded)
	for _, s := range b.inner {
		switch name := s.arg(0); {
		case name == "notification_email":
			k.say(missing, s, name, noMail)
		case strings.Contains(name, "notify_fifo"), strings.HasSuffix(name, "_script"), name == "enable_traps", strings.HasPrefix(name, "enable_snmp"):
			k.say(missing, s, s.subject(1), "`metrics` and `notify` tell of changes")
		default:
			k.say(needless, s, "", notNeeded)
		}
	}
}

const (
	unknownKeepalived = "not known here: look up in the manual of keepalived what it does, and whether it is needed"
	oneNode           = "all addresses are on one node, and move together"
	bySystem          = "the system's network settings do that"
)

var keepalivedSections = merged(
	unneeded(notNeeded, "net_namespace", "net_namespace_ipvs", "namespace_with_ipsets", "instance", "use_pid_dir", "linkbeat_use_polling", "linkbeat_interfaces", "process_names",
		"SSL", "garp_group", "vrrp_version", "child_wait_time", "config_save_dir", "local_address_group"),
	lost("a process of somebody else does not move the address: let a program run `penctl cluster drain`", "vrrp_track_process", "vrrp_track_file", "track_file", "bfd_instance"),
	lost(bySystem, "static_ipaddress", "static_routes", "static_rules"),
)
