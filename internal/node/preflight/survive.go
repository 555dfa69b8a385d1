package preflight

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/internal/node/privileges"
	"pen/proxy"
	"pen/state"
	"pen/vip"
)

// surviveProblems returns what this machine lacks for a service with `survive`.
func surviveProblems(c *subject, s *state.Service) []config.Problem {
	if !s.Survive || config.SurviveObstacle(s, c.local) != "" {
		return nil
	}
	if err := CheckSurviveInterfaces(s, c.local); err != nil {
		return problem("survive", fmt.Errorf("survive: %w, so its connections end with their node: %s", err, SurviveInterfaceAdvice))
	}
	if err := config.CheckSurviveSources(s, c.local, proxy.SourceTowards); err != nil {
		return problem("survive", fmt.Errorf("survive: %w, so connections to there end with their node: %s", err, config.SurviveSourceAdvice))
	}
	return nil
}

// CheckSurviveInterfaces returns an error if a TCP service uses a virtual address on the loopback
// interface, where the kernel path never sees its packets.
func CheckSurviveInterfaces(s *state.Service, l *config.Local) error {
	if s.Protocol != state.TCP || l.Announce.ByARP() {
		return nil
	}
	var used []vip.Address
	for _, v := range l.VIPs {
		if a, at := v.Prefix.Addr(), s.Listen.Addr.Addr(); a == s.Source || a == at || s.Listen.Bare() || at.IsUnspecified() {
			used = append(used, vip.Address(v))
		}
	}
	if all := vip.OnLoopback(used); len(all) > 0 {
		return fmt.Errorf("vip %v is on the loopback interface", all[0])
	}
	return nil
}

// SurviveInterfaceAdvice is the remedy for an error of CheckSurviveInterfaces.
const SurviveInterfaceAdvice = "add `dev INTERFACE` to the vip, with the interface on which its packets arrive"

// surviveCapabilityWarnings warns if the kernel path could not be loaded: by the user who runs the
// check, or, if that is root, by the systemd unit.
func surviveCapabilityWarnings(c *subject) []config.Problem {
	l, v := c.local, c.view
	at := slices.IndexFunc(v.Services, func(s *state.Service) bool {
		return s.Survive && s.Protocol == state.TCP && config.SurviveObstacle(s, l) == ""
	})
	if at < 0 {
		return nil
	}
	_, noServiceUser := privileges.Lookup(serviceUser)
	var who string
	switch {
	case unitGrantsBPF(unitDirs, l.Instance.Unit()):
		return nil
	case len(privileges.MissingForSurvive()) > 0:
		who = "this user"
	case noServiceUser == nil && l.User == "" && os.Geteuid() == 0:
		who = "the service"
	default:
		return nil
	}
	err := fmt.Errorf("survive: %s lacks CAP_BPF and CAP_PERFMON, so TCP connections would end with their node; for the service: %s", who, config.SurviveDropInAdvice(l))
	return []config.Problem{{Service: v.Services[at].Name, Keyword: "survive", Err: err}}
}

// unitDirs are where systemd looks for units and their drop-ins.
var unitDirs = []string{"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"}

var grantsBPF = regexp.MustCompile(`(?m)^\s*AmbientCapabilities\s*=[^~\n]*\bCAP_BPF\b`)

// unitGrantsBPF reports whether a file of the unit, or of its template, gives it CAP_BPF.
func unitGrantsBPF(dirs []string, unit string) bool {
	names := []string{unit}
	if template, _, ok := strings.Cut(unit, "@"); ok {
		names = append(names, template+"@")
	}
	for _, dir := range dirs {
		for _, name := range names {
			file := filepath.Join(dir, name+".service")
			dropIns, _ := filepath.Glob(file + ".d/*.conf") // the pattern is valid
			for _, file := range append(dropIns, file) {
				if text, err := os.ReadFile(file); err == nil && grantsBPF.Match(text) {
					return true
				}
			}
		}
	}
	return false
}
