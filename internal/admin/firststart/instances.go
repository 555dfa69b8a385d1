package firststart

import (
	"fmt"
	"net"
	"slices"
	"strconv"

	"pen/internal/config"
	"pen/internal/host/instance"
)

// neighbour is another instance on this machine, running or not.
type neighbour struct {
	file string
	config.Local
}

// neighbours reads the files of the instances below dir. Of a file with mistakes, the lines that
// can be read count.
func neighbours(dir string) (all []neighbour) {
	for _, name := range instance.Configured(dir) {
		n := neighbour{file: name.File(dir)}
		start, _ := config.ParseStart(n.file)
		for i := range start.Statements {
			start.Statements[i].Set(&n.Local)
		}
		all = append(all, n)
	}
	return all
}

// fitBeside gives a named instance a cluster port of its own, and checks it against the others.
func fitBeside(line *config.CommandLine, others []neighbour) error {
	if line.Local.Instance != "" && line.Sets("peers") {
		port, err := freePort(others)
		if err != nil {
			return err
		}
		line.SetPeerPort(port)
	}
	return checkBeside(settings(line), others)
}

// freePort returns the lowest port above the default instance's that no instance has in its file,
// and on which nothing listens.
func freePort(others []neighbour) (uint16, error) {
	const tries = 1000
	for port := uint16(config.DefaultClusterPort + 1); port <= config.DefaultClusterPort+tries; port++ {
		named := slices.ContainsFunc(others, func(n neighbour) bool {
			return slices.ContainsFunc(n.Peers, func(p config.Peer) bool { return p.Addr.Port() == port })
		})
		if !named && canListen(port) {
			return port, nil
		}
	}
	return 0, fmt.Errorf("the %d ports above %d are in use: write ADDR:PORT in --peers", tries, config.DefaultClusterPort)
}

func canListen(port uint16) bool {
	ln, err := net.Listen("tcp", ":"+strconv.Itoa(int(port)))
	if err == nil {
		ln.Close()
	}
	return err == nil
}

// checkBeside returns an error if the settings have a virtual address or a cluster port of another
// instance.
func checkBeside(l config.Local, others []neighbour) error {
	for _, n := range others {
		for _, v := range l.VIPs {
			if slices.ContainsFunc(n.VIPs, func(o config.VIP) bool { return o.Prefix.Addr() == v.Prefix.Addr() }) {
				return fmt.Errorf("vip %v is in %s already, and an address belongs to one instance: remove it there first", v.Prefix.Addr(), n.file)
			}
		}
		for _, p := range l.Peers {
			if slices.ContainsFunc(n.Peers, func(o config.Peer) bool { return o.Addr == p.Addr }) {
				return fmt.Errorf("peer %v is in %s already, and each instance needs its own port: write another in --peers", p.Addr, n.file)
			}
		}
	}
	return nil
}
