package kernelpath

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"
)

func (b bench) forwards(j *Joined) bool {
	verdict, _ := b.arrives(j.from(Client, header{flags: flagACK}).bytes())
	return verdict == verdictRedirect
}

func manyJoined(n int) []*Joined {
	r := rand.New(rand.NewPCG(1, 1))
	all := make([]*Joined, n)
	for i := range all {
		all[i] = randomJoined(r, i%2 == 0)
	}
	return all
}

func TestTableIsBounded(t *testing.T) {
	const capacity = 3*batchSize + 1
	b, all := newBench(t, capacity), manyJoined(capacity+1)
	if err := b.Install(all...); !errors.Is(err, ErrFull) || b.Len() != capacity {
		t.Fatalf("got %v with %d connections", err, b.Len())
	}
	b.Remove(all[1:]...)
	for i, j := range all {
		if _, err := b.Read(j); b.forwards(j) != (i == 0) || errors.Is(err, ErrUnknown) == (i == 0) {
			t.Fatalf("connection %d: forwarded: %t; %v", i, b.forwards(j), err)
		}
	}
	must(t, b.Install(all[:capacity]...))
}

func TestInstallAgainKeepsTheCounters(t *testing.T) {
	b, j := newBench(t, 1), manyJoined(1)[0]
	must(t, b.Install(j))
	b.arrives(j.from(Client, header{flags: flagACK, ack: j.peers[Client].ack + 7}).bytes())
	must(t, b.Install(j))
	if status, err := b.Read(j); err != nil || status.Total[Server] != 7 {
		t.Errorf("got %+v, %v", status, err)
	}
}

func TestRemoveSparesANewerConnection(t *testing.T) {
	b, all := newBench(t, 2), manyJoined(3)
	older, newer := all[0], all[2]
	newer.peers[Client].flow = older.Flow(Client)
	must(t, b.Install(older, newer))
	b.Remove(older)
	if _, err := b.Read(newer); err != nil || !b.forwards(newer) || b.Len() != 1 {
		t.Errorf("%v, with %d connections", err, b.Len())
	}
}

func TestInterfacesApplyToInstalledConnections(t *testing.T) {
	b, j := newBench(t, 1), manyJoined(1)[0]
	b.SetInterfaces(nil)
	must(t, b.Install(j))
	if b.forwards(j) {
		t.Error("forwarded without an interface")
	}
	b.SetInterfaces(map[netip.Addr]int{j.Flow(Server).Local.Addr(): 1})
	if !b.forwards(j) {
		t.Error("not forwarded")
	}
}

func TestClocksRestartWhenInherited(t *testing.T) {
	b, j := newBench(t, 1), manyJoined(1)[0]
	must(t, b.Install(j))
	for _, inherit := range []func(){b.Inherit, func() { b.SetDeadline(0); renew(b.Path) }} {
		eventually(t, "idle", func() bool { status, _ := b.Read(j); return status.Idle > time.Millisecond })
		before := b.now()
		inherit()
		status, err := b.Read(j)
		if limit := b.now() - before; err != nil || max(status.Idle, status.Silent[Client], status.Silent[Server]) > limit {
			t.Errorf("got %+v, %v; want at most %v", status, err, limit)
		}
	}
}

func BenchmarkInstall100000(b *testing.B) {
	p, all := load(newMachine(b), DefaultCapacity, 1, 1), manyJoined(100_000)
	for b.Loop() {
		must(b, p.Install(all...))
		b.StopTimer()
		p.Remove(all...)
		b.StartTimer()
	}
}

func BenchmarkIngress(b *testing.B) {
	p, j := load(newMachine(b), 1, 1, 1), manyJoined(2)[1]
	// The kernel repeats the program on its own output, so the connection is its own other side.
	j.peers[Server].flow.Local, j.peers[Server].flow.Remote = j.Flow(Client).Remote, j.Flow(Client).Local
	j.peers[Server].timestamps = true
	p.SetInterfaces(map[netip.Addr]int{j.Flow(Server).Local.Addr(): 1})
	must(b, p.Install(j))
	in := j.from(Client, header{flags: flagACK, options: []byte{1, 1, 8, 10, 11: 0}}).bytes()
	b.ResetTimer()
	if verdict, _, err := p.objects.Ingress.Benchmark(in, b.N, b.ResetTimer); err != nil || verdict != verdictRedirect {
		b.Fatal(verdict, err)
	}
}
