package importer

import (
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
)

// keepalivedFile is a configuration of keepalived, and which of its lines have been translated.
type keepalivedFile struct {
	keepalivedParser
	root    *block
	carried map[config.Pos]bool
}

func newKeepalivedFile(notes *Notes) *keepalivedFile {
	root := &block{}
	return &keepalivedFile{
		keepalivedParser{notes: notes, values: map[string]string{}, open: []*block{root}},
		root,
		map[config.Pos]bool{},
	}
}

// find returns the section of that kind and name, or nil.
func (f *keepalivedFile) find(kind, name string) *block {
	for _, b := range f.root.inner {
		if b.arg(0) == kind && b.arg(1) == name {
			return b
		}
	}
	return nil
}

// noteUnused reports the lines that no translation has used.
func (f *keepalivedFile) noteUnused() {
	for _, at := range f.lines {
		if !f.carried[at] && !f.notes.hasNote(at) {
			f.notes.add(needless, at, "", "no effect on the new file")
		}
	}
}

// keepalived translates a keepalivedFile into one setup.
type keepalived struct {
	*keepalivedFile
	to         *setup
	others     []*block  // instances and groups that belong to other setups
	haproxy    []*source // haproxy's files, if pen replaces haproxy as well
	scriptUser string    // who runs programs unless the file says otherwise; empty: root

	instances []*instance
	tracked   []tracked
	paces     []pace

	trackUsers, notifyUsers []runAs
}

// translate fills the setup from keepalived's file, except for the tracked checks, which depend on
// haproxy's services.
func (k *keepalived) translate() {
	k.replaceOwnLinks()
	for _, b := range k.others {
		k.to.foreign = append(k.to.foreign, addressesOf(b)...)
	}
	for _, b := range k.root.inner {
		if !slices.Contains(k.others, b) {
			k.section(b)
		}
	}
	k.cluster()
}

func (k *keepalived) markTranslated(at config.Pos) { k.carried[lineOf(at)] = true }

// markBlockTranslated marks a block and all its contents as translated.
func (k *keepalived) markBlockTranslated(b *block) {
	k.markTranslated(b.at)
	for _, inner := range b.inner {
		k.markBlockTranslated(inner)
	}
}

// say adds one note for a block and all its contents.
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
	case "vrrp_script", "vrrp_track_process": // translated where they are tracked
	case "vrrp_sync_group":
		k.notes.add(needless, b.at, b.arg(0), oneNode)
		for _, s := range b.inner {
			switch {
			case k.hook(s, "GROUP", b.arg(1), 0):
			case trackLists[s.arg(0)]:
				k.trackList(s, nil)
			case s.arg(0) == "group",
				k.find("vrrp_instance", s.arg(0)) != nil,
				s.arg(0) == "global_tracking",
				s.arg(0) == "sync_group_tracking_weight":
				k.say(needless, s, s.subject(1), oneNode)
			default:
				k.treat(instanceWords, s)
			}
		}
	case "global_defs":
		k.globalDefs(b)
	case "virtual_server_group":
		k.markTranslated(b.at)
	default:
		k.treat(keepalivedSections, b)
	}
}

// treat reports an untranslated block as the table says, or as unknown.
func (k *keepalived) treat(table map[string]treatment, b *block) {
	t, ok := table[b.arg(0)]
	if !ok {
		t = treatment{severity: missing, text: unknownKeepalived}
	}
	k.say(t.severity, b, b.subject(1), t.text)
}

// aboutKeepalived matches the global settings of keepalived's own process, mail, and announcements.
var aboutKeepalived = regexp.MustCompile(`^(smtp_|notification_|vrrp_(garp|gna|mcast|skip_check|version))|_(id|priority|no_swap|script_security)$`)

func (k *keepalived) globalDefs(b *block) {
	k.notes.add(needless, b.at, b.arg(0), notNeeded)
	for _, s := range b.inner {
		switch name := s.arg(0); {
		case name == "script_user":
			k.markTranslated(s.at)
		case name == "vrrp_strict":
			k.say(blocking, s, name, acceptsAll)
		case name == "notification_email":
			k.say(missing, s, name, noMail)
		case strings.Contains(name, "notify_fifo"), strings.HasSuffix(name, "_script"), name == "enable_traps", strings.HasPrefix(name, "enable_snmp"):
			k.say(missing, s, s.subject(1), "`metrics` and `notify` report changes")
		case aboutKeepalived.MatchString(name):
			k.say(needless, s, "", notNeeded)
		default:
			k.treat(nil, s)
		}
	}
}

const (
	unknownKeepalived = "unknown to the import: check in keepalived's manual whether you need it"
	oneNode           = "all addresses are on one node, and move together"
	trackProgram      = "pen cannot track this directly: check it with a program in `track exec`"
	acceptsAll        = "keepalived may drop packets to the virtual addresses then, and pen lets them reach every program of the holder: use a firewall"
	bySystem          = "this belongs in the system's network configuration"
)

var keepalivedSections = merged(
	unneeded(notNeeded, "namespace_with_ipsets", "instance", "use_pid_dir", "linkbeat_use_polling", "linkbeat_interfaces", "process_names", "garp_group", "vrrp_version", "child_wait_time", "config_save_dir"),
	lost(trackProgram, "vrrp_track_file", "track_file", "bfd_instance"),
	dangerous("pen stays in the namespace in which it starts: set NetworkNamespacePath= in its unit", "net_namespace", "net_namespace_ipvs"),
	dangerous(bySystem, "static_ipaddress", "static_routes", "static_rules"),
)
