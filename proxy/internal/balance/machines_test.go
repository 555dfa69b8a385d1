package balance

import (
	"fmt"
	"math"
	"net/netip"
	"strings"
	"testing"

	"pen/state"
)

// service is a list of servers, "machine:port" or "machine:port*weight", and the question
// that `hash machine` asks of it.
func service(servers ...string) (Params, []Server) {
	q := Params{Method: Hash, EqualWeights: true, Machines: &Machines{}}
	list := make([]Server, len(servers))
	for i, text := range servers {
		var machine byte
		var port uint16
		if n, _ := fmt.Sscanf(text, "%d:%d*%d", &machine, &port, &list[i].Weight); n == 3 {
			q.EqualWeights = false
		}
		addr := netip.AddrFrom4([4]byte{10, 0, 1, machine})
		list[i].Usable, list[i].Key = true, AddrKey(netip.AddrPortFrom(addr, port))
		q.Machines.Add(i, addr)
	}
	return q, list
}

// machineOf is where a client gets.
func machineOf(c netip.Addr, servers ...string) string {
	q, list := service(servers...)
	q.Client = c
	machine, _, _ := strings.Cut(servers[pickFrom(q, list)], ":")
	return machine
}

func TestAClientHasOneMachineInAllServices(t *testing.T) {
	web := []string{"1:80", "2:80", "3:80"}
	for _, other := range [][]string{
		{"3:443", "2:443", "1:443"},                               // in any order
		{"1:443*5", "2:443*5", "3:443*5"},                         // alike, with weights
		{"1:8001", "1:8002", "2:8001", "2:8002", "3:1", "3:8002"}, // two on each
		{"1:8001*1", "1:8002*3", "2:443*4", "3:443*4"},            // as much on each
	} {
		clients(2000, func(c netip.Addr) {
			if a, b := machineOf(c, web...), machineOf(c, other...); a != b {
				t.Fatalf("%v: machine %s of %v, and %s of %v", c, a, web, b, other)
			}
		})
	}
}

// Servers on one machine have as many clients as if each had its own.
func TestServersOfOneMachineShareItsClients(t *testing.T) {
	for _, c := range []struct {
		servers []string
		away    int // -1: none
		want    []int
	}{
		{[]string{"1:80", "1:81"}, -1, []int{30_000, 30_000}},
		{[]string{"1:80", "1:81", "2:80"}, -1, []int{20_000, 20_000, 20_000}},
		{[]string{"1:80", "1:81", "2:80"}, 0, []int{0, 30_000, 30_000}},
		{[]string{"1:80", "1:81", "2:80", "3:80"}, 1, []int{20_000, 0, 20_000, 20_000}},
		{[]string{"1:80*1", "1:81*2", "2:80*3", "3:80*0"}, -1, []int{10_000, 20_000, 30_000, 0}},
		{[]string{"1:80*1", "1:81*2", "2:80*3"}, 2, []int{20_000, 40_000, 0}},
		{[]string{"1:80*2000000000", "1:81*2000000000", "2:80*2000000000"}, -1, []int{20_000, 20_000, 20_000}},
	} {
		q, list := service(c.servers...)
		if c.away >= 0 {
			with(list, c.away, blacklist)
		}
		for i, n := range shares(q, list, 60_000) {
			if math.Abs(float64(n-c.want[i])) > 600 {
				t.Errorf("%v without %d: %s has %d clients, want about %d", c.servers, c.away, c.servers[i], n, c.want[i])
			}
		}
	}
}

func TestAServerThatFailsMovesNoClientsOfItsMachine(t *testing.T) {
	q, all := service("1:80", "1:81", "1:82", "2:80", "2:81", "3:80")
	_, less := service("1:80", "1:81", "1:82", "2:80", "2:81", "3:80")
	with(less, 1, blacklist)
	clients(10_000, func(c netip.Addr) {
		q.Client = c
		if before, after := pickFrom(q, all), pickFrom(q, less); before != 1 && after != before {
			t.Fatalf("%v moved from %d to %d", c, before, after)
		}
	})
}

// These never change, as those of TestHashIsTheSameEverywhere.
func TestHashMachineIsTheSameEverywhere(t *testing.T) {
	for _, c := range []struct {
		want    string
		servers []string
	}{
		{"441230144022200220402300", []string{"0:80", "1:80", "2:80", "3:80", "4:80"}},
		{"310231201122211220202401", []string{"0:80", "0:81", "2:80", "3:80", "3:81"}},
		{"444231244122211220442311", []string{"0:80*1", "0:81*2", "2:80*3", "3:80*4", "4:80*5"}},
	} {
		q, list := service(c.servers...)
		var got strings.Builder
		clients(24, func(client netip.Addr) {
			q.Client = client
			fmt.Fprint(&got, pickFrom(q, list))
		})
		if got.String() != c.want {
			t.Errorf("%v: got %s, want %s", c.servers, &got, c.want)
		}
	}
}

func TestHashMachineWithoutServers(t *testing.T) {
	q, list := service()
	if got := pickFrom(q, list); got != state.None {
		t.Errorf("got %d, want none", got)
	}
	q, list = service("1:80", "1:81")
	if got := pickFrom(q, with(with(list, 0, blacklist), 1, retire)); got != state.None {
		t.Errorf("all away: got %d, want none", got)
	}
}

func BenchmarkPickHashMachine(b *testing.B) {
	for _, servers := range [][]string{{"1:80", "2:80", "3:80", "4:80", "5:80", "6:80", "7:80", "8:80", "9:80", "10:80"}, {"1:80", "1:81", "2:80", "2:81", "3:80", "3:81", "4:80", "4:81", "5:80", "5:81"}} {
		q, list := service(servers...)
		q.Client = netip.MustParseAddr("10.1.2.3")
		b.Run(servers[1], func(b *testing.B) {
			for b.Loop() {
				pickFrom(q, list)
			}
		})
	}
}
