//go:build linux

package main

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"pen/bench/internal/load"
	"pen/bench/internal/report"
)

const (
	clusterSize = 3
	settleTime  = 5 * time.Second // for the work that follows a cluster's start
)

// All nodes are on one bridge, whose own address is that of the servers and the clients' router.
// Cluster 1 has the virtual address .10 and the nodes .11 to .13, and so on.
var (
	bridgeAddr    = onBridge(100)
	remoteClients = netip.MustParseAddr("10.64.0.0")
)

func onBridge(host int) netip.Addr { return netip.AddrFrom4([4]byte{10, 9, 0, byte(host)}) }

// measureClusters is a round with a cluster of each contender.
func (j job) measureClusters() (r report.Round, err error) {
	nodes, err := j.startClusters()
	if err != nil {
		return r, err
	}
	time.Sleep(settleTime)
	holders, err := findHolders(nodes)
	if err != nil {
		return r, err
	}
	standbys := slices.DeleteFunc(slices.Clone(nodes), func(n *instance) bool { return slices.Contains(holders, n) })
	observe := j.observeAtOnce
	if j.Case.Slice > 0 {
		observe = j.observeInTurns
	}
	if r, err = observe(holders, standbys); err != nil {
		return r, err
	}
	if now, err := findHolders(nodes); !slices.Equal(now, holders) {
		return r, errors.Join(errors.New("an address has moved"), err)
	}
	return r, nil
}

// observeAtOnce returns what the holders and their standbys use while all have their clients.
func (j job) observeAtOnce(holders, standbys []*instance) (r report.Round, err error) {
	work := func(d time.Duration) (int, error) { time.Sleep(d); return 0, nil }
	if !j.Case.Idle {
		clients, err := load.Connect(j.Case.Shape, remoteClients, listenAddrs(holders))
		if err != nil {
			return r, err
		}
		work = clients.Run
	}
	if r, err = j.observe(slices.Concat(holders, standbys), work); err != nil {
		return r, err
	}
	for two := range slices.Chunk(r.Used[len(holders):], clusterSize-1) {
		r.Standby = append(r.Standby, two[0].Max(two[1]))
	}
	r.Used = r.Used[:len(holders)]
	return r, nil
}

// startClusters returns the nodes in the order of the contenders, once pen's clusters are complete.
func (j job) startClusters() (nodes []*instance, err error) {
	if err := j.prepareClusters(); err != nil {
		return nil, err
	}
	if err := j.startServers(); err != nil {
		return nil, err
	}
	for i := range j.Contenders {
		for _, n := range j.newCluster(i) {
			if err := n.startNode(j.ProxyCPU); err != nil {
				return nil, err
			}
			nodes = append(nodes, n)
		}
	}
	for cluster := range slices.Chunk(nodes, clusterSize) {
		if cluster[0].Kind == pen {
			if err := retry(cluster[0].checkVoters); err != nil {
				return nil, err
			}
		}
	}
	return nodes, nil
}

// newCluster returns the nodes of contender i.
func (j job) newCluster(i int) (nodes []*instance) {
	c, number := j.Contenders[i], i+1
	var members []netip.Addr
	for k := range clusterSize {
		members = append(members, onBridge(10*number+1+k))
	}
	for _, addr := range members {
		n := j.newInstance(c, fmt.Sprint(c.Kind, addr.As4()[3]), netip.AddrPortFrom(onBridge(10*number), 443))
		n.Number, n.Addr, n.Members = number, addr, members
		nodes = append(nodes, n)
	}
	return nodes
}

func (j job) prepareClusters() error {
	var fs unix.Statfs_t
	if err := unix.Statfs(".", &fs); err != nil || fs.Type == unix.TMPFS_MAGIC {
		return errors.Join(errors.New("/var/tmp must be on a disk, or writes cannot be counted"), err)
	}
	key, err := output(j.Contenders[0].Path, "--genkey")
	if err != nil {
		return err
	}
	if err := os.WriteFile("cluster.key", []byte(key), 0o600); err != nil {
		return err
	}
	return runAll(
		"chown nobody cluster.key",
		"ip link add br0 address 02:00:00:00:00:01 up type bridge", // or new ports would change the address
		fmt.Sprintf("ip addr add %s/24 dev br0", bridgeAddr),
		fmt.Sprintf("ip route add local %s/16 dev lo", remoteClients),
	)
}

// createNode makes the node's directory and network.
func (in *instance) createNode() error {
	return runAll(
		fmt.Sprintf("install -d -o nobody %s.d", in.ID),
		fmt.Sprintf("ip netns add %s", in.ID),
		fmt.Sprintf("ip link add %[1]s master br0 up type veth peer name eth0 netns %[1]s", in.ID),
		fmt.Sprintf("ip -n %s link set lo up", in.ID),
		fmt.Sprintf("ip -n %s link set eth0 up", in.ID),
		fmt.Sprintf("ip -n %s addr add %s/24 dev eth0", in.ID, in.Addr),
		fmt.Sprintf("ip -n %s route add default via %s", in.ID, bridgeAddr),
	)
}

func (in *instance) startNode(cpu int) error {
	if err := in.createNode(); err != nil {
		return err
	}
	config, err := in.configure(in.Kind + "-node")
	if err != nil {
		return err
	}
	if in.Kind == pen {
		return in.startInNode(cpu, append(in.command(config), "-C", in.File("d/control"))...)
	}
	vrrp, err := in.configure("keepalived")
	if err != nil {
		return err
	}
	return errors.Join(
		in.startInNode(cpu, in.command(config)...),
		in.startInNode(cpu, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "-f", vrrp, "-p", in.File("pid"), "-r", in.File("vrrp.pid")),
	)
}

// startInNode runs a program with the node's network and host name.
func (in *instance) startInNode(cpu int, argv ...string) error {
	enter := []string{"ip", "netns", "exec", in.ID, "unshare", "--uts", "sh", "-c", `hostname "$0" && exec "$@"`, in.ID}
	return in.start(cpu, append(enter, argv...)...)
}

var readyVoter = regexp.MustCompile(` voter .* yes `)

func (in *instance) checkVoters() error {
	text, err := in.askPen("cluster")
	if err == nil && len(readyVoter.FindAllString(text, -1)) != clusterSize {
		return fmt.Errorf("the cluster of %s is incomplete:\n%s", in.ID, text)
	}
	return err
}

// findHolders returns the node of each cluster that has the virtual address.
func findHolders(nodes []*instance) (holders []*instance, err error) {
	for cluster := range slices.Chunk(nodes, clusterSize) {
		before := len(holders)
		for _, n := range cluster {
			addrs, err := output("ip", "-n", n.ID, "addr")
			if err != nil {
				return nil, err
			}
			if strings.Contains(addrs, n.Listen.Addr().String()+"/") {
				holders = append(holders, n)
			}
		}
		if found := len(holders) - before; found != 1 {
			return nil, fmt.Errorf("%d nodes hold %s", found, cluster[0].Listen.Addr())
		}
	}
	return holders, nil
}
