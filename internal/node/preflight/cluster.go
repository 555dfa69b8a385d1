package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"pen/cluster"
	"pen/internal/base/joined"
	"pen/internal/config"
	"pen/internal/host/program"
	"pen/internal/node/runas"
	"pen/internal/node/self"
	"pen/internal/node/track"
	"pen/vip"
)

// clusterProblems returns what keeps this machine from being a node of the configured cluster.
func clusterProblems(s *subject) (all []config.Problem) {
	l := s.local
	if !l.Clustered() {
		return nil
	}
	addProblem := func(word string, err error) {
		for _, e := range joined.Errors(err) {
			all = append(all, config.Problem{Keyword: word, Err: e})
		}
	}
	if l.ClusterKey != "" {
		_, old, err := cluster.ReadKey(l.ClusterKey)
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w; copy it from another node, or make the first one with pen --genkey", err)
		}
		addProblem("cluster_key", err)
		if old != (cluster.Key{}) {
			err := fmt.Errorf("cluster key: %s has two: whoever has the old one can join until its line is removed on all nodes", l.ClusterKey)
			all = append(all, config.Problem{Keyword: "cluster_key", Err: err, Warning: true})
		}
	}
	if l.Notify != "" && l.NotifyRunAs == "" {
		addProblem("notify", CheckNotify(l.Notify))
	}
	all = append(all, runas.Check(l)...)
	self, err := self.Of(l)
	if err != nil {
		addProblem("peers", err)
		return all
	}
	if !s.SkipInterfaces {
		addProblem("self", checkSelfAddr(l))
	}
	if l.Announce.Program != "" && !self.Witness {
		addProblem("announce", CheckAnnounceProgram(filepath.Join(l.Chroot, l.Announce.Program)))
	}
	if len(l.Virtual()) > 0 && !self.Witness && !s.SkipInterfaces {
		word := "vip"
		if len(l.Anycast) > 0 {
			word = "anycast"
		}
		addresses, gateway := s.Addresses(l)
		for _, e := range joined.Errors(vip.Check(addresses)) {
			all = append(all, config.Problem{Keyword: word, Index: vipOfError(l, e), Err: e})
		}
		if err := checkGateway(l, addresses, gateway); err != nil {
			all = append(all, config.Problem{Keyword: "vip", Err: err, Warning: true})
		}
	}
	if (l.HasHolder() || len(l.Anycast) > 0) && !self.Witness {
		all = append(all, trackProblems(l)...)
	}
	return all
}

// CheckNotify returns an error if this process could not run the `notify` program.
func CheckNotify(file string) error {
	if err := program.Check(file); err != nil {
		return fmt.Errorf("notify: %w", err)
	}
	return nil
}

// CheckNotRouter returns an error if a virtual address is this machine's default router, and nil if the
// routes cannot be read.
func CheckNotRouter(addr netip.Addr) error {
	if isRouter, _ := vip.IsDefaultRouter(addr); isRouter {
		return fmt.Errorf("%s is this machine's default router: a node that takes its address cuts the subnet off; choose a free address", addr)
	}
	return nil
}

// checkGateway returns an error if fallback is configured but this node has no gateway to probe, by
// which it would find out whether it is cut off.
func checkGateway(l *config.Local, addresses vip.Config, gateway vip.Gateway) error {
	if !l.Fallback() || !l.Announce.ByARP() {
		return nil
	}
	err := vip.CheckGateway(addresses, gateway)
	if errors.Is(err, vip.ErrNoGateway) {
		return errors.New("gateway auto: no default route on the interface of the address; when the two peers lose each other, some neighbour has to answer: it is safer to set gateway ADDR to a machine in that subnet that is always on")
	}
	return nil // other errors are reported by vip.Check
}

// vipOfError returns the index of the virtual address that an error names; 0 if it names none or
// all.
func vipOfError(l *config.Local, err error) int {
	words := strings.FieldsFunc(err.Error(), func(r rune) bool { return r == ' ' || r == ',' })
	for _, w := range words {
		w, _, _ = strings.Cut(strings.TrimSuffix(w, ":"), "/")
		ip, bad := netip.ParseAddr(w)
		if i := slices.Index(l.Virtual(), ip); bad == nil && i >= 0 {
			return i
		}
	}
	return 0
}

// checkSelfAddr returns an error if the address given with `self` is not on this machine.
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

// CheckAnnounceProgram returns an error if this process could not run the program of `announce
// exec`.
func CheckAnnounceProgram(file string) error {
	if err := program.Check(file); err != nil {
		return fmt.Errorf("announce exec: %w", err)
	}
	return nil
}

// trackProblems returns what this machine lacks for the tracked checks.
func trackProblems(l *config.Local) []config.Problem {
	_, all := track.NewPlan(l, self.Name(), track.Plan{})
	for i, t := range l.Tracking.Tracks {
		if t.Link == "" {
			continue
		}
		if err := vip.LinkUp(t.Link); err != nil {
			all = append(all, config.Problem{Keyword: "track", Index: i, Err: fmt.Errorf("track %s: %w", t.Summary(), err), Warning: true})
		}
	}
	return all
}
