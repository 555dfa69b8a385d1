package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// A tableClaim is the exclusive right to the nftables tables of one name. It is an abstract Unix
// socket, which belongs to the network namespace as the tables do, and ends with its process.
type tableClaim struct {
	name string
	lock *net.UnixConn // reserves the table name; nil: it could not be opened, so the name is not locked
}

// maxSameName bounds the clusters of one name on a machine.
const maxSameName = 16

func lockAddr(table string) *net.UnixAddr {
	return &net.UnixAddr{Net: "unixgram", Name: "@pen/nftables/" + table}
}

// lockTable claims that table. It returns EADDRINUSE if a running process has it.
func lockTable(name string) (tableClaim, error) {
	lock, err := net.ListenUnixgram("unixgram", lockAddr(name))
	return tableClaim{name, lock}, err
}

func (c tableClaim) release() {
	if c.lock != nil {
		_ = c.lock.Close() // a close error is harmless, since nothing was written
	}
}

// isClaimed reports whether a running process has that table, without getting in the way of one
// that is about to claim it.
func isClaimed(table string) bool { return isBound(lockAddr(table)) }

func isBound(lock *net.UnixAddr) bool {
	c, err := net.DialUnix("unixgram", nil, lock)
	if err == nil {
		_ = c.Close() // a close error is harmless, since nothing was written
	}
	return err == nil
}

// claimTable claims the first free table name of a cluster: pen_shop, or pen_shop.2 and so on beside
// another cluster of that name. A table that fences an address which a killed process has left in the
// kernel is not free. The caller must have removed its own addresses from the kernel.
func claimTable(cluster string) (tableClaim, error) {
	tables := listFenceTables()
	// An error is unlikely, since the caller has just read the kernel's addresses. After an error, any
	// table name that is not locked counts as free.
	have, _, _ := readAddresses()
	var present []netip.Addr
	for _, k := range have {
		if k.isOurs() {
			present = append(present, k.Prefix.Addr())
		}
	}
	for n := 1; n <= maxSameName; n++ {
		name := tableName(cluster)
		if n > 1 {
			name = fmt.Sprintf("%s.%d", name, n)
		}
		if slices.ContainsFunc(tables, func(t fenceTable) bool {
			_, ok := t.firstOf(present)
			return ok && t.name == name
		}) {
			continue
		}
		if claim, err := lockTable(name); !errors.Is(err, unix.EADDRINUSE) {
			// After any other error, go on without the lock, which only protects other clusters.
			return claim, nil
		}
	}
	return tableClaim{}, fmt.Errorf("nftables table %s: %d clusters of this name run on this machine; give this one another name", tableName(cluster), maxSameName)
}

// checkOtherClusters returns an error if a cluster of another name runs on this machine with one of
// addrs. Each one's fence would drop the packets of the other.
func checkOtherClusters(cluster string, addrs []netip.Addr) (err error) {
	for _, t := range listFenceTables() {
		base, _, _ := strings.Cut(t.name, ".")
		if addr, ok := t.firstOf(addrs); ok && base != tableName(cluster) && isClaimed(t.name) {
			err = errors.Join(err, fmt.Errorf("vip %v: a running pen of another cluster has this address (nftables table %s); stop it first", addr, t.name))
		}
	}
	return err
}

// A fenceTable is the fence of any pen process on this machine, running or not.
type fenceTable struct {
	name  string
	addrs []netip.Addr // the addresses whose packets the fence drops while it is closed
}

// firstOf returns the first of addrs that the table names.
func (t fenceTable) firstOf(addrs []netip.Addr) (netip.Addr, bool) {
	for _, a := range addrs {
		if slices.Contains(t.addrs, a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// listFenceTables returns the fences in the kernel; none if nftables cannot be read. It goes by the
// form of the rules, so that an operator's table with a similar name is not taken for one.
func listFenceTables() (all []fenceTable) {
	f := newFence("", nil, 0)
	defer f.disconnect()
	for _, t := range f.listTables() {
		if t.Family != nftables.TableFamilyINet ||
			(t.Name != TablePrefix &&
				!strings.HasPrefix(t.Name, TablePrefix+"_") &&
				!strings.HasPrefix(t.Name, TablePrefix+".")) {
			continue
		}
		found := fenceTable{name: t.Name}
		rules, _ := f.conn.GetRules(t, &nftables.Chain{Name: "in", Table: t})
		for _, r := range rules {
			if addr, ok := f.droppedBy(r); ok {
				found.addrs = append(found.addrs, addr)
			}
		}
		if len(found.addrs) > 0 {
			all = append(all, found)
		}
	}
	return all
}

// listTables returns the tables of all programs; none if nftables cannot be read.
func (f *fence) listTables() []*nftables.Table {
	if f.dial() != nil || f.limitRequest() != nil {
		return nil
	}
	tables, _ := f.conn.ListTables()
	return tables
}

// droppedBy returns the address whose packets r drops while the fence is closed. It returns false
// unless r has the comparison and the lookup in a pass set that addRule's rules have.
func (f *fence) droppedBy(r *nftables.Rule) (netip.Addr, bool) {
	// Ignore the expressions that read the packet: if nft has restored the rule from a saved ruleset,
	// it reads the address a second time before the lookup.
	steps := slices.DeleteFunc(slices.Clone(r.Exprs), func(e expr.Any) bool {
		_, reads := e.(*expr.Payload)
		return reads
	})
	if len(steps) < 3 {
		return netip.Addr{}, false
	}
	tail := steps[len(steps)-3:] // a fence rule ends with a comparison, a set lookup and a drop
	match, isMatch := tail[0].(*expr.Cmp)
	unless, isLookup := tail[1].(*expr.Lookup)
	// "pass4" and "pass6" are the names of the sets in rulesets that were saved with early releases.
	// Ours cannot have these names, because their flags differ: such a ruleset would not load over our
	// tables.
	passSets := []string{f.pass4.Name, f.pass6.Name, "pass4", "pass6"}
	if !isMatch || !isLookup || !unless.Invert || !slices.Contains(passSets, unless.SetName) {
		return netip.Addr{}, false
	}
	return netip.AddrFromSlice(match.Data)
}
