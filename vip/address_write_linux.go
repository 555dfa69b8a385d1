package vip

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// replaceAddress adds or renews the address with the given lifetime. The machine's outgoing
// connections should not use it as their source: for IPv6 it is deprecated from the start (RFC
// 6724), for IPv4 see scopeOn.
func replaceAddress(k kernelAddr, on link, valid time.Duration) error {
	addr := k.Prefix.Addr()
	req := nl.NewNetlinkRequest(unix.RTM_NEWADDR, unix.NLM_F_CREATE|unix.NLM_F_REPLACE|unix.NLM_F_ACK)
	addrAttributes(req, addr, k.Peer, on.Index, k.Prefix.Bits(), unix.IFA_F_NODAD, k.Scope)
	if k.Label != "" && addr.Is4() {
		req.AddData(nl.NewRtAttr(unix.IFA_LABEL, nl.ZeroTerminated(k.Label)))
	}
	// Ask the kernel for no prefix route: that route would outlast an IPv6 address with a lifetime.
	if k.Peer.IsValid() || addr.Is6() {
		req.AddData(nl.NewRtAttr(unix.IFA_FLAGS, nl.Uint32Attr(unix.IFA_F_NODAD|unix.IFA_F_NOPREFIXROUTE)))
	}
	req.AddData(nl.NewRtAttr(ifaProto, []byte{proto}))
	info := nl.IfaCacheInfo{Valid: uint32(valid / time.Second)}
	req.AddData(nl.NewRtAttr(unix.IFA_CACHEINFO, info.Serialize()))
	if _, err := req.Execute(unix.NETLINK_ROUTE, 0); err != nil {
		return fmt.Errorf("add %v to %s: %w", addr, on.Name, err)
	}
	return nil
}

// deleteAddress deletes the address. One that is gone already is no error.
func deleteAddress(k kernelAddr) error {
	req := nl.NewNetlinkRequest(unix.RTM_DELADDR, unix.NLM_F_ACK)
	addrAttributes(req, k.Prefix.Addr(), k.Peer, k.Link, k.Prefix.Bits(), 0, 0)
	_, err := req.Execute(unix.NETLINK_ROUTE, 0)
	if err == nil || errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENODEV) {
		return nil
	}
	return fmt.Errorf("delete %v: %w", k.Prefix.Addr(), err)
}

func addrAttributes(req *nl.NetlinkRequest, addr, peer netip.Addr, index, bits int, flags, scope uint8) {
	head := nl.NewIfAddrmsg(unix.AF_INET)
	if addr.Is6() {
		head.Family = unix.AF_INET6
	} else {
		flags = 0 // IPv4 has no duplicate address detection
		head.Scope = scope
	}
	head.Prefixlen, head.Index, head.Flags = uint8(bits), uint32(index), flags
	req.AddData(head)
	req.AddData(nl.NewRtAttr(unix.IFA_LOCAL, addr.AsSlice()))
	req.AddData(nl.NewRtAttr(unix.IFA_ADDRESS, cmp.Or(peer, addr).AsSlice()))
}

// removeOwnAddresses removes each of addrs that a pen process has added (see isOurs), and returns how
// many. It also undoes putMarkedRoute for addrs. It leaves pen's other addresses alone, because they
// may belong to another cluster on this machine. Addresses of an older configuration expire with their
// lifetime.
func removeOwnAddresses(addrs []netip.Addr) (int, error) {
	have, _, err := readAddresses()
	if err != nil {
		return 0, err
	}
	targets := make([]target, len(addrs))
	for i, a := range addrs {
		targets[i].Addr = a
	}
	var errs []error
	gone := 0
	for _, k := range makePlan(targets, nil, have, false).Remove {
		if err := deleteAddress(k); err != nil {
			errs = append(errs, err)
			continue
		}
		gone++
	}
	for _, a := range addrs {
		removeMarkedRoute(a)
	}
	return gone, errors.Join(errs...)
}

// labelFor returns the configured label of an address, or else the interface's name. With a label
// other than that name, programs such as dnsmasq see the address on a different interface.
func (v *VIP) labelFor(to linkAddr) string {
	for _, a := range v.set.Load().addresses {
		if a.Prefix.Addr() == to.Addr && a.Label != "" {
			return a.Label
		}
	}
	return to.Link.Name
}

// wantedForm returns the address as the kernel should have it.
func (v *VIP) wantedForm(to linkAddr, have []kernelAddr) kernelAddr {
	return kernelAddr{
		Link:   to.Link.Index,
		Prefix: netip.PrefixFrom(to.Addr, v.cfg.Route.prefixLength(to)),
		Peer:   v.cfg.Route.peer(to.Addr),
		Label:  v.labelFor(to),
		Scope:  scopeOn(to.Link.Index, have),
	}
}

// addAddress adds or renews an address, and records whether the kernel accepted it. have is the
// kernel's addresses before the call.
func (v *VIP) addAddress(to linkAddr, have []kernelAddr) error {
	if err := v.recordAddResult(to.Addr, replaceAddress(v.wantedForm(to, have), to.Link, lifetime)); err != nil {
		return err
	}
	v.keepSubnetRoute(to, have)
	return nil
}
