package importer

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
)

// instance is a vrrp_instance.
type instance struct {
	*block
	state    string
	link     string
	priority int
	delay    int // until it takes the addresses back; -1: never
}

// instanceWords are what needs no code.
var instanceWords = merged(
	unneeded("the name of the cluster and its key tell nodes from strangers", "virtual_router_id", "authentication"),
	unneeded("`timing` says how fast a failure is noticed; mostly within half a second", "advert_int", "version", "down_timer_adverts"),
	unneeded(byItself, "garp_master_delay", "garp_master_repeat", "garp_master_refresh", "garp_master_refresh_repeat", "garp_lower_prio_delay", "garp_lower_prio_repeat",
		"garp_interval", "gna_interval", "garp_extra_if", "lower_prio_no_advert", "higher_prio_send_advert", "dont_track_primary", "linkbeat_use_polling",
		"accept", "no_accept", "native_ipv6", "strict_mode", "skip_check_adv_addr", "debug", "thread_timer_expired", "kernel_rx_buf_size", "check_unicast_src", "unicast_ttl",
		"unicast_fault_no_peers", "mcast_dst_ip", "track_src_ip", "notify_priority_changes", "notify_deleted", "promote_secondaries", "old_unicast_checksum", "preempt"),
	lost("the address moves to another MAC address with each takeover, which pen announces: neighbours have to accept gratuitous ARP", "use_vmac", "use_vmac_addr", "vmac_xmit_base", "use_ipvlan", "vmac_addr"),
	unneeded("established connections end when the address moves, and clients keep their servers", "lvs_sync_daemon_interface", "lvs_sync_daemon_inteface"),
	lost(noMail, "smtp_alert"),
	lost("`notify FILE` is told of the roles holder, standby and fault alone: for the end of pen use ExecStopPost= in its unit", "notify_stop", "notify_master_rx_lower_pri"),
	lost("pen moves addresses, and no routes or rules: let the program of `notify` set them", "virtual_routes", "virtual_rules"),
	lost("a process of somebody else does not move the address: let a program run `penctl cluster drain`", "track_process", "track_file", "track_bfd"),
)

func (k *keepalived) instance(b *block) {
	k.markTranslated(b.at)
	i := &instance{block: b, priority: 100}
	k.instances = append(k.instances, i)
	if k.to.at == (config.Pos{}) {
		k.to.at = b.at
	}
	for _, s := range b.inner { // where the addresses are may stand behind them
		if s.arg(0) == "interface" {
			i.link = s.arg(1)
			k.markTranslated(s.at)
		}
	}
	for _, s := range b.inner {
		if _, isHook := hookRoles[s.arg(0)]; !isHook {
			k.instanceWord(i, s)
		}
	}
	for _, s := range b.inner { // they are told the priority
		k.hook(s, "INSTANCE", b.arg(1), i.priority)
	}
}

func (k *keepalived) instanceWord(i *instance, s *block) {
	number := func(to *int) {
		n, err := strconv.Atoi(s.arg(1))
		if err != nil || n < 0 {
			k.notes.mistake(s.pos(1), "%s %q is no number", s.arg(0), s.arg(1))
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
	case "track_interface":
		k.trackInterfaces(s)
	case "track_script":
		k.markBlockTranslated(s) // what it runs is told where it is defined
	default:
		t, ok := instanceWords[s.arg(0)]
		if !ok {
			t = treatment{severity: missing, text: unknownKeepalived}
		}
		k.say(t.severity, s, s.subject(1), t.text)
	}
}

// node notes the address of one.
func (k *keepalived) node(s *block, i int) {
	if _, err := netip.ParseAddr(s.arg(i)); err != nil {
		k.notes.mistake(s.pos(i), "%q is no address", s.text(i))
		return
	}
	k.markTranslated(s.at)
	k.to.nodes = append(k.to.nodes, s.arg(i))
}

// address takes a virtual address over: ADDRESS[/LEN] [dev LINK] and more.
func (k *keepalived) address(i *instance, s *block) {
	prefix, err := netip.ParsePrefix(s.arg(0))
	if err != nil {
		addr, plain := netip.ParseAddr(s.arg(0))
		if plain != nil {
			k.notes.mistake(s.pos(0), "%q is no address", s.text(0))
			return
		}
		prefix = netip.PrefixFrom(addr, addr.BitLen())
	}
	v := vip{at: s.at, prefix: prefix, link: i.link}
	for n := 1; n+1 < len(s.words); n++ {
		switch s.arg(n) {
		case "dev":
			v.link = s.arg(n + 1)
		case "label":
			k.notes.add(needless, s.at, "label", "the address gets no label: `ip address` shows it, ifconfig does not")
		}
	}
	k.markTranslated(s.at)
	if !slices.ContainsFunc(k.to.vips, func(o vip) bool { return o.prefix.Addr() == prefix.Addr() }) {
		k.to.vips = append(k.to.vips, v)
	}
}

// trackInterfaces notes interfaces; they are judged when all addresses are known.
func (k *keepalived) trackInterfaces(b *block) {
	k.markTranslated(b.at)
	k.tracked = append(k.tracked, b.inner...)
}

// trackedInterface says whether pen watches an interface: it does if a virtual address is there.
func (k *keepalived) trackedInterface(b *block) {
	link := b.arg(0)
	if slices.ContainsFunc(k.to.vips, func(v vip) bool { return v.link == link }) {
		k.notes.add(needless, b.at, "track_interface "+link, byItself)
		return
	}
	k.notes.add(missing, b.at, "track_interface "+link, "pen watches only interfaces that have a `vip`, and whether it reaches servers and clients: "+
		"for this one let a program run `penctl cluster drain`")
}

// ownCheck matches a script that looks whether the balancer works that pen replaces: a word of it,
// without its directories, names haproxy or pen.
var ownCheck = regexp.MustCompile(`(haproxy|(^|[^a-z])pen(ctl)?([^a-z/\s]|\b))[^/\s]*(\s|$)`)

// script says what becomes of a check whose failure moves the address.
func (k *keepalived) script(b *block) {
	text := ""
	for _, s := range b.inner {
		if s.arg(0) == "script" {
			text = strings.ToLower(s.text(1))
		}
	}
	if ownCheck.MatchString(text) || len(b.inner) == 0 {
		k.say(needless, b, "vrrp_script", "pen gives the address away when it fails, or reaches no server or no client")
		return
	}
	k.say(missing, b, "vrrp_script "+b.arg(1), "nothing in the new file runs this script, so its failure does not move the address: "+
		"let a timer run it, followed by `penctl cluster drain` if it fails")
}

// cluster takes over what the instances say together.
func (k *keepalived) cluster() {
	for _, b := range k.tracked {
		k.trackedInterface(b)
	}
	if !k.to.clustered() {
		for _, h := range k.to.hooks {
			k.notes.add(missing, h.at, "notify", "without a virtual address there is no cluster, and no role changes")
		}
	}
	if len(k.instances) == 0 {
		return
	}
	first := k.instances[0]
	k.to.name = config.PlainServiceName(first.arg(1))
	k.to.priority, k.to.isPreferred, k.to.delay = first.priority, first.state == "MASTER", first.delay
	for _, i := range k.instances[1:] {
		if i.state != first.state || (i.priority > 100) != (first.priority > 100) {
			k.notes.add(missing, i.at, "vrrp_instance", oneNode+": the other nodes stand by, and do not share the work")
		}
	}
}
