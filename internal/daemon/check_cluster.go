package daemon

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	"pen/cluster"
	"pen/internal/config"
	"pen/internal/program"
	"pen/internal/self"
	"pen/vip"
)

// clusterProblems tells what on this machine stands in the way of being the node of a
// cluster that the settings describe.
func clusterProblems(l *config.Local) (all []config.Problem) {
	doubt := func(word string, err error) {
		for _, e := range splitErrors(err) {
			all = append(all, config.Problem{Keyword: word, Err: e})
		}
	}
	if l.ClusterKey != "" {
		_, old, err := cluster.ReadKey(l.ClusterKey)
		doubt("cluster_key", err)
		if old != (cluster.Key{}) {
			err := fmt.Errorf("cluster key: %s has two: whoever has the old one can join until its line is removed on all nodes", l.ClusterKey)
			all = append(all, config.Problem{Keyword: "cluster_key", Err: err, Warning: true})
		}
	}
	if l.Notify != "" {
		doubt("notify", checkNotify(l.Notify))
	}
	self, err := self.Of(l)
	if err != nil {
		doubt("peers", err)
		return all
	}
	doubt("self", checkSelfAddr(l))
	if len(l.VIPs) > 0 && !self.Witness {
		for _, e := range splitErrors(vip.Check(vipConfig(l, slog.New(slog.DiscardHandler)))) {
			all = append(all, config.Problem{Keyword: "vip", Index: vipOfError(l, e), Err: e})
		}
		if err := checkGateway(l); err != nil {
			all = append(all, config.Problem{Keyword: "vip", Err: err, Warning: true})
		}
	}
	return all
}

// checkNotify tells why this process could not run the program of `notify`.
func checkNotify(file string) error {
	if err := program.Check(file); err != nil {
		return fmt.Errorf("notify: %w", err)
	}
	return nil
}

// checkGateway tells that a node of two would find nobody to ask whether it is cut off.
func checkGateway(l *config.Local) error {
	if !l.Fallback() {
		return nil
	}
	err := vip.CheckGateway(vipConfig(l, slog.New(slog.DiscardHandler)), gatewayOf(l))
	if errors.Is(err, vip.ErrNoGateway) {
		return errors.New("gateway auto: no default route on the interface of the address; when the two peers lose each other, some neighbour has to answer: say gateway ADDR, a machine of that subnet that is always on, which is surer")
	}
	return nil // what else is wrong has been told
}

// vipOfError finds the virtual address that an error names; the first if it names
// none or all.
func vipOfError(l *config.Local, err error) int {
	words := strings.FieldsFunc(err.Error(), func(r rune) bool { return r == ' ' || r == ',' })
	for _, w := range words {
		w, _, _ = strings.Cut(strings.TrimSuffix(w, ":"), "/")
		ip, bad := netip.ParseAddr(w)
		if i := slices.IndexFunc(l.VIPs, func(v config.VIP) bool { return v.Prefix.Addr() == ip }); bad == nil && i >= 0 {
			return i
		}
	}
	return 0
}

// checkSelfAddr tells that the address that names this node is another machine's.
func checkSelfAddr(l *config.Local) error {
	if !l.Self.IsValid() {
		return nil
	}
	addrs, err := self.Addresses()
	if err == nil && !slices.Contains(addrs, l.Self.Addr()) {
		return fmt.Errorf("self %s: no interface of this machine has this address", l.Self.Addr())
	}
	return err
}
