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

// TestOnlyWhatAStallExplainsIsVoid: a server loses power at 2.5 s, its clients must be freed by 40.5 s,
// and no data may follow `close` after 6 s.
func TestOnlyWhatAStallExplainsIsVoid(t *testing.T) {
	const s = time.Second
	dead, sound := serverName(0), serverName(1)
	reset := func() *record { // of a connection to the other server
		return &record{users: []*user{{connections: []connection{{span: span{5 * s, 9 * s}, opened: 5 * s, server: sound, err: io.EOF}}}}}
	}
	waited := func() *record {
		return &record{users: []*user{{connections: []connection{{server: dead, waits: []waiting{{span: span{3 * s, 42 * s}, server: dead}}}}}}}
	}
	wrote := func(arrivals ...arrival) *record {
		return &record{users: []*user{{connections: []connection{{server: dead}}}}, arrivals: arrivals, reports: []report{{at: 5 * s, port: tcpPort, server: dead}}}
	}
	unserved := &record{users: []*user{{connections: []connection{{span: span{0, s}, err: io.EOF}}}}}
	for name, c := range map[string]struct {
		record *record
		stall  span
		void   bool
	}{
		"a reset after a stall":          {reset(), span{7 * s, 8 * s}, true},
		"a stall just before it opened":  {reset(), span{4 * s, 4*s + s/2}, true},
		"a stall long before":            {reset(), span{2 * s, 3 * s}, false},
		"a stall after the reset":        {reset(), span{10 * s, 20 * s}, false},
		"a wait, longer by the stall":    {waited(), span{20 * s, 22 * s}, true},
		"a wait, longer than that":       {waited(), span{20 * s, 21 * s}, false},
		"data, later by the stall":       {wrote(arrival{7 * s, dead, 0, 1}), span{5 * s, 7 * s}, true},
		"more data after it":             {wrote(arrival{7 * s, dead, 0, 1}, arrival{9 * s, dead, 0, 2}), span{5 * s, 7 * s}, false},
		"an old write":                   {wrote(arrival{s, sound, 0, 3}, arrival{2 * s, dead, 0, 2}), span{0, 9 * s}, false},
		"an old write beside late data":  {wrote(arrival{s, sound, 0, 3}, arrival{7 * s, dead, 0, 2}), span{5 * s, 7 * s}, false},
		"a stall before the first fault": {unserved, span{0, s}, true},
	} {
		p := &plan{source: recipe, groups: []group{{port: tcpPort, scripts: []script{make(script, 2)}}}}
		r := c.record
		r.faults, r.stalls = []fault{lasting(oneServer, off, 46)}, []span{c.stall}
		failures := slices.Concat(r.judgeStart(), judge(p, r, &record{}, tally{}), judgeEnds(p, r, &record{}, tally{}))
		if len(failures) == 0 || allVoid(failures) != c.void {
			t.Errorf("%s: got %q, want failures that are void: %t", name, failures, c.void)
		}
	}
}
