//go:build linux

package clusters

import (
	"io"
	"slices"
	"testing"
	"time"
)

// TestExceptionsAreNarrow: every fault begins at 2.5 s, and the loss shows at 9 s.
func TestExceptionsAreNarrow(t *testing.T) {
	const s = time.Second
	moved, movedBack := []move{{3 * s, "pen2"}}, []move{{3 * s, "pen2"}, {8 * s, "pen1"}}
	for name, c := range map[string]struct {
		source source
		fault  fault
		moves  []move
		kind   kind
		server int
		opened time.Duration
		want   outcome
	}{
		"the holder is replaced":          {imported, lasting(holder, off, 5), moved, established, 0, 0, takeover},
		"the holder goes on":              {imported, lasting(holder, silent, 0.5), nil, established, 0, 0, lost},
		"a move after the switch's pause": {imported, lasting(frontSwitch, silent, 0.4), moved, established, 0, 0, lost},
		"the old holder returns":          {imported, lasting(holder, unplugged, 5), movedBack, established, 0, 6 * s, lost},
		"a session in a takeover":         {imported, lasting(holder, off, 5), moved, session, 0, 0, lost},
		"its server is unreachable":       {recipe, lasting(oneServer, silent, 34), nil, established, 0, 0, pastSilence},
		"the same, within the limit":      {imported, lasting(oneServer, silent, 8), nil, established, 0, 0, lost},
		"all servers are unreachable":     {recipe, lasting(allServers, silent, 34), nil, established, 0, 0, lost},
		"its server only fails checks":    {recipe, lasting(oneServer, frozen, 34), nil, established, 0, 0, lost},
		"a user finds its server down":    {imported, lasting(oneServer, silent, 8), nil, session, 0, 0, pastConnect},
		"a user of the other server":      {imported, lasting(oneServer, silent, 8), nil, session, 1, 0, lost},
		"a restart within the retries":    {imported, lasting(oneServer, refusing, 1), nil, session, 0, 0, lost},
	} {
		p := &plan{source: c.source, groups: []group{{port: tcpPort}}}
		r := &record{faults: []fault{c.fault}, moves: c.moves}
		loss := stake{class{kind: c.kind, server: serverName(c.server)}, span{c.opened, 9 * s}, span{9 * s, 9 * s}, io.EOF}
		if got := r.explain(p, loss); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// TestEndsAreJudged: a server loses power at 2.5 s, and its clients must be freed by 40.5 s.
func TestEndsAreJudged(t *testing.T) {
	const s = time.Second
	dead, sound := serverName(0), serverName(1)
	waited := func(server string, to time.Duration) []*user {
		return []*user{{connections: []connection{{waits: []waiting{{span: span{3 * s, to}, server: server}}}}}}
	}
	writer, closed := []*user{{}}, report{at: 5 * s, port: tcpStorePort, server: dead, reply: "closed 0\n"}
	warning := closed
	warning.reply += "warning: pen1 may still have connections\n"
	for name, c := range map[string]struct {
		record record
		want   []outcome
	}{
		"a reset in time":              {record{users: waited(dead, 40*s)}, []outcome{freed}},
		"a late reset":                 {record{users: waited(dead, 41*s)}, []outcome{hung}},
		"a new client hangs":           {record{users: waited("", 41*s)}, []outcome{hung}},
		"a long poll at the other one": {record{users: waited(sound, 41*s)}, nil},
		"a lost write":                 {record{users: writer, arrivals: []arrival{{s, dead, 0, 1}, {s, sound, 0, 3}}}, []outcome{inOrder, inOrder}},
		"an old write":                 {record{users: writer, arrivals: []arrival{{s, sound, 0, 3}, {s, dead, 0, 2}}}, []outcome{inOrder, overtaken}},
		"data for the other server":    {record{users: writer, arrivals: []arrival{{9 * s, sound, 0, 1}}, reports: []report{closed}}, []outcome{inOrder, final}},
		"data after close":             {record{users: writer, arrivals: []arrival{{9 * s, dead, 0, 1}}, reports: []report{closed}}, []outcome{inOrder, untrue}},
		"the same with a warning":      {record{users: writer, arrivals: []arrival{{9 * s, dead, 0, 1}}, reports: []report{warning}}, []outcome{inOrder, warned}},
	} {
		c.record.faults = []fault{lasting(oneServer, off, 46)}
		var got []outcome
		for _, v := range c.record.verdicts(&plan{source: recipe, groups: []group{{port: tcpStorePort}}}) {
			got = append(got, v.outcome)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
