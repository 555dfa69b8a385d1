package vip

import (
	"errors"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// dumpTries is how often a dump is repeated that something interrupted.
const dumpTries = 3

// dump asks the kernel for all that it has of a kind. While others change the same list,
// as containers and kube-proxy do by the hundred, the kernel says that something may
// be missing. Then all answers together count: what none of them has is hardly there,
// and the next look is soon. whole is false for those.
func dump(request func() *nl.NetlinkRequest, kind uint16) (messages [][]byte, whole bool, err error) {
	for range dumpTries {
		some, err := request().Execute(unix.NETLINK_ROUTE, kind)
		if err == nil {
			return some, true, nil
		}
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			return nil, false, err
		}
		messages = append(messages, some...)
	}
	return messages, false, nil
}

// dumpParsed is dump for lists that the netlink package reads: what came counts.
func dumpParsed[T any](list func() ([]T, error)) (all []T, err error) {
	for range dumpTries {
		some, err := list()
		if err == nil {
			return some, nil
		}
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}
