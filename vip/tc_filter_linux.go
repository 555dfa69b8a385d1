package vip

import (
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Our filters have the name of the fence's tables, which one process on the machine has claimed.

// A filterHook is one direction of an interface's clsact qdisc.
type filterHook struct {
	index  int
	parent uint32
}

// hooksOf returns the ingress and the egress hook.
func hooksOf(index int) [2]filterHook {
	return [2]filterHook{{index, netlink.HANDLE_MIN_INGRESS}, {index, netlink.HANDLE_MIN_EGRESS}}
}

func device(index int) netlink.Link {
	return &netlink.Device{Index: index}
}

// list returns the tc filters at the hook; none if the interface or its qdisc is missing.
func (h filterHook) list() ([]netlink.Filter, error) {
	all, err := dumpParsed(func() ([]netlink.Filter, error) { return netlink.FilterList(device(h.index), h.parent) })
	if err != nil {
		return nil, fmt.Errorf("list tc filters: %w", err)
	}
	return all, nil
}

func findFilter(all []netlink.Filter, name string) *netlink.BpfFilter {
	for _, f := range all {
		if f, ok := f.(*netlink.BpfFilter); ok && f.Name == name {
			return f
		}
	}
	return nil
}

// attach adds or replaces our tc filter at the hook, and returns the id of its eBPF program. present
// lists the filters that the hook has now.
func (h filterHook) attach(name string, program int, present []netlink.Filter) (id int, err error) {
	if err := ensureClsact(h.index); err != nil {
		return 0, err
	}
	handle := fnv.New32a()
	handle.Write([]byte(name))
	at := netlink.FilterAttrs{
		LinkIndex: h.index,
		Parent:    h.parent,
		Handle:    handle.Sum32() | 1,
		Protocol:  unix.ETH_P_ALL,
		Priority:  1,
	}
	// Take the earliest possible priority, because an earlier filter may keep a packet from reaching
	// ours. Only filters of the same kind and protocol can share a priority.
	for slices.ContainsFunc(present, func(f netlink.Filter) bool {
		return f.Attrs().Priority == at.Priority && (f.Type() != "bpf" || f.Attrs().Protocol != at.Protocol)
	}) {
		at.Priority++
	}
	if old := findFilter(present, name); old != nil {
		at = old.FilterAttrs
	}
	if err := netlink.FilterReplace(&netlink.BpfFilter{FilterAttrs: at, Fd: program, Name: name, DirectAction: true}); err != nil {
		return 0, fmt.Errorf("attach a tc filter (kernel module cls_bpf): %w", err)
	}
	if present, err = h.list(); err != nil {
		return 0, err
	}
	f := findFilter(present, name)
	if f == nil {
		return 0, errors.New("attach a tc filter: another program is removing it")
	}
	return f.Id, nil
}

func (h filterHook) remove(name string) error {
	all, err := h.list()
	if f := findFilter(all, name); f != nil {
		f.Fd = -1
		if err := netlink.FilterDel(f); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENODEV) {
			return fmt.Errorf("delete the tc filter %s: %w", name, err)
		}
	}
	return err
}

// ingressQdiscs returns the kind of the qdisc at the ingress hook, such as clsact or ingress, for each
// interface that has one, by index.
func ingressQdiscs() (map[int]string, error) {
	all, err := dumpParsed(func() ([]netlink.Qdisc, error) { return netlink.QdiscList(nil) })
	if err != nil {
		return nil, fmt.Errorf("list qdiscs: %w", err)
	}
	kinds := map[int]string{}
	for _, q := range all {
		if q.Attrs().Parent == netlink.HANDLE_CLSACT {
			kinds[q.Attrs().LinkIndex] = q.Type()
		}
	}
	return kinds, nil
}

const clsact = "clsact"

// ensureClsact adds a clsact qdisc to the interface if it has none. pen never removes the qdisc, since
// other programs may have come to use it. A qdisc of the kind ingress in its place is an error: it
// would accept the egress filter, and run it at ingress.
func ensureClsact(index int) error {
	err := netlink.QdiscAdd(&netlink.Clsact{
		LinkIndex: index,
		Handle:    netlink.MakeHandle(0xffff, 0),
		Parent:    netlink.HANDLE_CLSACT,
	})
	if err == nil {
		return nil
	}
	kinds, listErr := ingressQdiscs()
	switch kinds[index] {
	case clsact:
		return nil
	case "":
		return errors.Join(fmt.Errorf("add a clsact qdisc (kernel module sch_ingress): %w", err), listErr)
	}
	return errors.New("it has an ingress qdisc; replace that with a clsact qdisc, which takes the same filters")
}

// removeFilters removes the filters of that name from all interfaces.
func removeFilters(name string) error {
	kinds, err := ingressQdiscs()
	if errors.Is(err, unix.EOPNOTSUPP) {
		return nil // a kernel without traffic control
	}
	for index, kind := range kinds {
		if kind != clsact {
			continue
		}
		for _, hook := range hooksOf(index) {
			err = errors.Join(err, hook.remove(name))
		}
	}
	return err
}

// InspectKernelPath reports on the interfaces of the addresses. It changes nothing, and needs no
// privileges.
func InspectKernelPath(cfg Config) ([]InterfaceReport, error) {
	links, have, err := readKernel()
	if err != nil {
		return nil, err
	}
	kinds, err := ingressQdiscs()
	if err != nil {
		return nil, err
	}
	stack, err := dumpParsed(netlink.LinkList)
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	targets, _ := resolveWithoutARP(cfg.Addresses, links, have) // Check reports the missing interfaces
	isOurs := func(f netlink.Filter) bool {
		bpf, ok := f.(*netlink.BpfFilter)
		return ok && strings.Split(bpf.Name, ".")[0] == tableName(cfg.Name)
	}
	var reports []InterfaceReport
	for _, on := range interfacesOf(placementsOf(newAddressSet(cfg.Addresses, targets), links, have)) {
		kind := kinds[on.index]
		r := InterfaceReport{
			Name:           on.name,
			Attached:       kind == clsact,
			ForeignIngress: kind != "" && kind != clsact,
			LRO:            cardsWithLRO(on.index, stack),
		}
		for _, hook := range hooksOf(on.index) {
			all, err := hook.list()
			if err != nil {
				return nil, err
			}
			r.Attached = r.Attached && slices.ContainsFunc(all, isOurs)
		}
		reports = append(reports, r)
	}
	return reports, nil
}
