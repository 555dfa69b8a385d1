//go:build linux

package guest

import (
	"encoding/json"
	"flag"
	"net"
	"net/http"
	"strconv"
	"testing"
	"time"

	"pen/test/lib/rig"
)

var (
	image = flag.String("image", "", "the absolute path of the directory that build-image has made")
	deb   = flag.String("deb", "", "the package to install, for amd64")
)

const (
	service = "10.0.0.10:80"
	penConf = `cluster shop
cluster_key cluster.key
peers ` + guestAddr + `
timing wan
vip 10.0.0.10/24
listen 80
roundrobin
server a ` + hostAddr + `:8001
server b ` + hostAddr + `:8002
`
)

func TestLifeOfAMachine(t *testing.T) {
	if *image == "" || *deb == "" {
		t.Skip("takes minutes: only with make guest")
	}
	if addrs, err := net.InterfaceAddrs(); err != nil || len(addrs) > 0 {
		t.Fatalf("got the addresses %v, %v; want an empty network namespace, as make guest provides", addrs, err)
	}
	for _, c := range []struct {
		name, options, proof string
		audited              bool
	}{
		{"stock", "systemd.mask=auditd.service", "test -e /proc/net/if_inet6; ! systemctl is-active auditd", false},
		{"hardened", "ipv6.disable=1", "test ! -e /proc/net/if_inet6; systemctl is-active auditd", true},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := newMachine(t, c.options)
			t.Log("Linux", m.run("uname -r"))
			rig.NewBackend(t, "a", hostAddr+":8001")
			rig.NewBackend(t, "b", hostAddr+":8002")
			m.install()
			m.run(c.proof)
			m.awaitService()
			m.run("penctl server a state maint")
			m.servesFrom("b", "after the installation")
			m.run("nft list ruleset >/tmp/saved; grep -q pen_shop /tmp/saved; nft --check --file /tmp/saved")
			if c.audited {
				m.restsQuietly()
			}

			m.reboot()
			m.servesFrom("b", "after a reboot")

			m.run("penctl server a state ready; penctl server b state maint")
			m.cutPower()
			m.servesFrom("a", "after a power cut")
		})
	}
}

// install installs the package and starts the service, as an operator does.
func (m *machine) install() {
	l, err := net.Listen("tcp", hostAddr+":0")
	if err != nil {
		m.t.Fatal(err)
	}
	defer l.Close()
	go http.Serve(l, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { http.ServeFile(w, r, *deb) }))
	m.run("busybox wget -q -O /tmp/pen.deb http://" + l.Addr().String() + "; dpkg --install /tmp/pen.deb")
	m.run(`mkdir -p /etc/pen; cd /etc/pen
		echo '` + penConf + `' >pen.conf
		pen --genkey | install -o pen -m 600 /dev/stdin cluster.key
		systemctl enable --now pen`)
}

func (m *machine) awaitService() {
	m.t.Helper()
	m.await("first client", func() error {
		_, err := rig.Fetch("", service)
		return err
	})
}

// addressStatus has the safeguards of the address, and what has happened to it since pen started.
type addressStatus struct {
	Fences                    struct{ NFT, Guard bool }
	Readded, Repaired, Lapsed int
	GuardEnds                 int `json:"guard_ends"`
}

func (m *machine) addressStatus() addressStatus {
	m.t.Helper()
	var status struct{ Address addressStatus }
	if err := json.Unmarshal([]byte(m.run("penctl cluster json 2>/dev/null")), &status); err != nil {
		m.t.Fatal(err)
	}
	return status.Address
}

// servesFrom checks that the node holds the address undisturbed, and sends all clients to that server.
// An emulator that is short of processor time misses the deadlines of the fence and the guard. The
// first round of clients without such a miss decides, or one that lost the address more often.
func (m *machine) servesFrom(server, when string) {
	m.t.Helper()
	const rounds, clients = 10, 30
	m.awaitService()
	if restarts := m.run("systemctl show --value --property NRestarts pen"); restarts != "0" {
		m.t.Fatalf("%s: systemd has restarted pen %s times\n%s", when, restarts, m.journal())
	}
	after := m.addressStatus()
	for range rounds {
		before, outcomes := after, sendClients(clients)
		after = m.addressStatus()
		m.t.Logf("%s: clients %v, address %+v", when, outcomes, after)
		misses := after.Lapsed - before.Lapsed + after.GuardEnds - before.GuardEnds
		if (misses > 0 || !before.Fences.Guard) && after.Readded-before.Readded <= misses {
			continue
		}
		if outcomes[server] != clients || after != before || !after.Fences.NFT {
			m.t.Fatalf("%s: want all clients at server %s, a fence, and no change from %+v\n%s", when, server, before, m.journal())
		}
		return
	}
	m.t.Fatalf("%s: the fence or the guard failed in each of %d rounds\n%s", when, rounds, m.journal())
}

// sendClients counts by which server n clients were served, and how many failed.
func sendClients(n int) map[string]int {
	outcomes := map[string]int{}
	for range n {
		server, err := rig.Fetch("", service)
		if err != nil {
			server = "failed"
		}
		outcomes[server]++
		time.Sleep(100 * time.Millisecond) // so that the clients span many renewals of the lease
	}
	return outcomes
}

// restsQuietly checks that an idle holder does not fill the audit log. A renewal that the emulator
// delays takes a transaction, so a few are allowed.
func (m *machine) restsQuietly() {
	m.t.Helper()
	const (
		rest = 20 * time.Second // at least 80 renewals of the fence
		most = 20
	)
	before := m.auditedTransactions()
	time.Sleep(rest)
	added := m.auditedTransactions() - before
	m.t.Logf("at rest: %d audited transactions, after %d until then", added, before)
	if before == 0 || added > most {
		m.t.Errorf("want the creation of the fence in the audit log, and at most %d transactions at rest", most)
	}
}

// auditedTransactions counts the changes of the firewall in the audit log.
func (m *machine) auditedTransactions() int {
	m.t.Helper()
	n, err := strconv.Atoi(m.run("grep -ho 'NETFILTER_CFG msg=[^ ]*' /var/log/audit/audit.log* | uniq | wc -l"))
	if err != nil {
		m.t.Fatal(err)
	}
	return n
}
