//go:build linux

package released

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

// A scenario is a site and what happens to it. The lines of its scripts are:
//
//	# TEXT                        names what follows, for the messages
//	NODE $ REQUEST                compares a change
//	NODE ? REQUEST                compares a query
//	NODE reports                  compares all of reports
//	NODE settings                 compares every keyword that is a setting
//	NODE until COMMAND has REGEXP waits
//	NODE EVENT                    see site.cause
type scenario struct {
	name   string
	nodes  int
	config string
	// round undoes its changes, and is played twice: for text and for JSON.
	begin, round, end string
}

const (
	localSettings = "metrics 9100\nweb 9200\ncontrol_tokens {dir}/tokens\nnotify_servers {dir}/notify\nallow_exit\n"
	// With a shorter timing, a busy machine would add elections to one site's history.
	clusterSettings = "cluster shop\ncluster_key cluster.key\nvip 10.0.0.10/24\ngateway 10.0.0.100\ntiming wan\nnotify {dir}/notify\n"
	sharedSettings  = `acl office permit 10.0.0.0/8
listen 80
no hash
conn_max 500
client_acl office
server 0 address 10.0.1.2 port 80 name web1
server 1 address 10.0.1.3 port 80 name web2
service turns
listen 81
http
roundrobin
conn_max 500
error_page 503 {dir}/sorry.html
server 0 address 10.0.1.2 port 80 name web1
server 1 address 10.0.1.3 port 80 name web2
service secure
listen 443
conn_max 500
ssl_certificate {dir}/cert.pem
server 0 address 10.0.1.2 port 80
`
	threeNodes = "peers 10.0.0.11:prio=2 10.0.0.12:prio=1 10.0.0.13\n" + clusterSettings + localSettings + sharedSettings
)

// reports are the queries whose answers depend on the state of the site.
const reports = `
acl office hits
bans
certificates
client {client}
cluster
cluster diff
cluster digest
cluster drain pen3 check
cluster json
cluster log
cluster rehearse check
config
connections
counters
diff
doctor
events
facts
key standup
machine web1
recent
reload check
revisions
server web1
servers
service turns counters
service turns recent
service turns servers
service turns status
services
status
FILE notified
GET :9100/healthz
GET :9100/metrics
GET :9200/api/v1
GET :9200/api/v1/client/{client}
GET :9200/api/v1/events
GET :9200/healthz
GET :9200/holder
GET :9200/readyz
POST :9200/api/v1/preview {"do":"transfer"}
POST :9200/api/v1/preview {"do":"drain","service":"default","server":1}
`

var scenarios = []scenario{{
	name: "settings", nodes: 1, config: sharedSettings,
	begin: `
# each keyword
pen1 start
pen1 until services has secure
pen1 settings
`,
}, {
	name: "named services", nodes: 1, config: "service site\nlisten 80\nhttp\nconn_max 500\nserver 0 address 10.0.1.2 port 80\n",
	begin: `
# commands that name no service
pen1 start
pen1 until services has site
`,
	round: `
pen1 $ maintenance
pen1 $ timeout 9
pen1 $ server 0 state drain
pen1 ? timeout
pen1 ? servers
pen1 ? counters
pen1 ? config
pen1 $ revert
`,
}, {
	name: "standalone", nodes: 1, config: localSettings + sharedSettings,
	begin: `
# all is well
pen1 start
pen1 until services has secure
pen1 serves
pen1 reports
pen1 ? help
pen1 ? mode
pen1 ? pid
pen1 ? nonsense
pen1 ? service nonsense mode
pen1 ? connection 7
pen1 ? socket 999
pen1 ? GET :9200/nonsense
pen1 ? GET :9200/api/v1/client/nonsense
pen1 ? GET :9200/api/v1/history
pen1 ? GET :9200/live
pen1 ? GET :9200/metrics
pen1 ? POST :9200/api/v1/token
`,
	round: `
# daily changes
pen1 $ write {dir}/written
pen1 ? FILE written
pen1 $ cluster backup {dir}/backup clients
pen1 $ ban 192.0.2.1
pen1 ? bans
pen1 $ unban 192.0.2.1
pen1 $ machine web1 state maint wait 5
pen1 $ POST :9200/api/v1/act {"do":"drain","service":"default","server":1}
pen1 $ POST :9200/api/v1/act {"do":"nonsense"}
pen1 ? servers
pen1 ? diff
pen1 $ revert
pen1 $ cluster restore {dir}/backup
pen1 $ rebalance
pen1 $ close 7
pen1 $ service turns connections close server 0
pen1 $ include {dir}/empty
pen1 $ reload
pen1 $ reopen
`,
	end: `
# after a crash, with a server down
pen1 crash
pen1 start
pen1 until services has secure
pen1 $ server 1 port 1
pen1 serves
pen1 reports
pen1 ? FILE environment
pen1 until connections has no connections
pen1 $ upgrade
pen1 $ exit
`,
}, {
	name: "revisions", nodes: 1, config: "stored_config\n",
	begin: `
# stored_config
pen1 start
pen1 until revisions has no revision
`,
	round: `
pen1 $ apply site.conf check
pen1 $ apply site.conf
pen1 $ apply tokens
pen1 $ edit
pen1 $ replace sorry.html=password
pen1 $ rollback check
pen1 $ rollback
pen1 $ reload
pen1 $ revisions drop
pen1 ? revisions
pen1 ? revisions files
pen1 ? revisions show
pen1 ? certificates
pen1 ? doctor
`,
}, {
	name: "three nodes", nodes: 3, config: threeNodes,
	begin: `
# all is well
pen1 founds
pen1 serves
pen1 reports
pen2 reports
`,
	round: `
# daily changes
pen2 $ service secure listen 444
pen2 ? cluster diff
pen2 $ cluster revert
pen2 $ cluster level
pen2 $ cluster drain pen3
pen1 until cluster has drained
pen1 $ cluster transfer pen3
pen2 $ cluster close pen3
pen2 $ cluster undrain pen3
pen2 $ cluster force timeout 9
pen2 $ cluster takeover
pen2 $ cluster recover
`,
	end: `
# after a planned move
pen1 $ cluster transfer pen2
pen1 until cluster has holder pen2
pen2 reports
pen1 ? cluster
`,
}, {
	name: "crash", nodes: 3, config: threeNodes,
	begin: `
# after the holder's crash
pen2 succeeds
pen2 until cluster has 2 of 3 alive
pen3 until cluster has 2 of 3 alive
pen2 serves
pen2 $ service secure listen 444
pen2 reports
pen3 reports
pen2 $ cluster remove pen1
# without a quorum
pen3 stop
pen2 until cluster has 1 of 2 alive
pen2 until cluster transfer has no leader
pen2 $ cluster recover shop
`,
}, {
	name: "pair", nodes: 2, config: "peers 10.0.0.11:prio=1 10.0.0.12\n" + clusterSettings + localSettings + sharedSettings,
	begin: `
# the standby is down
pen1 founds
pen1 serves
pen2 stop
pen1 until cluster has HOLDER\(fallback
pen1 until cluster has 1 of 2 alive
pen1 until cluster transfer has no leader
`,
	round: `
pen1 $ timeout 9
pen1 $ cluster force timeout 9
pen1 $ cluster transfer
pen1 $ cluster takeover
`,
	end: `
pen1 reports
`,
}}

// TestScenariosLeaveNothingOut checks them against the tables of commands and routes.
func TestScenariosLeaveNothingOut(t *testing.T) {
	requests, request := lines(reports), regexp.MustCompile(`(?m)^\w+ [$?] (.*)`)
	for _, s := range scenarios {
		for _, m := range request.FindAllStringSubmatch(s.begin+s.round+s.end, -1) {
			requests = append(requests, m[1])
		}
	}
	for _, name := range slices.Concat(commandNames(), routes(t, "metrics", ":9100"), routes(t, "web", ":9200")) {
		prefix, _, _ := strings.Cut(name+" ", "{")
		if !slices.ContainsFunc(requests, func(r string) bool { return strings.HasPrefix(r+" ", prefix) }) {
			t.Errorf("no scenario has %q", name)
		}
	}
}

// commandNames returns the commands of the control port that trySettings does not give.
func commandNames() (names []string) {
	for _, k := range config.Keywords() {
		if k.Contexts&config.InControl != 0 && (k.Kind == config.KindRead || slices.Contains(asked, k.Name)) {
			names = append(names, k.Name)
		}
	}
	for _, action := range config.Lookup("cluster").Args[0].Among {
		names = append(names, "cluster "+action)
	}
	return names
}

// routes returns the routes of a package of internal/admin, without the files of the page. They are
// read from its source, since a ServeMux does not list its patterns.
func routes(t *testing.T, pkg, port string) (all []string) {
	files, err := filepath.Glob("../../internal/admin/" + pkg + "/*.go")
	must(t, err)
	pattern := regexp.MustCompile(`\.Handle(?:Func)?\("([A-Z]+ )?(/[^"]*)"`)
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		text, err := os.ReadFile(file)
		must(t, err)
		for _, m := range pattern.FindAllStringSubmatch(string(text), -1) {
			all = append(all, m[1]+port+m[2])
		}
	}
	if len(all) == 0 {
		t.Errorf("package %s seems to have no routes", pkg)
	}
	return all
}
