//go:build linux

package released

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/rig"
)

// commands are given to both, in this order. A line that begins with an address
// number and a colon is a client that comes.
const commands = `
help server
help nonsense
nonsense
mode
servers
services
2: hi
3: hi
2: hi
recent
recent 60
connection
connection 0
connection 77
socket
socket 4
status
counters
timeout
timeout 7
timeout
blacklist
blacklist 7
blacklist
tracking
tracking 60
tracking
conn_max 600
conn_max
clients_max
clients_max 200000
clients_max
debug
debug 1
debug
debug 0
roundrobin
mode
2: hi
3: hi
no roundrobin
mode
hash
mode
no hash
weight
prio
mode
no weight
no prio
server 1 max 7
server 1 weight 3 prio 2 hard 9
server 1 acl 3
server 2 address 127.0.0.1 port 9003
servers
server 1 blacklist 60
servers
server 1 blacklist 0
no server 2
servers
acl 1 permit 10.0.0.0 255.0.0.0
acl 1 deny 10.0.0.1
acl 1
no acl 1
acl office permit 192.0.2.0/24
client_acl
client_acl 1
client_acl 0
control_acl
tcp_nodelay
keepalive
no keepalive
idle_timeout 60
idle_timeout
stubborn
no stubborn
emergency {c}
servers
no emergency
abuse {c}
no abuse
web_stats {dir}/page
web_stats
no web_stats
service web
service web timeout 9
service web server 0 address 127.0.0.1 port 9003
service web listen {host}:8081
service web servers
services
service web mode
no service web
service web mode
write {dir}/written
cluster
cluster json
cluster log
cluster diff
cluster backup {dir}/backup
cluster restore {dir}/backup
cluster transfer
cluster nonsense
transparent
no transparent
allow_exit
data_dir
listen
source 127.0.0.1
source
no source
server 0 name web1
server web1 state drain
server web1
server web1 state ready
health none
health
no health
queue 7
queue
no queue
slow_start 7
no slow_start
client_rate 7/60
client_rate
no client_rate
on_down
acl office hits
connections
config
diff
reopen
leastconn
mode
no leastconn
transfer_drain 7
transfer_drain
service shop
service shop http
service shop cookie pin
service shop cookie
service shop header request set X-Shop yes
service shop header
service shop response_timeout 0.5
service shop response_timeout
service shop maintenance
service shop no maintenance
no service shop
certificates
ban 192.0.2.1
bans
unban 192.0.2.1
close 77
reload
exit
`

// TestReplies gives the same commands to both.
func TestReplies(t *testing.T) {
	rig.Long(t, rig.MeasuresTime) // a connection must be counted as closed by the next command
	released, ours := both(t, func(s *side) map[string]string {
		prepare(s)
		for i := range 3 {
			b := rig.NewBackend(t, string(rune('a'+i)), s.server(i))
			defer b.Stop()
		}
		s.start("--data-dir", "{dir}/data", "--metrics", "{host}:9100", "--conn-max", "500", "--clients-max", "2048", "{listen}", "{a}", "{b}")
		got := map[string]string{}
		for n, command := range strings.Split(strings.TrimSpace(commands), "\n") {
			what := fmt.Sprintf("%3d %s", n+1, command)
			if host, _, client := strings.Cut(command, ": "); client {
				name, err := rig.Fetch("127.0.0."+host+":0", s.block.Listen())
				got[what] = fmt.Sprint(name, err)
				continue
			}
			got[what] = clientAge.ReplaceAllString(s.ask(command), "$1~")
		}
		r, err := http.Get("http://" + s.expand("{host}") + ":9100/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		if err != nil {
			t.Fatal(err)
		}
		got["metrics"] = series(string(text))
		s.Signal(syscall.SIGTERM)
		status, ended := s.Wait(rig.Patience)
		got["end"] = fmt.Sprintln(status, ended)
		return got
	})
	for what, before := range released {
		if strings.HasPrefix(before, "error: ") || strings.HasPrefix(before, "do_cmd: ignoring") && !strings.Contains(what, "nonsense") || strings.HasPrefix(before, "Unable ") {
			continue // it may be taken now, or refused in other words
		}
		if strings.HasSuffix(what, " help server") {
			before, _, _ = strings.Cut(before, "\n  ") // the syntax stays; its explanation is prose for people
		}
		if gone := missing(before, ours[what]); len(gone) > 0 {
			t.Errorf("%s\nreleased:\n%s\nnow:\n%s\nmissing:\n%s", what, before, ours[what], strings.Join(gone, "\n"))
		}
	}
}

// clientAge matches a client's address and age on the status page. Visits are stored in whole
// seconds, so even the age of a client that has just come depends on the moment.
var clientAge = regexp.MustCompile(`(<td>127\.0\.0\.\d+</td>\n<td>)\d+`)

// varies is what no two runs have in common.
var varies = regexp.MustCompile(`\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\dZ?|(pid|since|first_byte_ms|longest_pause_us) \d+|\d+ last|after \d+ changes|state_(index|log_bytes|snapshot_age_s) -?\d+`)

// missing returns the lines of the released reply that ours does not have. Ours may
// have more lines, and more words in a line.
func missing(released, ours string) (gone []string) {
	lines := strings.Split(varies.ReplaceAllString(ours, "~"), "\n")
	for line := range strings.SplitSeq(varies.ReplaceAllString(released, "~"), "\n") {
		found := false
		for i, l := range lines {
			if found = within(split(line), split(l)); found {
				lines = lines[i+1:]
				break
			}
		}
		if !found {
			gone = append(gone, line)
		}
	}
	return gone
}

// split returns the words of a line. Labels of a metric are words, too.
func split(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t{},;", r) })
}

// within reports whether all words stand in a line, in their order.
func within(words, line []string) bool {
	for _, w := range line {
		if len(words) > 0 && words[0] == w {
			words = words[1:]
		}
	}
	return len(words) == 0
}
