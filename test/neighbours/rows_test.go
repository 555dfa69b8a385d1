//go:build linux

package neighbours

// A row is one program. Its scripts run on the machine 10.0.0.11, whose clients are behind
// 10.0.0.100. All that they print is compared with the control.
type row struct {
	name     string
	slow     bool // runs only with -unpacked
	programs []string
	linkType string // that the kernel must have

	setup string   // before pen starts
	steps []string // in each role; the first starts the program
	look  string   // after each step
	stop  string   // before the program is started again

	closePort string // of a firewall: closes port 80
	remedy    string // the command that doctor must advise then
}

const (
	firstAddress = `hostname -I | grep -o '10\.0\.0\.[0-9]*' | head -n 1; ip -o route get 10.0.0.100; ip -o route get fd00:0:0:a::100`

	startFirewalld = `daemon firewalld --nofork --nopid; await nft list chain inet firewalld filter_IN_public; await firewall-cmd --state`
	startNetworkd  = `daemon /lib/systemd/systemd-networkd; await networkctl status eth0; ` + awaitNetworkd
	awaitNetworkd  = `await sh -c 'networkctl list eth0 | grep -w configured'`
	startManager   = `daemon NetworkManager --debug; await nm-online --wait-for-startup`
	startDnsmasq   = `daemon dnsmasq -k -C /dev/null -u root --log-facility=- --no-resolv --interface=eth0 --bind-dynamic --address=/a.test/192.0.2.1
		await dig +time=1 @10.0.0.11 a.test`

	// The peer has no endpoint, so the tunnel sends nothing. The kernel or wireguard-go provides it.
	setupTunnel = `umask 077; printf '%s\n' '[Interface]' 'Address = 10.9.0.2/32' "PrivateKey = $(wg genkey)" \
		'[Peer]' "PublicKey = $(wg genkey | wg pubkey)" 'AllowedIPs = 0.0.0.0/0' >/etc/wireguard/wg0.conf`
	startTunnel = `wg-quick up wg0 >>daemon.log 2>&1`
	stopTunnel  = `wg-quick down wg0 >>daemon.log 2>&1; await test ! -e /run/wireguard/wg0.sock`
	lookTunnel  = firstAddress + `; ip -o route get 192.0.2.1`
)

var tunnelSteps = []string{startTunnel, `wg-quick strip wg0 >stripped; wg addconf wg0 stripped`, stopTunnel + "\n" + startTunnel}

var rows = []row{
	{
		name: "firewalld", slow: true,
		setup: `bus; firewall-offline-cmd --add-port=80/tcp --add-port=7950/tcp --add-port=7950/udp`,
		steps: []string{startFirewalld, `firewall-cmd --runtime-to-permanent; firewall-cmd --reload`, "quit; " + startFirewalld},
		look:  `nft list chain inet firewalld filter_IN_public_allow`,
		stop:  "quit",

		closePort: `firewall-cmd --remove-port=80/tcp`,
		remedy:    `firewall-cmd --zone=public --add-port=80/tcp`,
	},
	{
		name: "ufw", slow: true,
		setup: `cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules /etc/ufw
			ufw logging off; ufw limit 22/tcp; ufw allow 443,8443/tcp; ufw allow from 10.0.0.0/24 to any port 7950; ufw allow 80/tcp`,
		steps: []string{`ufw --force enable`, `ufw reload`, `iptables-save >saved; iptables-restore <saved`},
		look:  `ufw status`,
		stop:  `ufw disable`,

		closePort: `ufw delete allow 80/tcp`,
		remedy:    `ufw allow 80/tcp`,
	},
	{
		// Each role starts with the file that was saved in the one before.
		name: "nftables",
		setup: `echo 'flush ruleset; table inet filter { chain input { type filter hook input priority 0; policy drop;
			ct state established,related accept; iif lo accept; meta l4proto ipv6-icmp accept; th dport { 80, 7950 } accept; }; }' >saved`,
		steps: []string{`nft -f saved`, `{ echo flush ruleset; nft list ruleset; } >saved; nft -f saved`},
		look:  `nft list table inet filter`,
	},
	{
		name: "iptables", programs: []string{"iptables"},
		setup: `printf '%s\n' '*filter' ':INPUT DROP' '-A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT' \
			'-A INPUT -p tcp -m multiport --dports 22,7950 -j ACCEPT' '-A INPUT -p udp --dport 7950 -j ACCEPT' \
			'-A INPUT -p tcp --dport 80 -j ACCEPT' COMMIT >saved`,
		steps: []string{`iptables-restore <saved; iptables-save >saved`},
		look:  `iptables -S`,

		closePort: `iptables -D INPUT -p tcp --dport 80 -j ACCEPT`,
		remedy:    `iptables -I INPUT -p tcp --dport 80 -j ACCEPT`,
	},
	{
		name: "systemd-networkd", slow: true,
		setup: `bus; mkdir -p /run/systemd; rm -f /etc/systemd/network/*
			printf '%s\n' '[Match]' Name=eth0 '[Network]' Address=10.0.0.11/24 Address=fd00:0:0:a::11/64 \
			Gateway=10.0.0.100 Gateway=fe80::1 IPv6AcceptRA=no >/etc/systemd/network/10-lan.network
			ip addr flush dev eth0 scope global; ` + startNetworkd + "; quit",
		steps: []string{
			startNetworkd, `touch /etc/systemd/network/*; networkctl reload; ` + awaitNetworkd,
			`networkctl reconfigure eth0; ` + awaitNetworkd, "quit; " + startNetworkd,
		},
		look: `networkctl list eth0; ` + firstAddress,
		stop: "quit",
	},
	{
		name: "NetworkManager", slow: true,
		setup: `bus; umask 077; rm -f /etc/NetworkManager/system-connections/* /etc/NetworkManager/conf.d/*
			printf '%s\n' '[main]' plugins=keyfile dns=none hostname-mode=none auth-polkit=false 'no-auto-default=*' \
				'[connectivity]' enabled=false '[keyfile]' 'unmanaged-devices=*,except:interface-name:eth0' >/etc/NetworkManager/NetworkManager.conf
			` + startManager + `
			nmcli connection add type ethernet con-name lan ifname eth0 ip4 10.0.0.11/24 gw4 10.0.0.100 \
				ip6 fd00:0:0:a::11/64 gw6 fe80::1 ipv6.addr-gen-mode eui64 ipv6.may-fail no >/dev/null
			nmcli connection up lan >/dev/null; quit`,
		steps: []string{startManager, `nmcli general reload; nmcli connection reload; nmcli device reapply eth0`, "quit; " + startManager},
		look:  `nmcli -g GENERAL.STATE,GENERAL.CONNECTION device show eth0; nmcli -g ipv4.addresses,ipv6.addresses connection show lan; ` + firstAddress,
		stop:  "quit",
	},
	{name: "wg-quick", slow: true, setup: setupTunnel, steps: tunnelSteps, look: lookTunnel, stop: stopTunnel},
	{
		// A node that forwards packets changes its routing while it drains.
		name: "wg-quick on a router", slow: true,
		setup: setupTunnel + `; echo 1 >/proc/sys/net/ipv4/ip_forward`, steps: tunnelSteps, look: lookTunnel, stop: stopTunnel,
	},
	{
		name: "Ansible", slow: true, programs: []string{"ansible", "jq"},
		steps: []string{`ANSIBLE_REMOTE_TMP=/run/ansible ansible localhost -m setup -a 'gather_subset=!all,!min,network' --tree facts >>daemon.log 2>&1`},
		look:  `jq -e '.ansible_facts | .ansible_default_ipv4, .ansible_default_ipv6, .ansible_eth0.ipv4' facts/localhost; ifconfig eth0 | grep -w inet`,
	},
	{
		name: "dnsmasq", slow: true, programs: []string{"dnsmasq", "dig"},
		steps: []string{startDnsmasq, `kill -HUP $(cat daemon.pid)`, "quit; " + startDnsmasq},
		look: `dig +short @10.0.0.11 a.test
			[ $ROLE != holder ] || for at in 10.0.0.10 fd00:0:0:a::10; do dig +short @$at a.test; done`,
		stop: "quit",
	},
	{
		name: "bridge", linkType: "bridge",
		setup: `ip link add lan type bridge mcast_snooping 0; ip link set eth0 master lan; move`,
		steps: []string{`ip link add guest up master lan type veth peer name far; ip link set far up`},
		look:  firstAddress,
		stop:  `ip link del guest`,
	},
	{
		name: "bond", slow: true, linkType: "bond",
		setup: `ip link add lan type bond mode active-backup; ip link set eth0 down; ip link set eth0 master lan; move`,
		steps: []string{`ip link add spare type veth peer name far; ip link set spare master lan`},
		look:  firstAddress,
		stop:  `ip link del spare`,
	},
	{
		name: "VLAN", slow: true, linkType: "vlan id 7",
		setup: `edge; ip link add trunk up type veth peer name far; ip link set far up
			ip link add far.7 link far up master edge type vlan id 7; ip link add lan link trunk type vlan id 7; move`,
		steps: []string{`ip link add other link trunk up type vlan id 8`},
		look:  firstAddress,
		stop:  `ip link del other`,
	},
	{
		// The addresses are on the untagged VLAN. Another machine announces one of them in VLAN 8, for
		// which this machine has an interface, and in VLAN 9, for which it has none.
		name: "trunk", slow: true, linkType: "vlan id 7",
		setup: `edge; ip link add lan type veth peer name far; ip link set far up master edge; move
			ip link add lan.8 link lan up type vlan id 8
			ip netns add stranger
			for id in 8 9; do
				ip link add far.$id link far netns stranger type vlan id $id
				ip -n stranger addr add 10.0.0.10/24 dev far.$id
			done
			ip netns exec stranger sh -c 'echo 1 >/proc/sys/net/ipv4/conf/all/arp_notify'`,
		// Each new MAC is announced. There are two, since pen takes the last claimant that it heard as a
		// standby for the former holder. A claim counts only after the lease's next renewal.
		steps: []string{`for mac in 02:00:0a:00:08:01 02:00:0a:00:08:02; do
				for id in 8 9; do ip -n stranger link set far.$id address $mac up; done
			done
			sleep 2`},
		look: firstAddress,
		stop: `ip -n stranger link set far.8 down; ip -n stranger link set far.9 down`,
	},
	{
		// This bond takes the MAC of its active member.
		name: "changed MAC", slow: true, linkType: "bond",
		setup: `edge; ip link add lan type bond mode active-backup fail_over_mac active miimon 100
			for i in 0 1; do
				ip link add member$i address 02:00:0a:00:${i}0:0b type veth peer name far$i
				ip link set far$i up master edge; ip link set member$i master lan
			done
			move`,
		steps: []string{`ip link set lan type bond active_slave member1`, `ip link set lan type bond active_slave member0`},
		look:  `ip -br link show lan; ` + firstAddress,
	},
}
