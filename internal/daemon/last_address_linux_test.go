package daemon

import (
	"net/netip"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

// goneName never resolves, and is so malformed that no name server is asked.
const goneName = "gone..test"

// loseName gives server 0 a name that no longer resolves, and returns its address.
func (w *world) loseName(ip netip.Addr) state.Address {
	address := state.Address{Host: goneName, IP: ip}
	op := state.SetServer{Fields: state.FieldAddress, Server: state.Server{Address: address}}
	err := w.nodes[0].changeState(w.t.Context(), "test", []state.Op{op}, w.situation == survivor)
	if err != nil {
		w.t.Fatal(err)
	}
	return address
}

// awaitServer waits until server 0 has this address and this max on all nodes that run.
func (w *world) awaitServer(address state.Address, soft int) {
	w.t.Helper()
	for _, n := range w.nodes {
		if n == nil {
			continue
		}
		w.await("the server's last address and its new max", func() bool {
			got := n.state.View().Service("").Servers[0]
			return got.Address == address && got.Soft == soft
		})
	}
}

func TestANameThatIsGoneBlocksNoRevision(t *testing.T) {
	const (
		head    = "listen 127.0.0.2:$PORT0 / resolve 3600"
		server  = "server 0 address " + goneName + " port 1"
		warning = "warning: site.conf:3:1: " + goneName + " keeps its last address"
	)
	for _, s := range []situation{single, quorum, survivor} {
		t.Run(s.String(), func(t *testing.T) {
			if s != single {
				tier.NotQuick(t, "a cluster forms in real time, since a lookup cannot run in a bubble")
			}
			inWorld(t, s, true, func(w *world) {
				w.changeOver()
				w.revises("apply -", w.site(head, "server 0 address 127.0.0.1 port 1"), "revision 1\n")
				w.revises("apply -", w.site(head, server), "error: site.conf:3:1: server 0 address "+goneName+": resolve ")
				last := w.loseName(netip.MustParseAddr("127.0.0.9"))

				w.revises("apply - check", w.site(head, server+" max 2"), "nothing was done", warning)
				w.revises("apply -", w.site(head, server+" max 2"), "revision 2\n", warning)
				w.awaitServer(last, 2)
				w.revises("edit -", oneFile(2, "site.conf", w.text(head, server+" max 3")), "revision 3\n", warning)
				w.revises("replace - anyway", oneFile(0, "site.conf", w.text(head, server+" max 4")), "revision 4\n", warning)
				w.revises("rollback", noUpload, "revision 5\n", warning)
				w.awaitServer(last, 3)
				w.works("server 0 max 9")
				w.works("revert")
				w.awaitServer(last, 3)

				w.revises("apply -", w.site("listen 127.0.0.2:$PORT0", "no resolve", server), "error: ", "resolve "+goneName)
				w.revises("apply -", w.site(head, server, "server 1 address new..test port 1"), "error: ", "resolve new..test")
			})
		})
	}
}

func TestANameThatIsGoneBlocksNoReload(t *testing.T) {
	const server = "server 0 address " + goneName + " port 1"
	for warning, ip := range map[string]netip.Addr{
		"keeps its last address": netip.MustParseAddr("127.0.0.9"),
		"still has no address":   {},
	} {
		t.Run(warning, func(t *testing.T) {
			inWorld(t, single, true, func(w *world) {
				w.writeFile("resolve 3600", server)
				w.revises("reload", noUpload, "error: ", "resolve "+goneName)
				last := w.loseName(ip)

				w.writeFile("resolve 3600", server+" max 2")
				w.revises("reload check", noUpload, "nothing was done", goneName+" "+warning)
				w.revises("reload", noUpload, goneName+" "+warning)
				w.awaitServer(last, 2)

				w.writeFile("no resolve", server+" max 3")
				w.revises("reload", noUpload, "error: ", "resolve "+goneName)
				w.awaitServer(last, 2)
			})
		})
	}
}
