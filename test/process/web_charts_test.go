//go:build linux

package process

import (
	"slices"
	"strconv"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

// chartTools begins each script of TestPageCharts. Real traffic would take minutes to fill a chart,
// so a script gives the page its samples and events, and reads the result before the next update.
const chartTools = `
	const n = structuredClone(latest), article = document.querySelector("article");
	const [connects, requests, times] = article.querySelectorAll("figure");
	const series = (server, samples) => ({...noSeries, service: "default", server, ...samples});
	const give = (...series) => showHistory({step_seconds: 5, length: 120, series});
	const redArea = (figure) => {
		const box = figure.querySelector(".failures").getBBox();
		return Math.round(box.width) + " wide, " + Math.round(box.height) + " high";
	};
	const event = (kind, to, age) => ({kind, to, text: kind, time: new Date(new Date(n.time) - 1000 * age).toISOString()});
	const marks = (addresses, ...events) => {
		give(series(-1, {requests: [1]}));
		showEvents({events, silent: []});
		show({...n, cluster: {addresses, members: []}});
		return [...requests.querySelectorAll(".moves div")].map((e) => e.innerText + " " + e.style.left + " " + e.style.right);
	};
`

func TestPageCharts(t *testing.T) {
	t.Parallel()
	page := newBrowser(t)
	d := place(t)
	port := strconv.Itoa(rig.NewPort(t))
	d.start("--web", port, "--http", "{listen}", "{a}", "{b}")
	page.do("POST", "/url", map[string]string{"url": "http://127.0.0.1:" + port + "/"}, nil)
	poll.Until(t, rig.Patience, func() bool {
		var loaded bool
		page.look(`return latest !== null`, &loaded)
		return loaded
	}, "the page gets no facts")

	for _, tt := range []struct {
		name, script string
		want         []string
	}{
		{
			"errors are an area on the scale of the requests",
			`return [0, 38, 100].map((errors) => {
				give(series(-1, {requests: [100, 100, 100], errors: [0, errors, 0]}));
				return redArea(requests);
			})`,
			[]string{"0 wide, 0 high", "1 wide, 38 high", "1 wide, 100 high"},
		},
		{
			"the scale has room for more refused clients than accepted ones",
			`give(series(-1, {connects: [1], failures: [40]}));
			return [connects.querySelector(".y span").textContent, redArea(connects)]`,
			[]string{"50/s", "1 wide, 80 high"},
		},
		{
			"the response time is called a mean",
			`give(series(-1, {requests: [2]}), series(0, {response_ms: [7]}), series(1, {response_ms: [214]}));
			return [times.querySelector("svg").getAttribute("aria-label")]`,
			[]string{"Mean response time of the slowest server in the last 10 minutes: at most 214 ms"},
		},
		{
			"moves of the last ten minutes are marked, and only the last names the new holder",
			`return marks(["10.0.0.10"], event("move", "a", 601), event("move", "b", 450), event("server", "", 300), event("move", "c", 60))`,
			[]string{" 25% 10%", "to c 90% 0%"},
		},
		{
			"a move loses its name when the next one comes",
			`const first = event("move", "b", 450);
			return [...marks(["10.0.0.10"], first), ...marks(["10.0.0.10"], first, event("move", "c", 60))]`,
			[]string{"to b 25% 0%", " 25% 10%", "to c 90% 0%"},
		},
		{
			"without a virtual address, a new leader moves no traffic",
			`return marks([], event("move", "b", 60))`,
			nil,
		},
		{
			"a second without requests changes none of the rates",
			`const [s] = n.services;
			s.requests = s.servers[0].requests = {total: 23, per_second: 2.3};
			show(n);
			show({...n, time: event("", "", -1).time});
			return ["#rows td.more", ".figures dd", "td.rate"].map((cell) => document.querySelector(cell).textContent)`,
			[]string{"2.3", "2.3", "2.3"},
		},
	} {
		var got []string
		page.look(chartTools+tt.script, &got)
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
