package checks

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"pen/internal/base/inet"
	"pen/internal/config"
	"pen/state"
)

// control reports a control port that is open to everyone or can not be bound.
func (c *checkRun) control() { c.ownPort("control", c.Local.Control) }

// httpPort checks the address of the metrics or web port, also for conflicts with the other management
// ports.
func (c *checkRun) httpPort(word, text string) {
	if text == "" {
		return
	}
	at := position{"", word, 0}
	if err := config.CheckPort(text); err != nil {
		c.errorf(at, "%s: %v", word, err)
		return
	}
	c.ownPort(word, text)
	l, ok := config.ManagementAddress(text)
	if other, known := config.ManagementAddress(c.Local.Control); ok && known && other.Path() == "" && addrsConflict(l, other) {
		c.errorf(at, "%s %s conflicts with the control port", word, text)
	}
	if other, known := config.ManagementAddress(c.Local.Metrics); word != "metrics" && ok && known && addrsConflict(l, other) {
		c.errorf(at, "%s %s conflicts with the metrics port; %s also serves them at /metrics", word, text, word)
	}
}

// ownPort checks the address of the control, metrics or web port.
func (c *checkRun) ownPort(word, text string) {
	at := position{"", word, 0}
	if text == "" {
		return
	}
	if err := config.CheckListen(text); err != nil {
		c.errorf(at, "%s: %v", word, err)
		return
	}
	l, ok := config.ManagementAddress(text)
	if !ok || l.Path() != "" {
		return
	}
	if !l.Addr.Addr().IsLoopback() && !c.Local.StoredConfig {
		c.unreachablePort(word, text)
	}
	for _, s := range c.View.Services {
		if s.Protocol == state.TCP &&
			slices.ContainsFunc(c.Local.BoundAddrs(config.OnPort(s, l.Addr.Port()).Listen), func(other state.Listen) bool {
				return addrsConflict(l, other)
			}) {
			c.errorf(at, "%s %s is already used by service %s", word, text, s.Name)
		}
	}
	if c.Local.IsVirtual(l.Addr.Addr()) {
		c.errorf(at, "%s %s is on a virtual address, which is not always this node's", word, text)
	}
	if c.Local.Clustered() &&
		slices.ContainsFunc(c.Local.Peers, func(p config.Peer) bool {
			return addrsConflict(l, state.Listen{Text: text, Addr: p.Addr})
		}) {
		c.errorf(at, "%s %s conflicts with the cluster port", word, text)
	}
}

// unreachablePort reports a management port on the network if control_acl permits no other machine.
func (c *checkRun) unreachablePort(word, text string) {
	at, name := position{"", word, 0}, c.View.Global.ControlACL
	list := c.View.List(name)
	switch {
	case list == nil: // checkRun.list reports it
	case len(list.Entries) == 0 && word == "control": // the operator would be locked out
		c.errorf(at, "%s %s is open to the network, and control_acl is list %v, which is empty", word, text, name)
	case len(list.Entries) == 0:
		c.warnf(at, "%s %s answers only on loopback: control_acl is list %v, which is empty", word, text, name)
	case !slices.ContainsFunc(list.Entries, func(e state.ACLEntry) bool { return e.Permit }):
		c.warnf(at, "%s %s answers only on loopback: control_acl is list %v, which has no permit entry", word, text, name)
	}
}

// controlLoopback warns about an allow list in control_acl that omits 127.0.0.1, and so locks out local
// commands and ssh tunnels. It is silent if this file has management ports on the network and none
// accepts loopback clients. A file without such ports gets the warning, since they may be in the node's
// other file.
func (c *checkRun) controlLoopback() {
	loopback, list := netip.AddrFrom4([4]byte{127, 0, 0, 1}), c.View.Global.ControlACL
	entries := config.EntriesOf(c.View, list)
	if len(entries) == 0 ||
		!entries[len(entries)-1].Permit ||
		c.View.Permits(list, loopback, func(netip.Addr) string { return "" }) {
		return
	}
	var bound []netip.Addr
	for _, text := range []string{c.Local.Control, c.Local.Metrics, c.Local.Web} {
		if l, ok := config.ManagementAddress(text); ok && l.Path() == "" {
			bound = append(bound, l.Addr.Addr())
		}
	}
	if len(bound) == 0 || slices.ContainsFunc(bound, func(a netip.Addr) bool { return inet.Covers(a, loopback) }) {
		c.warnf(position{word: "control_acl"}, "control_acl %v denies 127.0.0.1, and so this machine and ssh tunnels to it: add `acl %[1]v permit 127.0.0.1`", list)
	}
}

// logs reports invalid or conflicting log targets.
func (c *checkRun) logs() {
	if config.NetworkLog(c.Local.Log) {
		if _, port, err := net.SplitHostPort(c.Local.Log); err != nil || port == "" {
			c.errorf(position{word: "log"}, "log %s: expected a file name or HOST:PORT (an IPv6 address in brackets)", c.Local.Log)
		}
	}
	if c.Local.AccessLog == config.LogToStderr && !c.Local.Foreground {
		c.errorf(position{word: "access_log"}, "access_log stderr: in the background there is no standard error; use foreground (-f), syslog or a file")
	}
	if c.Local.Log != "" && c.Local.Log == c.Local.AccessLog {
		c.errorf(position{word: "access_log"}, "access_log and log cannot share %s: their lines would be mixed", c.Local.Log)
	}
	c.accessLogLikeReceiver()
}

// fileLikeReceiver matches NAME:DIGITS, also after a scheme or nginx's prefix. A name with a directory is
// plainly a file.
var fileLikeReceiver = regexp.MustCompile(`^(?:[a-z]+://|syslog:server=)?([^/\\]+:[0-9]+)$`)

// accessLogLikeReceiver warns about an access log whose file name looks like HOST:PORT. The operator
// probably means a host, since `log` reads such an argument that way.
func (c *checkRun) accessLogLikeReceiver() {
	target := c.Local.AccessLog
	if m := fileLikeReceiver.FindStringSubmatch(target); m != nil {
		c.warnf(position{word: "access_log"}, "access_log %s names a file; to send the lines to that host, write access_log syslog udp://%s", target, m[1])
	}
}

// storedConfig reports the shared settings in the file or command line of a node with stored_config.
func (c *checkRun) storedConfig(statements []config.Statement) {
	if !c.Local.StoredConfig {
		return
	}
	var errs config.Errors
	for i := range statements {
		if s := &statements[i]; s.Keyword.Kind == config.KindReplicated &&
			!s.Stored &&
			s.Context != config.InControl && // this error would hide what is really wrong with a command
			!s.Inherited &&
			len(errs) < config.MaxErrors {
			errs = append(errs, &config.Error{Pos: s.Pos, What: s.Keyword.Name + " is a shared setting: with stored_config it belongs in the file that you give to penctl apply"})
		}
	}
	c.findings = append(c.findings, errs.Findings()...)
	if at := c.Local.Control; at != "" && !strings.Contains(at, "/") {
		c.warnf(position{word: "control"}, "penctl apply needs a Unix socket, so it does not work on this node")
	}
}

// localLinesIn warns of the lines of a site's file that `penctl apply` would refuse.
func localLinesIn(file []config.Statement) (r config.Report) {
	for i := range file {
		if s := &file[i]; s.Keyword.Kind == config.KindLocal && len(r) < config.MaxErrors {
			r = append(r, config.Finding{
				File: s.Pos.File, Line: s.Pos.Line, Column: s.Pos.Column, Severity: config.SeverityWarning,
				What: s.Keyword.Name + " is a setting of the node, which penctl apply refuses: it belongs in each node's own file",
			})
		}
	}
	return r
}
