package importer

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// instance is a vrrp_instance.
type instance struct {
	*block
	state    string
	link     string
	priority int
	delay    int // seconds until it takes the addresses back; -1: never

	elsewhere []vip // its addresses on other interfaces than link, except those with no_track
}

// instanceWords say how the untranslated keywords of a vrrp_instance are reported.
var instanceWords = merged(
	unneeded("nodes authenticate with the cluster's name and key", "virtual_router_id", "authentication"),
	unneeded("`timing` sets how fast a failure is detected, usually within half a second", "version", "down_timer_adverts"),
	unneeded("`timing` sets how fast a failure is detected, usually within half a second; "+
		"write `timing wan` for a pair of virtual machines that snapshot backups pause", "advert_int"),
	unneeded(byItself, "garp_master_delay", "garp_master_repeat", "garp_master_refresh", "garp_master_refresh_repeat", "garp_lower_prio_delay", "garp_lower_prio_repeat",
		"garp_interval", "gna_interval", "lower_prio_no_advert", "higher_prio_send_advert", "linkbeat_use_polling",
		"accept", "native_ipv6", "skip_check_adv_addr", "debug", "kernel_rx_buf_size", "check_unicast_src", "unicast_ttl",
		"unicast_fault_no_peer", "mcast_dst_ip", "promote_secondaries", "old_unicast_checksum", "preempt"),
	lost("the address moves to another MAC address with each takeover, which pen announces: neighbours have to accept gratuitous ARP", "use_vmac", "use_vmac_addr", "vmac_xmit_base", "use_ipvlan", "vmac_addr"),
	lost(noEqual, "dont_track_primary", "garp_extra_if"),
	lost("established connections end when the address moves, and clients keep their servers", "lvs_sync_daemon_interface", "lvs_sync_daemon_inteface"),
	protective(acceptsAll, "no_accept"),
	lost(noMail, "smtp_alert"),
	lost("`notify FILE` runs only for the roles holder, standby and fault", "notify_master_rx_lower_pri"),
	dangerous("pen moves addresses, but not routes or rules: set them in the `notify` program", "virtual_routes", "virtual_rules"),
	dangerous(trackProgram, "track_file", "track_bfd"),
)

// trackLists are the words whose entries become `track` lines.
var trackLists = words("track_script track_process track_interface")

func (k *keepalived) instance(b *block) {
	k.markTranslated(b.at)
	i := &instance{block: b, priority: defaultPriority}
	if len(addressesOf(b)) == 0 {
		k.notes.add(danger, b.at, b.subject(2), "it has no virtual address, and without one pen elects no holder")
		if k.others != nil { // it belongs to none of the new instances
			k.markBlockTranslated(b)
			return
		}
	} else {
		k.instances = append(k.instances, i)
	}
	for _, s := range b.inner { // the `interface` line may follow the addresses
		if s.arg(0) == "interface" {
			i.link = s.arg(1)
			k.markTranslated(s.at)
		}
	}
	known := len(k.to.nodes)
	for _, s := range b.inner {
		if _, isHook := hookRoles[s.arg(0)]; !isHook {
			k.instanceWord(i, s)
		}
	}
	k.to.mostNodes = max(k.to.mostNodes, countDistinct(k.to.nodes[known:]))
	for _, s := range b.inner { // hooks come last, since their arguments include the priority
		k.hook(s, "INSTANCE", b.arg(1), i.priority)
	}
	if i.state == "MASTER" && i.delay != 0 {
		k.notes.add(missing, b.at, "nopreempt, preempt_delay", "keepalived ignores them with `state MASTER`, but the new file does as they say: `preempt 1` takes the addresses back at once")
	}
	// keepalived also tracks the interface of its advertisements, and those of its addresses.
	if i.link != "" && b.last("dont_track_primary") == nil {
		k.implyLink(i, b.last("interface").at, i.link)
	}
	for _, v := range i.elsewhere {
		k.implyLink(i, v.at, v.link)
	}
}

func (k *keepalived) instanceWord(i *instance, s *block) {
	number := func(to *int) {
		n, err := strconv.Atoi(s.arg(1))
		if err != nil || n < 0 {
			k.notes.mistake(s.pos(1), "%s %q is not a number", s.arg(0), s.arg(1))
			return
		}
		*to = n
		k.markTranslated(s.at)
	}
	switch s.arg(0) {
	case "interface":
	case "state":
		i.state = strings.ToUpper(s.arg(1))
		k.markTranslated(s.at)
	case "priority":
		number(&i.priority)
	case "nopreempt":
		i.delay = -1
		k.markTranslated(s.at)
	case "preempt_delay":
		if seconds, err := strconv.ParseFloat(s.arg(1), 64); err != nil || seconds < 0 || seconds > 1000 {
			k.notes.mistake(s.pos(1), "preempt_delay %q, expected seconds up to 1000", s.arg(1))
		} else if i.delay >= 0 {
			i.delay = int(seconds + 0.999)
			k.markTranslated(s.at)
		}
	case "virtual_ipaddress", "virtual_ipaddress_excluded":
		k.markTranslated(s.at)
		for _, address := range s.inner {
			k.address(i, address)
			if s.arg(0) == "virtual_ipaddress" &&
				strings.Contains(address.arg(0), ":") != strings.Contains(s.inner[0].arg(0), ":") {
				k.notes.add(missing, address.at, s.arg(0), "keepalived 2 ignores addresses of another family than the first, and pen holds them too")
			}
		}
	case "unicast_src_ip", "mcast_src_ip":
		k.node(s, 1)
		k.to.own = s.arg(1)
	case "unicast_peer":
		k.markTranslated(s.at)
		k.to.others = true
		for _, peer := range s.inner {
			k.node(peer, 0)
		}
	case "track_script", "track_process", "track_interface":
		k.trackList(s, i)
	default:
		k.treat(instanceWords, s)
	}
}

// node adds word i of s to the addresses of the cluster's nodes.
func (k *keepalived) node(s *block, i int) {
	if _, err := netip.ParseAddr(s.arg(i)); err != nil {
		k.notes.mistake(s.pos(i), "%q is not an address", s.text(i))
		return
	}
	k.markTranslated(s.at)
	k.to.nodes = append(k.to.nodes, s.arg(i))
}

func countDistinct(texts []string) int {
	return len(slices.Compact(slices.Sorted(slices.Values(texts))))
}

// address adds a virtual address from the line ADDRESS[/LEN] [dev LINK] [OPTION...].
func (k *keepalived) address(i *instance, s *block) {
	prefix, err := netip.ParsePrefix(s.arg(0))
	if err != nil {
		addr, plain := netip.ParseAddr(s.arg(0))
		if plain != nil {
			k.notes.mistake(s.pos(0), "%q is not an address", s.text(0))
			return
		}
		prefix = netip.PrefixFrom(addr, addr.BitLen())
	}
	v := vip{at: s.at, prefix: prefix, link: i.link}
	for n := 1; n < len(s.words); n++ {
		switch option, value := s.arg(n), s.arg(n+1); {
		case option == "dev":
			v.link = value
			n++
		case option == "label" && prefix.Addr().Is4() && len(value) <= maxLabel:
			v.label = value
			n++
		case option == "brd", option == "broadcast", option == "scope" && value == "global":
			k.notes.add(needless, s.at, option, "pen adds a single address, with a route to its subnet if the machine has none")
			n++
		default:
			k.notes.add(missing, s.at, option, "`vip` takes one address with `dev`, and for IPv4 a `label` of up to 15 bytes: this option is left out")
		}
	}
	k.markTranslated(s.at)
	if v.link != "" && v.link != i.link && !slices.Contains(s.args(1), "no_track") {
		i.elsewhere = append(i.elsewhere, v)
	}
	if slices.Contains(k.to.foreign, prefix.Addr()) {
		k.notes.mistake(s.pos(0), "%v is in another instance as well: remove it from one", prefix.Addr())
	}
	if !k.to.hasAddress(prefix.Addr()) {
		k.to.vips = append(k.to.vips, v)
	}
}

// maxLabel is the kernel's limit for the label of an address, in bytes.
const maxLabel = 15

// cluster sets the cluster's name, priority and preemption from the first instance, and reports the
// instances that differ. Without a virtual address, it reports the hooks and tracked checks as lost.
func (k *keepalived) cluster() {
	if !k.to.clustered() {
		for _, h := range k.to.hooks {
			k.notes.add(missing, h.at, "notify", "without a virtual address there is no cluster, and no role changes")
		}
		for _, t := range k.tracked {
			k.notes.add(missing, t.at, t.kind, "without a virtual address there is nothing to move")
		}
		return
	}
	first := k.instances[0]
	k.to.at, k.to.name = first.at, instanceName(first.arg(1))
	k.to.priority, k.to.isPreferred, k.to.delay = first.priority, first.state == "MASTER", first.delay
	for _, i := range k.instances[1:] {
		if i.state != first.state || i.priority != first.priority || i.delay != first.delay {
			k.notes.add(danger, i.at, i.subject(2), oneNode+": state, priority and preemption are those of "+first.arg(1))
		}
	}
}
