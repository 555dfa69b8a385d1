//go:build linux

package released

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

const namedServices = `service mail
listen {listen}
server 0 address 127.0.0.1 port 9001
service site
listen {host}:8081
http
roundrobin
timeout 7
idle_timeout 9
tracking 60
conn_max 100
source 127.0.0.1
server 0 address 127.0.0.1 port 9002
`

// With only named services, a command that the last release accepted still succeeds, with all its JSON keys.
// A change without a service is refused, so it is not among them.
func TestJSONWithNamedServices(t *testing.T) {
	released, ours := both(t, jsonKeysWithNamedServices)
	if released["timeout"] == "" {
		t.Fatalf("the release did not answer: %v", released)
	}
	for command, before := range released {
		if !within(strings.Fields(before), strings.Fields(ours[command])) {
			t.Errorf("%s: got the keys %q, want %q among them", command, ours[command], before)
		}
	}
}

// jsonKeysWithNamedServices returns the sorted keys of each command that succeeds.
func jsonKeysWithNamedServices(s *side) map[string]string {
	s.start("-F", rig.WriteFile(s.t, s.dir, "pen.conf", s.expand(namedServices)))
	keys := map[string]string{}
	queries := []string{
		"timeout", "blacklist", "tracking", "idle_timeout", "conn_max", "clients_max", "client_acl", "idlers", "listen", "source",
		"health", "queue", "cookie", "mode", "servers", "services", "recent", "counters", "status", "connections",
	}
	changes := []string{"timeout 9", "idle_timeout 5", "stubborn"}
	for prefix, commands := range map[string][]string{"": queries, "service site ": slices.Concat(queries, changes)} {
		for _, command := range commands {
			status, out, _ := s.run("penctl", strings.Fields("-o json {control} "+prefix+command)...)
			if status != 0 {
				continue
			}
			var reply map[string]any
			must(s.t, json.Unmarshal([]byte(out), &reply))
			delete(reply, "warning") // it is no part of a reply any more, but one of the notices
			keys[prefix+command] = strings.Join(slices.Sorted(maps.Keys(reply)), " ")
		}
	}
	return keys
}
