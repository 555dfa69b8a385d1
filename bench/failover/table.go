//go:build linux

package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/internal/node/records"
	"pen/proxy"
	"pen/proxy/kernelpath"
)

// tableCase is the name by which -run selects this measurement.
const tableCase = "table"

// tables is what it costs a new standby to get the table of promoted connections, by its size.
type tables []tableRow

type tableRow struct {
	Size   int             `json:"size"`
	Took   []time.Duration `json:"took_ns"`
	Heap   int64           `json:"heap"`   // bytes, of the standby
	Kernel int64           `json:"kernel"` // bytes, of its maps
}

// measureTables sends tables from one node of package cluster to another, which writes them into
// its kernel path as the daemon does. The records are made up, and both nodes are in this process:
// a pen needs two open files for each connection that it may have, which limits real ones to about
// 9,000 on many machines.
func measureTables(ctx context.Context, sizes []int, rounds int, progress io.Writer) (all tables, err error) {
	dir, err := os.MkdirTemp("", "pen-table-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	ctx, stop := context.WithTimeout(ctx, 2*time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	nodes, err := startNodes(ctx, dir, &running)
	if err != nil {
		return nil, err
	}
	from, to, receiver := records.New(nodes[0]), records.New(nodes[1]), &standby{}
	to.Subscribe(records.Surviving, receiver)
	running.Go(func() { from.Run(ctx) })
	running.Go(func() { to.Run(ctx) })
	var id cluster.ID
	met := func() bool {
		for peer, err := range nodes[0].RecordPeers() {
			if id = peer; err == nil && peer.String() == nodes[1].ID() {
				return true
			}
		}
		return false
	}
	if err := wait.Until(ctx, 10*time.Millisecond, met); err != nil {
		return nil, fmt.Errorf("the nodes do not find each other: %w", err)
	}
	for _, size := range sizes {
		row := tableRow{Size: size}
		for range rounds {
			if err := row.measure(ctx, from.Table(records.Surviving), id, receiver); err != nil {
				return nil, fmt.Errorf("a table of %d: %w", size, err)
			}
		}
		fmt.Fprintf(progress, "a table of %d: %v\n", size, row.Took)
		all = append(all, row)
	}
	return all, nil
}

// startNodes runs three nodes until ctx ends.
func startNodes(ctx context.Context, dir string, running *sync.WaitGroup) (nodes []*cluster.Node, err error) {
	key := filepath.Join(dir, "key")
	if err := writeKey(key); err != nil {
		return nil, err
	}
	for i := range 3 {
		n, err := openNode(nodeOrders{Index: i, Dir: filepath.Join(dir, fmt.Sprint(i)), Key: key})
		if err != nil {
			return nil, err
		}
		running.Go(func() {
			_ = n.Run(ctx) // its end is seen by who waits for it
			_ = n.Close()
		})
		nodes = append(nodes, n)
	}
	return nodes, nil
}

// measure sends the table once, to a data plane that has nothing yet.
func (r *tableRow) measure(ctx context.Context, table *records.Table, id cluster.ID, to *standby) error {
	for i := range r.Size {
		table.Put(madeUpRecord(i))
	}
	heap, kernel := liveHeap(), mapMemory()
	path, err := kernelpath.Load(kernelpath.DefaultCapacity)
	if err != nil {
		return err
	}
	defer path.Close()
	p := proxy.New(proxy.Options{Survival: &proxy.Survival{
		Publish: func(string, []byte) {}, Withdraw: func(string) {}, ForgetFlows: func([]inet.Flow) {},
		AdmitFlows: func(_, _ []inet.Flow) {},
	}})
	p.SetKernelPath(path)
	to.Store(p)
	defer to.Store(nil)

	began := time.Now()
	table.Open()
	err = table.Confirm(ctx, id)
	r.Took = append(r.Took, time.Since(began))
	if err == nil && path.Len() != r.Size {
		err = fmt.Errorf("the standby's kernel has %d connections", path.Len())
	}
	r.Heap, r.Kernel = liveHeap()-heap, mapMemory()-kernel
	table.Close()
	return errors.Join(err, table.Confirm(ctx, id))
}

// madeUpRecord is the record of a promoted connection, in the encoding that nodes exchange.
func madeUpRecord(i int) (key string, value []byte) {
	const promoted, version, numbers = "\x01", 1, 23
	at := func(third, fourth byte, port int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, third, fourth}), uint16(port))
	}
	client := inet.Flow{Local: at(0, 10, 443), Remote: netip.AddrPortFrom(newClient(i), 40000)}
	server := inet.Flow{Local: at(1, 10, 2048+i/3), Remote: at(1, byte(1+i%3), 443)}
	value = []byte{version}
	for _, flow := range []string{client.Key(), server.Key()} {
		value = append(append(append(value, byte(len(flow))), flow...), make([]byte, numbers)...)
	}
	address, _ := client.Remote.MarshalBinary()
	for _, n := range []int64{int64(i % 3), time.Now().UnixMicro(), 1e6, 2e6, 1000, 4000, int64(len(address)), int64(len(plainService.name))} {
		value = binary.AppendVarint(value, n)
	}
	return promoted + client.Key(), append(append(value, address...), plainService.name...)
}

// standby passes a table on to a data plane.
type standby struct{ atomic.Pointer[proxy.Proxy] }

func (s *standby) Replace(_ cluster.ID, all []records.Record) error {
	return s.Load().MirrorAll(survivalRecords(all))
}

func (s *standby) Apply(_ cluster.ID, put []records.Record, deleted []string) error {
	return s.Load().Mirror(survivalRecords(put), deleted)
}

func (*standby) Ended(cluster.ID, bool) {}

func survivalRecords(all []records.Record) []proxy.SurvivalRecord {
	converted := make([]proxy.SurvivalRecord, len(all))
	for i, r := range all {
		converted[i] = proxy.SurvivalRecord(r)
	}
	return converted
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // pools are emptied in two steps
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

// mapMemory is what the kernel charges for the eBPF maps and programs of this process.
func mapMemory() (bytes int64) {
	files, _ := filepath.Glob("/proc/self/fdinfo/*")
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if _, rest, ok := strings.Cut(string(text), "memlock:"); ok {
			var n int64
			_, _ = fmt.Sscan(rest, &n)
			bytes += n
		}
	}
	return bytes
}

// String is the section of the report; empty if nothing was measured.
func (t tables) String() string {
	if len(t) == 0 {
		return ""
	}
	var b strings.Builder
	b.WriteString("\nThe time until a new standby has the table in its kernel, and the memory that the table takes there. " +
		"The records are made up, and both nodes are in one process, with TLS between them.\n\n" +
		"| connections | median, ms | longest, ms | in `pen`, MB | in the kernel, MB |\n| ---: | ---: | ---: | ---: | ---: |\n")
	for _, row := range t {
		took := slices.Sorted(slices.Values(row.Took))
		fmt.Fprintf(&b, "| %d | %.0f | %.0f | %.1f | %.1f |\n", row.Size, ms(took[(len(took)-1)/2]), ms(slices.Max(took)), float64(row.Heap)/1e6, float64(row.Kernel)/1e6)
	}
	return b.String()
}
