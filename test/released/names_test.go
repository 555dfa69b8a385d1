//go:build linux

package released

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const namesFile = "testdata/names.txt"

// Each name that the last release's manual shows to scripts still exists. A name may leave the list only
// with a step in the changelog.
func TestDocumentedNamesExist(t *testing.T) {
	rig.Slow(t)
	rig.NeedRoot(t)
	t.Parallel()
	if _, err := os.Stat(namesFile); os.IsNotExist(err) && *update {
		recordNames(t)
	}
	text, err := os.ReadFile(namesFile)
	must(t, err)
	lacking := strings.Split(strings.TrimSpace(string(text)), "\n")
	p := startShowingNames(t, rig.Bin(t))
	poll.Until(t, 3*rig.Patience, func() bool {
		names := p.names()
		lacking = slices.DeleteFunc(lacking, func(name string) bool { return names[name] })
		return len(lacking) == 0
	}, func() string { return "these names are gone:\n" + strings.Join(lacking, "\n") })
}

// recordNames lists the names of the last release. Of JSON keys, it takes those that its manual quotes.
func recordNames(t *testing.T) {
	manual, err := exec.Command("git", "grep", "-h", "", rig.LastRelease.Commit, "--", ":/README.md", ":/docs/*.md").Output()
	must(t, err)
	p := startShowingNames(t, rig.LastRelease.Bin(t))
	time.Sleep(6 * time.Second) // the charts get a sample, and what the move has caused passes
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(p.names())), func(name string) bool {
		if !strings.HasPrefix(name, "json ") {
			return false
		}
		key := regexp.QuoteMeta(name[strings.LastIndex(name, ".")+1:])
		return !regexp.MustCompile("[`\".]" + key + "[`\"]").Match(manual)
	})
	must(t, os.WriteFile(namesFile, []byte(strings.Join(names, "\n")+"\n"), 0o644))
}

const token = "0123456789abcdef0123456789abcdef"

// showingNames is a site with a row in each report. Its first node is the holder, after a move.
const showingNames = `metrics 9100
web 9200
control_tokens {dir}/tokens
notify {dir}/notify
notify_servers {dir}/notify_servers
acl office permit 10.0.0.0/8
client_acl office
http
health http /
health_interval 0.2
server 3 address 10.0.1.3 port 1 name dead
service secure
listen 443
ssl_certificate {dir}/cert.pem
server 0 address 10.0.1.2 port 80
`

// recordCall is a program that notes its arguments and the names in its environment.
const recordCall = `#!/bin/sh
name=${0##*/}
{
	echo "$name has $# arguments"
	echo "$name $1 $2 $3"
	env | sed -n "s/^\(PEN_[A-Z_]*\)=.*/$name \1/p"
} >>"${0%/*}/calls"
`

func startShowingNames(t *testing.T, bin string) *place {
	p := newPlace(t, 3, bin)
	rig.WriteFile(t, p.Dir, "cert.pem", certificate(t))
	must(t, os.WriteFile(filepath.Join(p.Dir, "tokens"), []byte("script all "+token+"\n"), 0o600))
	for _, program := range []string{"notify", "notify_servers"} {
		must(t, rig.WriteProgram(filepath.Join(p.Dir, program), []byte(recordCall)))
	}
	p.writeFiles(strings.ReplaceAll(showingNames, "{dir}", p.Dir), false)
	must(t, p.c.Start(p.Nodes...))
	for _, to := range []*lab.Node{p.Nodes[1], p.Nodes[0]} {
		poll.Until(t, 3*rig.Patience, func() bool {
			p.c.Ask(t.Context(), to, "cluster", "transfer", to.Name) // refused until the node is eligible
			return p.awaitHolder() == to
		}, to.Name+" does not get the address")
	}
	p.visit(map[string]string{})
	p.askAll(p.Nodes[0], []string{"ban 192.0.2.1", "server 0 name web1"})
	return p
}

// jsonCommands are the queries whose JSON is examined.
var jsonCommands = []string{
	"acl office hits", "bans", "certificates", "client 10.0.2.2", "cluster json", "cluster diff", "cluster digest", "cluster log",
	"counters", "diff", "doctor", "events", "facts", "machine web1", "mode", "recent", "server web1", "servers", "services", "status",
}

// routes has the arguments of curl for each route of the manual.
var routes = map[string][]string{
	":9100/healthz":                nil,
	":9100/metrics":                nil,
	":9200/":                       nil,
	":9200/api/v1":                 nil,
	":9200/api/v1/act":             {"-d", `{"do":"ready","service":"default","server":1}`},
	":9200/api/v1/client/10.0.2.2": nil,
	":9200/api/v1/events":          nil,
	":9200/api/v1/history":         nil,
	":9200/api/v1/preview":         {"-d", `{"do":"transfer"}`},
	":9200/healthz":                nil,
	":9200/holder":                 nil,
	":9200/live":                   {"-m", "0.5"}, // a stream
	":9200/metrics":                nil,
	":9200/readyz":                 nil,
}

var (
	// commandInHelp matches a command at the beginning of a line of `help`.
	commandInHelp = regexp.MustCompile(`(?m)^(?:\[no\] )?([a-z_]+)`)
	// clusterActions matches the alternatives in the syntax of `cluster`.
	clusterActions = regexp.MustCompile(`cluster \[([a-z|]+)\]`)
	// term is the last argument of notify.
	term = regexp.MustCompile(`(?m)^(notify \w+ shop) \d+$`)
)

// names returns what the first node offers to scripts just now.
func (p *place) names() map[string]bool {
	n, names := p.Nodes[0], map[string]bool{}
	ask := func(command string) string {
		reply, _ := rig.Ask(p.c.Control(n), command)
		return reply
	}
	for _, m := range commandInHelp.FindAllStringSubmatch(ask("help"), -1) {
		names["command "+m[1]] = true
	}
	if m := clusterActions.FindStringSubmatch(ask("help cluster")); m != nil {
		for action := range strings.SplitSeq(m[1], "|") {
			names["command cluster "+action] = true
		}
	}
	for _, command := range jsonCommands {
		reply, _ := n.Run(p.t.Context(), filepath.Join(p.bin, "penctl"), "-o", "json", p.c.Control(n), command)
		addJSONKeys(names, command, reply)
	}
	for route, args := range routes {
		curl := []string{"curl", "-s", "-w", "\n%{http_code}", "-H", "Authorization: Bearer " + token, "-H", "Content-Type: application/json"}
		reply, _ := n.Run(p.t.Context(), slices.Concat(curl, args, []string{"http://127.0.0.1" + route})...)
		body, ok := strings.CutSuffix(reply, "\n200")
		if !ok {
			continue
		}
		names["route "+route] = true
		addJSONKeys(names, route, body)
		if route == ":9100/metrics" {
			for line := range strings.SplitSeq(series(body), "\n") {
				names["metric "+line] = true
			}
		}
	}
	calls, _ := os.ReadFile(filepath.Join(p.Dir, "calls"))
	for line := range strings.Lines(term.ReplaceAllString(string(calls), "$1 TERM")) {
		names[strings.TrimSpace(line)] = true
	}
	return names
}

// addJSONKeys adds the path of each key in a reply. A reply that is not JSON has none.
func addJSONKeys(names map[string]bool, request, reply string) {
	var add func(path string, value any)
	add = func(path string, value any) {
		switch value := value.(type) {
		case map[string]any:
			for key, member := range value {
				names[path+"."+key] = true
				add(path+"."+key, member)
			}
		case []any:
			for _, element := range value {
				add(path+"[]", element)
			}
		}
	}
	var value any
	if json.NewDecoder(strings.NewReader(reply)).Decode(&value) == nil {
		add("json "+request+" ", value)
	}
}

// series returns a line with the name and labels of each metric, and one with its type.
func series(text string) string {
	var all []string
	for line := range strings.Lines(text) {
		if typed, ok := strings.CutPrefix(line, "# TYPE "); ok {
			all = append(all, strings.Replace(strings.TrimSpace(typed), " ", " is a ", 1))
		}
		if strings.HasPrefix(line, "#") {
			continue
		}
		name, labels, _ := strings.Cut(line[:strings.LastIndex(line, " ")], "{")
		for label := range strings.SplitSeq(labels, ",") {
			key, _, _ := strings.Cut(label, "=")
			name += " " + key
		}
		all = append(all, strings.TrimSpace(name))
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), "\n")
}
