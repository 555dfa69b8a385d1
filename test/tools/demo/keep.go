//go:build linux

package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/test/lib/lab"
)

// keep leaves the cluster to the user until ctx ends. The browsers that connect to page get the
// status page, and a few clients keep coming so that it has something to show.
func (d demo) keep(ctx context.Context, page net.Listener) error {
	holder, err := d.holder(ctx)
	if err != nil {
		return err
	}
	// The hints suggest pulling the holder's cable, so the page and PENCTL use a standby.
	nodes := slices.DeleteFunc(slices.Clone(d.Nodes), func(n *lab.Node) bool { return n == holder })
	nodes = append(nodes, holder)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { relay(ctx, page, nodes) })
	d.hints(holder, nodes[0], page.Addr())
	typed := make(chan string)
	go readLines(os.Stdin, typed) // not waited for: a read from a terminal cannot be interrupted
	for i := 0; sleep(ctx, 100*time.Millisecond) == nil; i++ {
		select {
		case line := <-typed:
			d.obey(line)
		default:
		}
		_, _, _ = d.Fetch(i % clients) // the user may be breaking the cluster on purpose
	}
	return nil
}

func readLines(r io.Reader, to chan<- string) {
	for lines := bufio.NewScanner(r); lines.Scan(); {
		to <- lines.Text()
	}
}

// obey carries out a line that the user has typed.
func (d demo) obey(line string) {
	actions := map[string]func() error{}
	for _, n := range d.Nodes {
		actions["unplug "+n.Name] = n.LinkDown
		actions["plug "+n.Name] = n.LinkUp
		actions["start "+n.Name] = func() error { return d.startAgain(n) }
	}
	for _, s := range d.Servers {
		actions["start "+s.Name] = s.Start
		actions["stop "+s.Name] = func() error {
			s.Stop()
			return nil
		}
	}
	do := actions[strings.Join(strings.Fields(line), " ")]
	if do == nil {
		d.say("Expected one of: %s", strings.Join(slices.Sorted(maps.Keys(actions)), ", "))
	} else if err := do(); err != nil {
		d.say("%v", err)
	} else {
		d.say("Done.")
	}
}

func (d demo) startAgain(n *lab.Node) error {
	if !d.pens[n].Ended() {
		return fmt.Errorf("%s still runs: kill %d", n.Name, d.pens[n].Pid)
	}
	return d.start(n)
}

func (d demo) hints(holder, standby *lab.Node, page net.Addr) {
	var pids []string
	for _, n := range d.Nodes {
		pids = append(pids, fmt.Sprintf("%s: %d", n.Name, d.pens[n].Pid))
	}
	who, enter := " as root", ""
	if inUserNamespace() {
		who = ""
		// Without a program, nsenter starts a login shell, which resets PATH.
		enter = fmt.Sprintf("    nsenter --target %d --user --mount --preserve-credentials $SHELL\n", os.Getpid())
	}
	d.say(`
The status page is at http://%[1]s/
To act there, sign in with the token %[10]s

Try these in another terminal%[2]s:

    export PATH=%[3]s:$PATH:/usr/sbin PENCTL=%[4]s
    penctl top
    penctl edit                     # below web2, add: server web3 10.0.1.3:80
    penctl service site rebalance   # moves some of the sticky clients to web3
    penctl rollback
    penctl cluster transfer         # another node takes the address
    kill -9 PID                     # %[5]s

PENCTL names the socket of %[6]s; the other nodes' directories are beside its own.
To send a request:

%[7]s    ip netns exec %[8]s curl http://%[9]s/

Type these here, with any server or node:

    stop web2      # and: start web2
    unplug %[11]s    # pulls the cable of the holder; and: plug %[11]s
    start %[11]s     # after you have killed it

The cluster runs until Ctrl-C.`,
		page, who, d.bin, control(standby), strings.Join(pids, ", "),
		standby.Name, enter, d.ClientNamespace(), lab.VIP, d.token, holder.Name)
}
