package facts

import "strings"

// Problem is a present condition that the operator should fix. The page, `top`, `doctor`, the API
// and the metric pen_problem all show the same list of them. What an operator has asked for, such
// as a drain, is no problem unless it leaves clients unserved.
type Problem struct {
	Kind    Kind   `json:"kind"`
	Severe  bool   `json:"severe"`            // clients are not served
	Node    string `json:"node,omitempty"`    // the cluster node that it is about
	Service string `json:"service,omitempty"` // empty: it is about the node or its cluster
	Server  string `json:"server,omitempty"`  // the server's number
	Text    string `json:"text"`              // what is wrong; see Detail
	Why     string `json:"why,omitempty"`     // why that matters
	Fix     string `json:"fix,omitempty"`     // the command, or what else to do

	// File and Expires, in Unix time, identify the certificate that it is about.
	File    string `json:"file,omitempty"`
	Expires int64  `json:"expires,omitempty"`

	// Check is the name under which `doctor` lists it; empty: its Kind.
	Check string `json:"check,omitempty"`
	// Advice says that this may well be intended. Then only `doctor` mentions it.
	Advice bool `json:"-"`
	// Impairment is why the node should leave the virtual addresses to one without this problem;
	// empty: it need not. Nodes compare these texts, so they must not change.
	Impairment string `json:"-"`
	// IPv6 says that the address on which the firewall drops a service is of that family.
	IPv6 bool `json:"-"`
}

// Detail returns Text without the node. The text about a cluster member begins with its name, for
// scripts that read no other key.
func (p Problem) Detail() string { return strings.TrimPrefix(p.Text, "node "+p.Node+" ") }

// String returns the problem in one line, with its node and service.
func (p Problem) String() string {
	var parts []string
	for _, part := range []string{p.Node, p.Service, p.Detail()} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return strings.Join(parts, ": ")
}

// Kind is the stable name of a kind of problem, for scripts and alerts. A new kind needs no alert rule:
// a kind that no rule names fires the alert PenProblem or PenOutage.
type Kind string

// The kinds of problems. The local checks of `doctor` add theirs, see CheckKind.
const (
	NoHolder       Kind = "no_holder"
	AddressUnheld  Kind = "address_unheld"
	NoQuorum       Kind = "no_quorum"
	NodeDown       Kind = "node_down"
	NodeIneligible Kind = "node_ineligible"
	FileDiffers    Kind = "file"
	FileConflict   Kind = "file_conflict"
	Misplaced      Kind = "misplaced"
	Unmerged       Kind = "unmerged"
	Unapplied      Kind = "unapplied"
	FileIgnored    Kind = "file_ignored"
	NoRevision     Kind = "no_revision"
	NotReplicated  Kind = "not_replicated"
	ForcedChanges  Kind = "forced_changes"
	AddressKept    Kind = "address_kept"
	ClusterWarning Kind = "cluster_warning"
	Interruptions  Kind = "interruptions"
	DiskFull       Kind = "disk"

	RevocationList Kind = "revocation_list"
	UserFile       Kind = "user_file"

	NoServer      Kind = "no_server"
	ChecksIgnored Kind = "checks_ignored"
	EmergencyOnly Kind = "emergency_only"
	ServiceFull   Kind = "service_full"
	ServerDown    Kind = "server_down"
	TwoPrimaries  Kind = "two_primaries"
	ServerSlow    Kind = "server_slow"
	ACMEFails     Kind = "acme"
	ServerErrors  Kind = "server_errors"

	ServerCertificate Kind = "server_certificate"
	ServerMoved       Kind = "server_moved"
	ServerProtocol    Kind = "server_protocol"

	FixedResponse  Kind = "fixed_response"
	AllDenied      Kind = "all_denied"
	RequestsFail   Kind = "requests_fail"
	RequestsHang   Kind = "requests_hang"
	GatewayDown    Kind = "gateway_down"
	ClientsRefused Kind = "clients_refused"

	DiscoveryFailed Kind = "discovery_failed"
	DiscoveryFull   Kind = "discovery_full"

	// More ends a list that was cut short, and says how many are left out.
	More Kind = "more"
)

// CheckKind returns the kind of the problems that the named check of `doctor` finds.
// That is its name, if that is one word.
func CheckKind(check string) Kind {
	switch check {
	case "open files":
		return "open_files"
	case "readable files":
		return "readable_files"
	}
	return Kind(check)
}

// Level is the gravity of the worst problem of a service or a server.
type Level string

// The levels.
const (
	OK       Level = "ok"
	Warning  Level = "warning"
	Critical Level = "critical"
)

// Level returns Critical for a severe problem, and Warning for any other.
func (p Problem) Level() Level {
	if p.Severe {
		return Critical
	}
	return Warning
}
