//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/test/lab"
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
	for i := 0; sleep(ctx, 100*time.Millisecond) == nil; i++ {
		_, _, _ = d.Fetch(i % clients) // the user may be breaking the cluster on purpose
	}
	return nil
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

Try these in another terminal%[2]s:

    export PATH=%[3]s:$PATH:/usr/sbin PENCTL=%[4]s
    penctl top
    penctl edit               # below web2, add: server web3 10.0.1.3:80
    penctl rebalance          # moves some of the sticky clients to web3
    penctl rollback
    penctl cluster transfer   # another node takes the address
    kill -9 PID               # %[5]s

PENCTL names the socket of %[6]s; the other nodes' directories are beside its own.
To send a request, or to pull the cable of %[11]s, the holder:

%[7]s    ip netns exec %[8]s curl http://%[9]s/
    ip netns exec %[10]s ip link set eth0 down

The cluster runs until Ctrl-C.`,
		page, who, d.bin, control(standby), strings.Join(pids, ", "),
		standby.Name, enter, d.ClientNamespace(), lab.VIP, holder.Namespace, holder.Name)
}
