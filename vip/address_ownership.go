package vip

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// proto, the letter p, is the protocol number that identifies our addresses (IFA_PROTO, since Linux
// 5.18) and routes. Values above 3 are not reserved by the kernel.
const proto = 'p'

// isOurs reports whether a pen process added the address. If the address has no IFA_PROTO, it goes by
// the label suffix ":pen" of early releases, or by the unusual form: a deprecated address
// without a subnet and with a short lifetime.
func (k kernelAddr) isOurs() bool {
	if k.Proto != 0 {
		return k.Proto == proto
	}
	if k.Prefix.Addr().Is4() && strings.HasSuffix(k.Label, ":pen") {
		return true
	}
	return k.isSingle() && k.Preferred == 0 && k.Valid <= uint32(lifetime/time.Second)
}

// checkForeign returns an error for each target that something other than pen has configured on any
// interface of this machine: the kernel would always answer for it.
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
