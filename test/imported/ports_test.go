//go:build linux

package imported

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

const (
	commandPort, firstDataPort, lastDataPort = 2121, 12000, 12299

	portsFile = `listen files
mode tcp
timeout connect 5s
timeout client 40s
timeout server 40s
timeout check 5s
bind %[1]s:%[3]d,%[1]s:%[4]d-%[5]d
option tcp-check
%[6]s
default-server check port %[3]d inter 200ms rise 1 fall 1
server a %[2]s11
server b %[2]s12
`
)

// textServer greets with its address, and answers "state" with its own.
type textServer struct{ state atomic.Value }

func (v *textServer) listen(t *testing.T, addr string) {
	l := must(net.Listen("tcp", addr))
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				defer c.Close()
				c.SetDeadline(time.Now().Add(patience))
				fmt.Fprintln(c, addr)
				if line, _ := bufio.NewReader(c).ReadString('\n'); line == "state\r\n" {
					io.WriteString(c, v.state.Load().(string))
				}
			}()
		}
	}()
}

// greetings returns the servers' addresses that four clients of a port reach.
func greetings(addr string) map[string]bool {
	all := map[string]bool{}
	for range 4 {
		reply, _ := rig.Send(addr, "hello\n")
		all[strings.TrimSpace(reply)] = true
	}
	return all
}

func TestHaproxyPortsAndTexts(t *testing.T) {
	haproxy := tier.NeedProgram(t, "haproxy")
	for name, rules := range map[string]string{
		"text":  `tcp-check send state\r\n` + "\n" + `tcp-check expect string is\ ready`,
		"bytes": "tcp-check connect default\ntcp-check send-binary 73746174650d0a\ntcp-check expect binary 6973207265616479",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, block := rig.Dir(t), rig.NewBlock(t)
			ports, servers := []int{commandPort, firstDataPort, lastDataPort}, map[int]*textServer{11: {}, 12: {}}
			for n, v := range servers {
				v.state.Store("is ready")
				for _, port := range ports {
					v.listen(t, block.Addr(n, port))
				}
			}
			file := func(front int) string {
				return fmt.Sprintf(portsFile, block.Host(front), block.Prefix, commandPort, firstDataPort, lastDataPort, rules)
			}
			rig.WriteFile(t, dir, "haproxy.cfg", "global\nnbthread 1\nmaxconn 200\n"+file(1))
			rig.WriteFile(t, dir, "old.cfg", file(2))
			imported, _ := runPen(t, dir, 0, "--import", "old.cfg")
			rig.WriteFile(t, dir, "pen.conf", imported)
			balancers := map[int]*rig.Process{
				1: rig.Start(t, dir, haproxy, "-db", "-f", "haproxy.cfg"),
				2: rig.Start(t, dir, pen(t), rig.AsRoot("-f", "-F", "pen.conf")...),
			}

			for _, states := range []map[int]string{{11: "is ready", 12: "is ready"}, {11: "not ready", 12: "is ready"}, {11: "it is ready now", 12: ""}} {
				for n, state := range states {
					servers[n].state.Store(state)
				}
				for _, port := range ports {
					want := map[string]bool{}
					for n, state := range states {
						if strings.Contains(state, "is ready") {
							want[block.Addr(n, port)] = true
						}
					}
					for front, b := range balancers {
						var got map[string]bool
						if !eventually(func() bool { got = greetings(block.Addr(front, port)); return maps.Equal(got, want) }) {
							t.Fatalf("%s with %v: clients reach %v, want %v\n%s\n%s", b.Cmd.Path, states, got, want, imported, b.Stderr())
						}
					}
				}
			}
		})
	}
}
