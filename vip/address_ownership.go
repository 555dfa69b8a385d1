package vip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// proto marks our addresses (IFA_PROTO, since Linux 5.18): the letter p. Values
// above 3 are free for anybody.
const proto = 'p'

// labelOf marks our IPv4 addresses where proto is not known. A label has room
// for 15 bytes and begins with the interface's name. Empty: no room.
func labelOf(link string) string {
	if l := link + ":pen"; len(l) <= 15 {
		return l
	}
	return ""
}

// isOurs reports whether a process of ours has added the address. For want of any mark
// (IPv6, or a long name, on an old kernel) the unusual form of it has to do: a
// host's own, about to end, deprecated.
func (k kernelAddr) isOurs() bool {
	if k.Proto != 0 {
		return k.Proto == proto
	}
	if k.Prefix.Addr().Is4() && strings.HasSuffix(k.Label, ":pen") {
		return true
	}
	return k.Prefix.IsSingleIP() && k.Preferred == 0 && k.Valid <= uint32(lifetime/time.Second)
}

// checkForeign finds the targets that somebody else has configured on this machine,
// on whatever interface: the kernel would answer for them always.
func checkForeign(targets []target, links []link, have []kernelAddr) error {
	var errs []error
	for _, t := range targets {
		for _, k := range have {
			if k.Prefix.Addr() != t.Addr || k.isOurs() {
				continue
			}
			where := fmt.Sprintf("interface %d", k.Link)
			if i := slices.IndexFunc(links, func(l link) bool { return l.Index == k.Link }); i >= 0 {
				where = links[i].Name
			}
			how := "permanently"
			if k.Valid != forever {
				how = fmt.Sprintf("for %d s, not by pen", k.Valid)
			}
			errs = append(errs, fmt.Errorf("vip %v: %s has %v %s; a virtual address must not be configured by others", t.Addr, where, k.Prefix, how))
		}
	}
	return errors.Join(errs...)
}
