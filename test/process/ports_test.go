//go:build linux

package process

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

func TestSeveralPortsThroughRevertAndUpgrade(t *testing.T) {
	t.Parallel()
	d := place(t)
	d.backend(0)
	echoPeer(t, d.block.Addr(21, 5599))
	file := rig.WriteFile(t, d.dir, "pen.conf", fmt.Sprintf("listen %s 8700-9100\nserver a %s\nservice udp\nprotocol udp\nlisten %s-5599\nserver b %s\n",
		d.block.Listen(), hostOf(d.backendAddr(0)), d.block.Addr(1, 5300), d.block.Host(21)))
	u := upgradableAt(t, d, file)
	flow, err := net.Dial("udp", d.block.Addr(1, 5599))
	if err != nil {
		t.Fatal(err)
	}
	defer flow.Close()
	seenAs := func() string {
		t.Helper()
		if _, err := rig.Fetch(client(2), net.JoinHostPort(d.block.Host(1), portOf(d.backendAddr(0)))); err != nil {
			t.Fatal(err)
		}
		reply := make([]byte, 100)
		flow.SetDeadline(time.Now().Add(rig.Patience))
		flow.Write([]byte("?"))
		n, err := flow.Read(reply)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(reply[:n]))[0]
	}
	before := seenAs()

	d.ask("listen " + d.block.Listen())
	contains(t, "diff", d.ask("diff"), "8700-9100", "port same")
	d.ask("revert")
	contains(t, "servers", d.ask("servers"), "same_port on")
	contains(t, "facts", d.ask("facts"), `"listen":"`+d.block.Listen()+`"`, `"further_ports":["8700-9100"]`, `"same_port":true`)
	u.upgrade()
	if after := seenAs(); after != before {
		t.Errorf("the server saw the flow from %s, and now from %s", before, after)
	}
}
