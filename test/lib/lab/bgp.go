//go:build linux

package lab

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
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

// RoutingPath is where the routing daemons and their clients are searched. PEN_ROUTING_ROOT may name
// a directory that the script unpack-routing has filled with other versions.
func RoutingPath() string {
	if root := os.Getenv("PEN_ROUTING_ROOT"); root != "" {
		return filepath.Join(root, "programs")
	}
	return filepath.Dir(BIRD) + ":" + filepath.Dir(FRR) + ":/usr/bin"
}

// routingProgram returns the file of a program in RoutingPath, or one that does not exist.
func routingProgram(name string) (file string) {
	for _, dir := range filepath.SplitList(RoutingPath()) {
		file = filepath.Join(dir, name)
		if _, err := os.Stat(file); err == nil {
			break
		}
	}
	return file
}

// FRRSample returns the shipped file for the version of FRR, and the table that it exports.
func FRRSample() (config, table string) {
	var major int
	text, _ := exec.Command(routingProgram("bgpd"), "--version").Output() // StartFRR reports a missing program
	if _, err := fmt.Sscanf(string(text), "bgpd version %d", &major); err == nil && major >= 10 {
		return routing.FRR10, "112"
	}
	return routing.FRR, "254"
}

// adapt puts the lab's addresses into a sample file, which is written for the first node.
func adapt(sample string, node int) string {
	return strings.NewReplacer("192.0.2.10", VIP.String(), "2001:db8:ffff::10", VIP6.String(),
		"10.1.1.", fmt.Sprintf("10.1.%d.", node+1), "2001:db8:1:", fmt.Sprintf("2001:db8:%d:", node+1)).Replace(sample)
}

// StartRouter starts BIRD on the router of a routed lab of up to three nodes, with that interval
// for BFD. With 0 there is no BFD, and a dead node's routes stay for minutes.
func (l *Lab) StartRouter(bfd time.Duration) error {
	config := strings.Replace(adapt(routing.Router, 0), "interval 100 ms", fmt.Sprintf("interval %d ms", max(bfd.Milliseconds(), 1)), 1)
	if l.noBFD = bfd == 0; l.noBFD {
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
	if _, err := n.Run(context.Background(), routingProgram("bird"), "-p", "-c", "bird.conf"); err != nil {
		return err
	}
	_, err := n.Start(routingProgram("bird"), "-f", "-c", "bird.conf", "-s", "bird.ctl")
	return err
}

// StartFRR starts FRR on a node, with the file of FRRSample. Its sockets are in the node's directory frr.
func (n *Node) StartFRR() error {
	config, _ := FRRSample()
	if config == routing.FRR10 && n.lab.noBFD { // as the file says
		config = regexp.MustCompile(`(?m)^ neighbor .* bfd .*\n`).ReplaceAllString(config, "")
	}
	dir := filepath.Join(n.Dir, "frr")
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := os.Chmod(dir, 0o777); err != nil { //nolint:gosec // the daemons become the user frr
		return err
	}
	at := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(at("frr.conf"), []byte(adapt(config, n.number)), 0o644); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	for _, name := range []string{"zebra", "bfdd", "bgpd"} {
		argv := []string{routingProgram(name), "-f", os.DevNull, "-P", "0", "-z", at("zserv"), "-i", at(name + ".pid"), "--vty_socket", dir}
		if name == "bfdd" && config == routing.FRR { // FRR 10 has no such socket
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
	_, err := n.Run(ctx, routingProgram("vtysh"), "--vty_socket", dir, "-f", at("frr.conf"))
	return err
}

// AwaitSessions waits until the router has its BGP sessions with all nodes.
func (l *Lab) AwaitSessions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	var text string
	if wait.Until(ctx, 100*time.Millisecond, func() bool {
		said, _ := l.router.run(ctx, l.Dir, routingProgram("birdc"), "-s", "bird.ctl", "show", "protocols")
		text = cmp.Or(said, text)
		return strings.Count(said, "Established") == 2*len(l.Nodes)
	}) != nil {
		return fmt.Errorf("the router lacks BGP sessions:\n%s", text)
	}
	return nil
}
