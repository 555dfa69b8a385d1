//go:build linux

package main

import (
	"bytes"
	_ "embed"
	"net/netip"
	"os"
	"path/filepath"
	"text/template"

	"pen/bench/internal/report"
)

//go:embed configs.tmpl
var configText string

var configs = template.Must(template.New("configs").Parse(configText))

// An instance is one proxy, or one node of a cluster. The templates read its fields.
type instance struct {
	benchmark
	contender
	ID      string
	Listen  netip.AddrPort
	Servers []netip.AddrPort
	Reloads int // so far

	Number  int          // of the cluster
	Addr    netip.Addr   // of the node
	Members []netip.Addr // all nodes of the cluster

	dir  string
	pids []int
}

func (j job) newInstance(c contender, id string, listen netip.AddrPort) *instance {
	return &instance{benchmark: j.Case, contender: c, ID: id, Listen: listen, Servers: j.servers(), dir: j.Dir}
}

// Side returns the proxy's second service, which gets the bursts. It has a server of its own, so that
// no timed request waits for a busy server.
func (in *instance) Side() *instance {
	side := *in
	side.Listen = netip.AddrPortFrom(localhost, in.Listen.Port()+2000)
	side.Servers = []netip.AddrPort{netip.AddrPortFrom(localhost, in.Listen.Port()+3000)}
	return &side
}

// ChecksPasswords reports whether the instance has restrictions. Its peer is a pen without them.
func (in *instance) ChecksPasswords() bool { return in.Password && in.Role != report.Peer }

// HashesKey reports whether the instance balances by a key. Its peer is a pen that is sticky by address.
func (in *instance) HashesKey() bool { return in.Keys > 0 && in.Role != report.Peer }

// Diverts reports whether the instance has `divert` lines. Its peer is a pen with a route instead.
func (in *instance) Diverts() bool { return in.Divert && in.Role != report.Peer }

// Users writes the file for `auth basic`, and returns its name.
func (in *instance) Users() (string, error) { return in.configure("users") }

// Groups returns the names of a cluster's groups of servers.
func (*instance) Groups() []string { return []string{"shop", "api", "static"} }

// Priority returns the node's priority in VRRP.
func (in *instance) Priority() int { return 200 - int(in.Addr.As4()[3]) }

// File returns the absolute name of one of the instance's files.
func (in *instance) File(name string) string { return filepath.Join(in.dir, in.ID+"."+name) }

// configure writes a template to a file, and returns the file's name.
func (in *instance) configure(name string) (string, error) {
	var text bytes.Buffer
	if err := configs.ExecuteTemplate(&text, name, in); err != nil {
		return "", err
	}
	file := in.File(name)
	return file, os.WriteFile(file, text.Bytes(), 0o644)
}
