//go:build linux

package lab

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"pen/deploy/routing"
	"pen/internal/base/wait"
)

// The routing daemons, from Debian's packages bird2 and frr.
const (
	BIRD = "/usr/sbin/bird"
	FRR  = "/usr/lib/frr/bgpd"
)

// adapt puts the lab's addresses into a sample file, which is written for the first node.
func adapt(sample string, node int) string {
	return strings.NewReplacer("192.0.2.10", VIP.String(), "2001:db8:ffff::10", VIP6.String(),
		"10.1.1.", fmt.Sprintf("10.1.%d.", node+1), "2001:db8:1:", fmt.Sprintf("2001:db8:%d:", node+1)).Replace(sample)
}

// StartRouter starts BIRD on the router of a routed lab of up to three nodes, with that interval
// for BFD. With 0 there is no BFD, and a dead node's routes stay for minutes.
func (l *Lab) StartRouter(bfd time.Duration) error {
	config := strings.Replace(adapt(routing.Router, 0), "interval 100 ms", fmt.Sprintf("interval %d ms", max(bfd.Milliseconds(), 1)), 1)
	if bfd == 0 {
		config = strings.Replace(config, "bfd on;", "", 1)
	}
	return (&Node{Name: "router", Dir: l.Dir, lab: l, cell: l.router}).startBIRD(config)
}

// StartBIRD starts BIRD on a node, with the shipped file. It exports table 112.
func (n *Node) StartBIRD() error { return n.startBIRD(adapt(routing.BIRD, n.number)) }

func (n *Node) startBIRD(config string) error {
	if err := os.WriteFile(filepath.Join(n.Dir, "bird.conf"), []byte(config), 0o644); err != nil {
		return err
	}
	if _, err := n.Run(context.Background(), BIRD, "-p", "-c", "bird.conf"); err != nil {
		return err
	}
	_, err := n.Start(BIRD, "-f", "-c", "bird.conf", "-s", "bird.ctl")
	return err
}

// StartFRR starts FRR on a node, with the shipped file. It exports from the main table.
func (n *Node) StartFRR() error {
	dir, err := os.MkdirTemp(n.Dir, "frr")
	if err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o777); err != nil { //nolint:gosec // the daemons become the user frr
		return err
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(at("frr.conf"), []byte(adapt(routing.FRR, n.number)), 0o644); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, name := range []string{"zebra", "bfdd", "bgpd"} {
		argv := []string{filepath.Join(filepath.Dir(FRR), name), "-f", os.DevNull, "-P", "0", "-z", at("zserv"), "-i", at(name + ".pid"), "--vty_socket", dir}
		if name == "bfdd" {
			argv = append(argv, "--bfdctl", at("bfdd.sock"))
		}
		p, err := n.Start(argv...)
		if err != nil {
			return err
		}
		if wait.Until(ctx, 20*time.Millisecond, func() bool { _, err := os.Stat(at(name + ".vty")); return err == nil }) != nil {
			return fmt.Errorf("%s on %s does not start: %s", name, n.Name, p.Log())
		}
	}
	_, err = n.Run(ctx, "vtysh", "--vty_socket", dir, "-f", at("frr.conf"))
	return err
}

// AwaitSessions waits until the router has its BGP sessions with all nodes.
func (l *Lab) AwaitSessions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	var text string
	if wait.Until(ctx, 100*time.Millisecond, func() bool {
		said, _ := l.router.run(ctx, l.Dir, "birdc", "-s", "bird.ctl", "show", "protocols")
		text = cmp.Or(said, text)
		return strings.Count(said, "Established") == 2*len(l.Nodes)
	}) != nil {
		return fmt.Errorf("the router lacks BGP sessions:\n%s", text)
	}
	return nil
}
