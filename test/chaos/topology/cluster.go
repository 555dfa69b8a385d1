//go:build linux

package topology

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"pen/internal/admin/control"
)

// clusterPatience is the wait for the cluster itself, whose speed is not judged here.
const clusterPatience = time.Minute

// writeFiles configures the addresses and services of the families that the network has.
func (r *run) writeFiles() (err error) {
	text := r.Config + "timing wan\n"
	if !r.features {
		text += "transfer_drain 0\n"
	}
	for _, f := range r.families {
		text += fmt.Sprintf("vip %s%s\n", addr(f.back, virtualHost), f.bits)
		if f == ipv6 {
			text += fmt.Sprintf("vip %s%s\n", addr(f.front, virtualHost), f.bits)
		}
	}
	for _, s := range r.plan.streams {
		if !slices.Contains(r.families, s.family()) {
			continue
		}
		text += fmt.Sprintf("service %s\nprotocol %s\nlisten %d\nidle_timeout 600\nserver 0 address %s port %d\n",
			s.service(), s.network, firstPort+s.number, r.serverAddr(s.server, s.family()), serverPort)
		if s.survive && r.features {
			text += "survive\n"
		}
	}
	for _, n := range r.Nodes {
		err = errors.Join(err, os.WriteFile(filepath.Join(n.Dir, "pen.cfg"), []byte(text), 0o644))
	}
	return err
}

// ask gives a command to a node, and decodes the reply unless into is nil.
func (r *run) ask(node int, command string, into any) error {
	reply, err := control.Client{Addr: r.Control(r.Nodes[node]), Timeout: patience}.Ask(r.ctx, strings.Fields(command)...)
	switch {
	case err != nil:
		return fmt.Errorf("%s at pen%d: %w", command, node+1, err)
	case control.Refused(reply):
		return fmt.Errorf("%s at pen%d: %s", command, node+1, reply)
	case into == nil:
		return nil
	}
	return json.Unmarshal(reply, into)
}

// retry calls f until it succeeds, and otherwise returns its last error.
func retry(ctx context.Context, limit time.Duration, f func() error) error {
	for end := time.Now().Add(limit); ; time.Sleep(pace) {
		if err := f(); err == nil || ctx.Err() != nil || time.Now().After(end) {
			return err
		}
	}
}

// status is the reply to `cluster json`.
type status struct {
	Members []struct {
		Why             string
		Alive, Eligible bool
		Role            string
		MoveObstacle    string `json:"move_obstacle"`
	}
	Address  struct{ Answering bool }
	Survival survival
}

type survival struct {
	Protected   int
	Unprotected map[string]int
}

// awaitHolder waits until a node answers for the addresses. The nodes that are down are not
// asked. If there are none, the holder must also count on all the others.
func (r *run) awaitHolder(down ...int) error {
	return retry(r.ctx, clusterPatience, func() error {
		for i := range nodes {
			node, s := (r.holder+i)%nodes, status{}
			if slices.Contains(down, node) || r.ask(node, "cluster json", &s) != nil || !s.Address.Answering {
				continue
			}
			r.holder = node
			ready := 0
			for _, m := range s.Members {
				if m.Alive && m.Eligible && m.Why == "" && m.Role == "voter" {
					ready++
				}
			}
			if len(down) == 0 && ready < nodes {
				return fmt.Errorf("not all nodes are eligible: %+v", s.Members)
			}
			return nil
		}
		return errors.New("no node holds the addresses")
	})
}

// hasAddresses returns nil if the holder can use all virtual addresses. A reload returns before that.
func (r *run) hasAddresses() error {
	have, err := r.Nodes[r.holder].Run(r.ctx, "ip", "addr", "show", "-tentative")
	for _, f := range r.families {
		for _, subnet := range []string{f.front, f.back} {
			if a := addr(subnet, virtualHost); !strings.Contains(have, a.String()+"/") {
				err = errors.Join(err, fmt.Errorf("the holder lacks %s", a))
			}
		}
	}
	return err
}

// moveTo returns when the node is the holder.
func (r *run) moveTo(node int) error {
	return retry(r.ctx, clusterPatience, func() (refused error) {
		if r.holder != node {
			refused = r.ask(r.holder, "cluster transfer "+r.Nodes[node].Name, nil)
		}
		if err := r.awaitHolder(); err != nil || r.holder == node {
			return err
		}
		return errors.Join(fmt.Errorf("the addresses do not move to pen%d", node+1), refused)
	})
}

// promises is what the holder says about the connections.
type promises struct {
	drains   bool // it knows of no obstacle to a planned move
	services map[string]survival
}

func (p promises) protects(s stream) bool {
	return p.services[s.service()].Protected > 0 && len(p.services[s.service()].Unprotected) == 0
}

// promises breaks the figure of `cluster` down by service. It asks again if a promotion comes between
// the two commands.
func (r *run) promises() (p promises, err error) {
	if !r.features {
		return p, nil
	}
	err = retry(r.ctx, clusterPatience, func() error {
		var total status
		var facts struct {
			Services []struct {
				Name     string
				Survival survival
			}
		}
		if err := errors.Join(r.ask(r.holder, "cluster json", &total), r.ask(r.holder, "facts", &facts)); err != nil {
			return err
		}
		if !total.Address.Answering {
			return errors.Join(errors.New("the holder has lost the addresses"), r.awaitHolder())
		}
		p = promises{true, map[string]survival{}}
		for _, m := range total.Members {
			p.drains = p.drains && m.MoveObstacle == ""
		}
		sum := 0
		for _, s := range facts.Services {
			p.services[s.Name] = s.Survival
			sum += s.Survival.Protected
		}
		if sum != total.Survival.Protected {
			return fmt.Errorf("`cluster` says that %d connections would survive, and the services have %d", total.Survival.Protected, sum)
		}
		return nil
	})
	return p, err
}

// stopDrain is the default of drain_timeout.
const stopDrain = 30 * time.Second

// beginStop asks a node to stop, and returns when another is the holder. The node may still drain.
func (r *run) beginStop(node int) error {
	r.Pen(r.Nodes[node]).Signal(syscall.SIGTERM)
	return r.awaitHolder(node)
}

// strike lets a fault happen, and returns when there is a holder.
func (r *run) strike(s step) (err error) {
	node := r.Nodes[s.node]
	switch s.fault {
	case transfer:
		return r.moveTo(s.next)
	case addIPv6:
		err = r.serve(ipv6)
		fallthrough
	case reload:
		for i := range nodes { // the holder first, or a node with more addresses would take over
			err = errors.Join(err, retry(r.ctx, clusterPatience, func() error { return r.ask((r.holder+i)%nodes, "reload", nil) }))
		}
		return errors.Join(err, r.awaitHolder(), retry(r.ctx, clusterPatience, r.hasAddresses))
	case stop:
		r.Pen(node).Wait(stopDrain) // beginStop has sent the signal
	case kill:
		r.Pen(node).Signal(syscall.SIGKILL)
	case freeze:
		node.Signal(syscall.SIGSTOP)
	case powerCut:
		err = node.PowerOff()
	}
	if s.fault != freeze {
		if _, ended := r.Pen(node).Wait(patience); !ended {
			return fmt.Errorf("%s does not end", node.Name)
		}
	}
	return errors.Join(err, r.awaitHolder(s.node))
}

// revive brings back the node that a fault has ended.
func (r *run) revive(s step) (err error) {
	switch node := r.Nodes[s.node]; s.fault {
	case freeze:
		node.Signal(syscall.SIGCONT)
	case powerCut:
		err = errors.Join(node.PowerOn(), r.boot(s.node), r.Start(node))
	default:
		err = r.Start(node)
	}
	// The holder may not have noticed that it was away.
	return errors.Join(err, retry(r.ctx, clusterPatience, func() error {
		var own struct{ Settled, Quorum bool }
		if err := r.ask(s.node, "cluster json", &own); err != nil || own.Settled && own.Quorum {
			return err
		}
		return fmt.Errorf("pen%d does not rejoin", s.node+1)
	}), r.awaitHolder())
}
