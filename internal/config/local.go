package config

import (
	"net/netip"
	"time"

	"pen/internal/host/instance"
	"pen/state"
)

// Local are the settings of this process alone. They are never replicated.
// Keywords and options of kind Local set them.
type Local struct {
	Foreground bool
	AllowExit  bool // -X: the control port may end the process
	ASCII      bool // traffic dumps as text
	// AbortOnError has the process end with a core file when a part of it fails.
	AbortOnError bool
	Debug        int
	Control      string // as given: [host:]port or a path; empty: no control port
	Metrics      string // [host:]port for Prometheus; empty: none
	Web          string // [host:]port of the page for browsers; empty: none
	WebCert      string // certificate and key of that port in one file; empty: no TLS
	WebAnonymous string // what its users may do without a token: none or read; empty: read
	Tokens       string // file with the tokens for the control port and the page; empty: none
	Anonymous    string // access level of TCP control clients without a token; empty: all
	User         string
	Chroot       string
	PidFile      string
	DataDir      string // empty: the state is kept in memory only
	WebStats     string // HTML status file
	Log          string // request log: a file or HOST:PORT, see NetworkLog
	AccessLog    string // a file, LogToStderr, LogToSyslog, or what SyslogReceiver reads
	AccessJSON   bool   // instead of logfmt
	File         string // -F

	Instance instance.Name // --instance

	NotifyServers string // program to run when a server goes down or comes back

	StoredConfig bool     // the shared settings come from revisions
	Allowed      []string // the arguments of each allow_local

	// Programs are the health check programs named by this node's file and command line. No other
	// program is run, whatever the replicated state says.
	Programs []string
	// PublicFiles are the error pages and ACME challenge directories that this node's file and command
	// line name. No others are served, whatever the replicated state says.
	PublicFiles []string
	// PasswordUses are the uses of health check passwords and ACME keys that this node's file and command
	// line name. No other use is allowed, whatever the replicated state says.
	PasswordUses []state.PasswordUse

	// StartLines holds the start-only lines (control, user, ...) that came from configuration
	// files, by keyword. Write saves only these: command-line options will be given again at the
	// next start.
	StartLines map[string]string

	// Mentioned records which settings the file and the command line name; nil: no file was read.
	// Write omits defaults that neither names.
	Mentioned *Mentioned

	// Tracking is what this node must pass to hold the virtual addresses.
	Tracking Tracking

	// Machine is what a lookup must know of this machine; nil: nothing is known.
	Machine *Machine

	Membership
}

// Membership holds the node's cluster settings. A reload can change Peers, VIPs, Heartbeat and Preempt;
// the others need a restart.
type Membership struct {
	Cluster    string // its name; empty: a standalone node
	ClusterKey string // the file
	Peers      []Peer
	Self       netip.AddrPort // invalid: the peer that has a local address; in a Plan the port is set
	VIPs       []VIP
	Anycast    []netip.Addr
	Announce   Announce
	Heartbeat  time.Duration // timing; 0: DefaultHeartbeat, see Timing
	Preempt    time.Duration // 0: never
	QuorumLoss string        // hold, fallback; empty: see Fallback
	Gateway    string        // auto, none, or addresses separated by blanks; empty: auto
	Notify     string        // program to run when this node's role changes

	NotifyRunAs string // the user who runs Notify; empty: this process's user
}

// Clustered reports whether the node belongs to a cluster.
func (m Membership) Clustered() bool { return m.Cluster != "" }

// Peer is a node of the cluster.
type Peer struct {
	Addr     netip.AddrPort
	Witness  bool
	Priority int
}

// VIP is a virtual address: the address with the length of its subnet, and the
// interface and the label if they were named.
type VIP struct {
	Prefix netip.Prefix
	Link   string
	Label  string
}

// Defaults of the cluster settings.
const (
	DefaultClusterPort = 7950
	DefaultClusterDir  = "/var/lib/pen" // data_dir
	DefaultClusterKey  = "cluster.key"  // beside the configuration file
)
