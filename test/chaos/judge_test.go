//go:build linux

package main

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/test/lib/lab"
)

func row(from, to int, nodes ...string) lab.Answer {
	return lab.Answer{Nodes: nodes, From: at(from), To: at(to), Questions: 1}
}

func visit(client int, server string, when int) lab.Visit {
	return lab.Visit{Client: client, Server: server, Node: "pen1", Began: at(when), Ended: at(when + 1)}
}

func TestJudge(t *testing.T) {
	always := []duty{{span: span{at(0), at(3000)}}}
	whole := row(0, 3000, "pen1")
	for name, c := range map[string]struct {
		sight  lab.Sight
		duties []duty
		want   string // empty: nothing is wrong
		void   int
	}{
		"all is well":             {lab.Sight{Answers: []lab.Answer{whole}}, always, "", 0},
		"two answer":              {lab.Sight{Answers: []lab.Answer{whole, row(10, 10, "pen1", "pen2")}}, always, "two nodes answered for the address: pen1 and pen2", 0},
		"nobody, and none is due": {lab.Sight{}, nil, "", 0},
		"nobody":                  {lab.Sight{}, always, "nobody held the address for 3000 ms", 0},
		"nobody for 800 ms":       {lab.Sight{Answers: []lab.Answer{row(800, 1000, "pen1"), row(1000, 1700), row(1800, 3000, "pen2")}}, always, "", 0},
		"nobody for 801 ms":       {lab.Sight{Answers: []lab.Answer{row(0, 1000, "pen1"), row(1801, 3000, "pen2")}}, always, "nobody held the address for 801 ms", 0},
		"nobody at the end":       {lab.Sight{Answers: []lab.Answer{row(0, 2000, "pen1")}}, always, "nobody held the address for 1000 ms", 0},
		"the observer slept": {lab.Sight{
			Answers: []lab.Answer{row(0, 1000, "pen1"), row(1900, 3000, "pen2")},
			Stalls:  []lab.Stall{{At: at(1500), By: 150 * ms}},
		}, always, "", 1},
		"the observer slept at another time": {lab.Sight{
			Answers: []lab.Answer{row(0, 1000, "pen1"), row(1900, 3000, "pen2")},
			Stalls:  []lab.Stall{{At: at(2500), By: 150 * ms}},
		}, always, "nobody held the address for 900 ms", 0},
		"a client is moved":     {lab.Sight{Visits: []lab.Visit{visit(1, "web1", 10), visit(1, "web1", 1100), visit(1, "web2", 2100)}}, nil, "client 1, at web1 since", 0},
		"a new client is moved": {lab.Sight{Visits: []lab.Visit{visit(1, "web1", 10), visit(1, "web2", 1000)}}, nil, "", 0},
		"blind":                 {lab.Sight{Err: errBlind}, nil, "not to be trusted", 0},
	} {
		j := judge{limit: holdTime, since: at(0)}
		v := j.look(c.sight, c.duties, nil, at(3000))
		got := strings.Join(v.wrong, "\n")
		if !strings.Contains(got, c.want) || (c.want == "") != (got == "") || v.void != c.void {
			t.Errorf("%s: got %q and %d void, want %q and %d", name, got, v.void, c.want, c.void)
		}
	}
}

// TestServed: where no server is away all clients are answered, and where one is those
// of the others.
func TestServed(t *testing.T) {
	known := []lab.Visit{visit(1, "web1", 10), visit(2, "web2", 20)}
	miss := func(client, when int) lab.Miss {
		return lab.Miss{Client: client, Why: "mute", Began: at(when), Ended: at(when + 900)}
	}
	hung := outage{span: span{at(500), at(1500)}, server: "web1"}
	for name, c := range map[string]struct {
		missed  lab.Miss
		outages []outage
		answers []lab.Answer
		stalls  []lab.Stall
		want    string
		void    int
	}{
		"no server is away":          {missed: miss(1, 600), want: "1 requests were not answered whose servers answer: client 1 of web1, mute"},
		"his server is away":         {missed: miss(1, 600), outages: []outage{hung}},
		"it went away meanwhile":     {missed: miss(1, 400), outages: []outage{hung}},
		"it is back":                 {missed: miss(1, 1600), outages: []outage{hung}, want: "client 1 of web1"},
		"another server is away":     {missed: miss(2, 600), outages: []outage{hung}, want: "client 2 of web2"},
		"all servers are away":       {missed: miss(2, 600), outages: []outage{{from: at(500)}}},
		"a client that nobody knows": {missed: miss(3, 600)},
		"nobody had the address":     {missed: miss(1, 600), answers: []lab.Answer{row(610, 620)}, void: 1},
		"the observer slept":         {missed: miss(1, 600), stalls: []lab.Stall{{At: at(900), By: 300 * ms}}, void: 1},
	} {
		j := judge{limit: holdTime, since: at(0), served: true, outages: c.outages}
		s := lab.Sight{Visits: known, Missed: []lab.Miss{c.missed}, Answers: append(c.answers, row(0, 3000, "pen1")), Stalls: c.stalls}
		v := j.look(s, nil, nil, at(3000))
		if got := strings.Join(v.wrong, "\n"); !strings.Contains(got, c.want) || (c.want == "") != (got == "") || v.void != c.void {
			t.Errorf("%s: got %q and %d void, want %q and %d", name, got, v.void, c.want, c.void)
		}
	}
}

// TestShunnedServer: clients leave a server that has failed, and no other.
func TestShunnedServer(t *testing.T) {
	gone := outage{span: span{at(1500), at(5000)}, server: "web1", shunned: true}
	hung := gone
	hung.shunned = false
	for name, c := range map[string]struct {
		outage outage
		visits []lab.Visit
		moved  bool
	}{
		"while it was away":       {gone, []lab.Visit{visit(1, "web1", 10), visit(1, "web2", 2000)}, false},
		"he comes later":          {gone, []lab.Visit{visit(1, "web1", 10), visit(1, "web2", 6000)}, false},
		"he was there since":      {gone, []lab.Visit{visit(1, "web1", 10), visit(1, "web1", 5500), visit(1, "web2", 6000)}, true},
		"it has hung for a while": {hung, []lab.Visit{visit(1, "web1", 10), visit(1, "web2", 6000)}, true},
		"it is another one":       {gone, []lab.Visit{visit(1, "web3", 10), visit(1, "web2", 2000)}, true},
	} {
		j := judge{limit: holdTime, since: at(0), outages: []outage{c.outage}}
		if v := j.look(lab.Sight{Visits: c.visits}, nil, nil, at(9000)); (len(v.wrong) > 0) != c.moved {
			t.Errorf("%s: got %q, want a violation: %t", name, v.wrong, c.moved)
		}
	}
}

// TestAClientOfTwoNodesMayGoBack: only the node that has lost its cable knew where it was.
func TestAClientOfTwoNodesMayGoBack(t *testing.T) {
	known := []lab.Visit{visit(1, "web1", 10), visit(1, "web1", 2000), visit(1, "web2", 2500), visit(1, "web1", 6000)}
	back := []lab.Visit{visit(1, "web1", 10), visit(1, "web2", 900), visit(1, "web2", 3000), visit(1, "web1", 6000)}
	elsewhere := append(back[:3:3], visit(1, "web3", 6000))
	for name, c := range map[string]struct {
		pair   bool
		visits []lab.Visit
		moved  bool
	}{
		"it goes back":           {true, back, false},
		"it goes elsewhere":      {true, elsewhere, true},
		"both knew where it was": {true, known, true},
		"there are three nodes":  {false, back, true},
	} {
		j := judge{limit: holdTime, since: at(0), pair: c.pair}
		if v := j.look(lab.Sight{Visits: c.visits}, nil, nil, at(9000)); (len(v.wrong) > 0) != c.moved {
			t.Errorf("%s: got %q, want a violation: %t", name, v.wrong, c.moved)
		}
	}
}

func TestMovedForNoReason(t *testing.T) {
	for name, c := range map[string]struct {
		sight lab.Sight
		want  bool
		void  int
	}{
		"it stays":              {lab.Sight{Answers: []lab.Answer{row(0, 10, "pen1"), row(11, 12), row(13, 20, "pen1")}}, false, 0},
		"it moves":              {lab.Sight{Answers: []lab.Answer{row(0, 10, "pen1"), row(13, 20, "pen2")}}, true, 0},
		"the machine is busy":   {lab.Sight{Answers: []lab.Answer{row(0, 10, "pen1"), row(13, 20, "pen2")}, Stalls: slices.Repeat([]lab.Stall{{At: at(9), By: 5 * ms}}, 41)}, false, 1},
		"the machine is frozen": {lab.Sight{Answers: []lab.Answer{row(0, 10, "pen1"), row(13, 20, "pen2")}, Stalls: []lab.Stall{{At: at(9), By: 80 * ms}}}, false, 1},
	} {
		j := judge{limit: holdTime}
		v := j.look(c.sight, nil, nil, at(100))
		if got := v.moved(); got != c.want || v.void != c.void {
			t.Errorf("%s: got %t and %d void, want %t and %d", name, got, v.void, c.want, c.void)
		}
	}
}

// TestOutageOfANode: it counts for a node that has had the address while it lasted.
func TestOutageOfANode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, began := newWorld(three), time.Now()
		over := w.suffer(outage{node: "pen1", shunned: true})
		if got := w.suffered(began, []string{"pen2"}); len(got) > 0 {
			t.Errorf("got %v: another node has the address", got)
		}
		time.Sleep(time.Second)
		over()
		want := []outage{{span: span{began, began.Add(time.Second + backTime)}, shunned: true}}
		for _, owner := range []string{"pen1", "pen2"} { // it has the address, and gives it away
			if got := w.suffered(began, []string{owner}); !reflect.DeepEqual(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
		time.Sleep(memory + 3*time.Second)
		if got := w.suffered(time.Now(), nil); len(got) > 0 {
			t.Errorf("got %v later", got)
		}
	})
}

type blind struct{}

func (blind) Error() string { return "blind" }

var errBlind = blind{}

func TestForgottenClientsMayMove(t *testing.T) {
	j := judge{limit: holdTime}
	j.look(lab.Sight{Visits: []lab.Visit{visit(1, "web1", 10)}}, nil, nil, at(100))
	j.forget()
	j.born = at(3000)
	s := lab.Sight{Visits: []lab.Visit{visit(1, "web1", 2900), visit(1, "web2", 3100)}}
	if v := j.look(s, nil, nil, at(4000)); len(v.wrong) > 0 {
		t.Errorf("got %q: it is another cluster", v.wrong)
	}
}

func TestWhenAHolderIsRequired(t *testing.T) {
	for name, c := range map[string]struct {
		witness bool
		do      func(w *world)
		want    bool
	}{
		"all are well":                             {false, func(*world) {}, true},
		"one is away":                              {false, func(w *world) { w.nodes[0].running = false }, true},
		"two are away":                             {false, func(w *world) { w.nodes[0].running, w.nodes[2].linked = false, false }, false},
		"one is away, one has come back":           {false, func(w *world) { w.nodes[0].running, w.nodes[2].sure = false, false }, false},
		"all apart":                                {false, func(w *world) { w.cuts[1] = []way{{0, 1}, {1, 2}, {2, 0}} }, false},
		"two apart":                                {false, func(w *world) { w.cuts[1] = []way{{0, 1}, {1, 0}} }, true},
		"two apart, the third is away":             {false, func(w *world) { w.cuts[1], w.nodes[2].running = []way{{1, 0}}, false }, false},
		"two are drained, and are enough":          {false, func(w *world) { w.nodes[0].drained, w.nodes[1].drained, w.nodes[2].running = true, true, false }, false},
		"two are drained, the third not":           {false, func(w *world) { w.nodes[0].drained, w.nodes[1].drained = true, true }, true},
		"a witness and one":                        {true, func(w *world) { w.nodes[0].running = false }, true},
		"a witness and a drained one":              {true, func(w *world) { w.nodes[0].running, w.nodes[1].drained = false, true }, false},
		"one is unfit, one is away, and a witness": {true, func(w *world) { w.nodes[0].running, w.nodes[1].unfit = false, true }, false},
		"something is being done":                  {false, func(w *world) { w.busy = 1 }, false},
	} {
		of := three
		if c.witness {
			of = witness
		}
		w := newWorld(of)
		from := time.Now()
		w.note(func() {
			for i := range w.nodes {
				w.nodes[i].sure = true
			}
			c.do(w)
		})
		if got := len(w.duties(from, time.Now())) > 0; got != c.want {
			t.Errorf("%s: got required %t, want %t", name, got, c.want)
		}
	}
}

func TestTwoClustersAreNoticed(t *testing.T) {
	led := func(formation string) status { return status{Formation: formation, Leader: "x", Quorum: true} }
	for name, c := range map[string]struct {
		all  []status
		want bool
	}{
		"one":                       {[]status{led("a"), led("a"), led("a")}, false},
		"two":                       {[]status{led("a"), led("b"), {}}, true},
		"one that leads nobody":     {[]status{led("a"), {Formation: "b"}, led("a")}, false},
		"one that can not be asked": {[]status{led("a"), {Formation: "b", Leader: "x", Quorum: true, err: errBlind}}, false},
	} {
		if got := twoClusters(c.all); (got != "") != c.want {
			t.Errorf("%s: got %q, want two: %t", name, got, c.want)
		}
	}
}

func TestOnlyNodesThatWereApartMayWaitForTheLastHolder(t *testing.T) {
	w := newWorld(witness)
	for i, step := range []struct {
		do   func()
		want need
	}{
		{func() { w.nodes[0].sure, w.nodes[1].sure, w.nodes[2].sure = true, true, true }, soon},
		{func() { w.nodes[0].linked = false }, soon},
		{func() { w.nodes[1].linked = false }, none},
		{func() { w.nodes[1].linked = true }, reunion},
		{func() { w.reunited = w.reunited.Add(-neighbourRetry) }, soon},
		{func() { w.setCuts(1, []way{{0, gatewaySide}}) }, soon},
		{func() { w.setCuts(1, nil) }, soon},
		{func() { w.setCuts(2, []way{{0, 2}}) }, soon},
		{func() { w.setCuts(2, nil) }, reunion},
	} {
		w.note(step.do)
		if got := w.phases[len(w.phases)-1].need; got != step.want {
			t.Errorf("step %d: got %d, want %d", i, got, step.want)
		}
	}
}

func TestTwoNodes(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(w *world)
		want need
	}{
		"both are well":                     {func(*world) {}, soon},
		"the other is away":                 {func(w *world) { w.nodes[1].running = false }, soon},
		"the holder is away":                {func(w *world) { w.nodes[0].running = false }, late},
		"the holder is away, who?":          {func(w *world) { w.keeper, w.nodes[1].linked = -1, false }, late},
		"apart":                             {func(w *world) { w.cuts[1] = []way{{0, 1}, {1, 0}} }, soon},
		"apart, the holder alone":           {func(w *world) { w.cuts[1] = []way{{0, 1}, {1, 0}, {0, gatewaySide}} }, late},
		"only the holder can not hear":      {func(w *world) { w.cuts[1] = []way{{1, 0}, {gatewaySide, 0}} }, none},
		"the port is cut off":               {func(w *world) { w.muted = true }, soon},
		"the port is cut off, who holds?":   {func(w *world) { w.muted, w.keeper = true, -1 }, none},
		"the other has just come back":      {func(w *world) { w.nodes[1].sure = false }, soon},
		"both have just come back":          {func(w *world) { w.nodes[0].sure, w.nodes[1].sure = false, false }, none},
		"the holder is back, and was apart": {func(w *world) { w.joined = false }, soon},
	} {
		w := newWorld(pair)
		w.note(func() {
			w.nodes[0].sure, w.nodes[1].sure, w.keeper = true, true, 0
			c.do(w)
		})
		if got := w.phases[len(w.phases)-1].need; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

// Only a network that is cut in two for long excuses two that answer, and only
// while it lasts and a second after it.
func TestTwoMayAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(pair)
		begin := time.Now()
		cut := func(ways ...way) { w.note(func() { w.cuts[1] = ways }) }
		for _, c := range []struct {
			lasts time.Duration
			ways  []way
			want  []span
		}{
			{500 * ms, []way{{0, 1}, {1, 0}}, nil},
			{4 * time.Second, []way{{0, gatewaySide}}, nil},
			{4 * time.Second, []way{{0, 1}}, nil},
			{1500 * ms, []way{{0, 1}, {1, 0}}, []span{{begin.Add(9160 * ms), begin.Add(11 * time.Second)}}},
		} {
			cut(c.ways...)
			time.Sleep(c.lasts)
			cut()
			if got := w.excuses(); !reflect.DeepEqual(got, c.want) {
				t.Errorf("%v for %v: got %v, want %v", c.ways, c.lasts, got, c.want)
			}
		}
		time.Sleep(healing + 1)
		w.excuses()
		if got := w.excuses(); len(got) > 0 {
			t.Errorf("got %v later", got)
		}
	})
}
