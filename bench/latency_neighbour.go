//go:build linux

package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/netip"
	"os"
	"os/exec"

	"pen/bench/internal/load"
)

// A neighbour gives one proxy the work beside the timed requests. It is a process of the lowest
// priority, so that it delays the proxy and not the clients. For each line of input it does a turn's
// work. It writes a line whenever it is ready for the next.
type neighbour struct {
	cmd *exec.Cmd
	in  io.WriteCloser
	out io.Reader
}

// neighbourOrders name a neighbour's proxy.
type neighbourOrders struct {
	Contender contender
	ID        string
	Listen    netip.AddrPort
	PIDs      []int
}

func (j job) startNeighbour(in *instance) (*neighbour, error) {
	orders, err := json.Marshal(neighbourOrders{in.contender, in.ID, in.Listen, in.pids})
	if err != nil {
		return nil, err
	}
	argv := append(j.whenIdle(neighbourRole), string(orders))
	n := &neighbour{cmd: exec.Command(argv[0], argv[1:]...)}
	n.cmd.Stderr = os.Stderr
	if n.in, err = n.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	if n.out, err = n.cmd.StdoutPipe(); err != nil {
		return nil, err
	}
	return n, n.cmd.Start()
}

func (n *neighbour) begin() error {
	_, err := fmt.Fprintln(n.in)
	return err
}

func (n *neighbour) await() error {
	if _, err := n.out.Read(make([]byte, 1)); err != nil {
		return fmt.Errorf("wait for the work beside the requests: %w", err)
	}
	return nil
}

// finish fails if the proxy has not kept its idle clients, or has not applied a reload.
func (n *neighbour) finish() error {
	n.in.Close()
	return n.cmd.Wait()
}

// runNeighbour is the program in the role of a neighbour.
func (j job) runNeighbour(orders string) error {
	var o neighbourOrders
	if err := json.Unmarshal([]byte(orders), &o); err != nil {
		return err
	}
	in := j.newInstance(o.Contender, o.ID, o.Listen)
	in.pids = o.PIDs
	switch b := j.Case; {
	case b.Reload:
		if err := atEachTurn(func() error { return in.reload(j.ProxyCPU) }); err != nil {
			return err
		}
		return retry(in.checkReloaded)
	case b.Burst != nil:
		return makeBursts(*b.Burst, in.Side())
	default:
		b.Workers = b.Idlers
		return keepIdle(load.NewCrowd(b.Shape, localClients, in.Listen))
	}
}

func atEachTurn(work func() error) error {
	for turns := bufio.NewScanner(os.Stdin); ; {
		if fmt.Println(); !turns.Scan() {
			return turns.Err()
		}
		if err := work(); err != nil {
			return err
		}
	}
}

func makeBursts(s load.Shape, side *instance) error {
	go load.Serve(s.Protocol, side.Servers[0]) // the next line notices a failure
	if err := awaitListeners(side.Servers); err != nil {
		return err
	}
	clients, err := load.Connect(s, localClients, []netip.AddrPort{side.Listen})
	if err != nil {
		return err
	}
	return atEachTurn(func() error {
		_, err := clients.Run(0) // one slice
		return err
	})
}

func keepIdle(crowd *load.Crowd) error {
	if err := crowd.Operate(0); err != nil {
		return err
	}
	if err := atEachTurn(func() error { return nil }); err != nil {
		return err
	}
	return crowd.Operate(0)
}
