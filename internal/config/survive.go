package config

import (
	"fmt"
	"net/netip"
	"slices"

	"pen/internal/base/textfmt"
	"pen/state"
)

var transferDrainKeyword = notOriginal(withMaximum(number(state.OptTransferDrain, Arg{Name: "SECONDS", Type: TypeInt, Max: state.MaxTransferDrain},
	"how long the old holder serves its connections after a planned move; 0: reset them")))

var surviveKeyword = notOriginal(onOff(state.OptSurvive, "keep long TCP connections and UDP flows when the holder fails")).
	with(Traits{Side: AtClients, Needs: []Need{NeedSomethingToSurvive}})

// SurviveObstacle returns why no connection of a service could survive, as words that follow "has no
// effect"; empty: the settings allow it.
func SurviveObstacle(s *state.Service, l *Local) string {
	stream := s.Protocol == state.TCP
	switch {
	case !l.Clustered() || len(l.VIPs) == 0:
		return "without a cluster and a vip"
	case Direct(s):
		return "with dsr_if"
	case !stream && s.UDPDNS:
		return "with udp_dns: a flow ends with its replies"
	case stream && s.HTTP.Heads:
		return "with http: only this node knows the state of the requests"
	case stream && s.TLS.Enabled():
		return "with TLS that pen terminates: only this node has its keys"
	case stream && s.ServerTLS.Mode != state.ServerTLSOff:
		return "with ssl_servers: only this node has the keys"
	case s.Source.IsValid() && !slices.Contains(l.Virtual(), s.Source):
		return fmt.Sprintf("with source %v, which is not a virtual address", s.Source)
	case s.Transparent && !s.Source.IsValid():
		return "with transparent: the servers' connections must come from a virtual address"
	}
	if staysOnNode(s.Listen, l) {
		return fmt.Sprintf("with listen %s, which is not a virtual address", s.Listen.Text)
	}
	return ""
}

// CheckSurviveSources returns an error that names the servers that cannot be reached from any virtual
// address. towards chooses the source address for a server; see proxy.SourceTowards.
func CheckSurviveSources(s *state.Service, l *Local, towards func(virtual []netip.Addr, server netip.Addr) netip.Addr) error {
	const some = 4
	var lacking []string
	for i := range s.Servers {
		switch v := &s.Servers[i]; {
		case v.Path():
			lacking = append(lacking, v.Host)
		case v.HasIP() && !s.Source.IsValid() && !towards(l.Virtual(), v.IP).IsValid():
			lacking = append(lacking, v.IP.String())
		}
	}
	slices.Sort(lacking)
	if lacking = slices.Compact(lacking); len(lacking) == 0 {
		return nil
	}
	if n := len(lacking); n > some {
		lacking = append(lacking[:some], fmt.Sprintf("%d more", n-some))
	}
	return fmt.Errorf("no virtual address leads to %s", textfmt.And(lacking))
}

// SurviveSourceAdvice is the remedy for an error of CheckSurviveSources.
const SurviveSourceAdvice = "add a vip in the subnet through which the nodes reach the servers; for a server on a node there is none, and its connections only drain"

// SurviveDropInAdvice returns the commands that give the systemd unit the capabilities for `survive`.
func SurviveDropInAdvice(l *Local) string { return DropInAdvice(l, "survive.conf") }

// staysOnNode reports whether a listener has none of the virtual addresses.
func staysOnNode(listen state.Listen, l *Local) bool {
	a := listen.Addr.Addr()
	isSpecific := a.IsValid() && !listen.Bare() && !a.IsUnspecified()
	return listen.Path() != "" || (isSpecific && !slices.Contains(l.Virtual(), a))
}

// ResetsClients reports whether `survive` lets the next holder reset the connections of s that do not survive.
func ResetsClients(s *state.Service, l *Local) bool {
	return l.Clustered() && len(l.VIPs) > 0 && s.Protocol == state.TCP && !Direct(s) && !staysOnNode(s.Listen, l)
}
