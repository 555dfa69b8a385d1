package main

import (
	"fmt"
	"strconv"
)

// goal is a ratio, or a figure, that pen is to reach.
type goal struct {
	What    string
	Case    string
	Metric  metric
	Against key // zero: the figure itself; Case "" in it: the same case
	Limit   float64
	Format  string
}

// goals come from the design.
var goals = []goal{
	{"connection, CPU time against haproxy", "connrate", cpuEach, key{"", haproxy}, 0.90, "%.2f"},
	{"64 B round trip, 64 connections, CPU time against haproxy", "pp64", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"request of HTTP, 64 connections, CPU time against haproxy", "http64", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"the same, p99", "http64", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"request of HTTP, 1,000 connections, CPU time against haproxy", "http1000", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"the same, p99", "http1000", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"request of HTTP with a cookie, four header rules and a log, CPU time against haproxy", "httpsite", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"connection with a request of HTTP, CPU time against haproxy", "httprate", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"the same, p99", "httprate", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"TLS: request of HTTP, 64 connections, CPU time against haproxy", "https64", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"the same, p99", "https64", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"TLS: request of HTTP, 1,000 connections, CPU time against haproxy", "https1000", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"the same, p99", "https1000", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"TLS: connection with a request of HTTP, CPU time against haproxy", "httpsrate", cpuEach, key{"", haproxy}, 0.95, "%.2f"},
	{"the same, p99", "httpsrate", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"HTTP/2: request, 16 connections, CPU time against haproxy", "h2few", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"the same, p99", "h2few", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"HTTP/2: request, 1,000 connections, CPU time against haproxy", "h2many", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"the same, p99", "h2many", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"HTTP/2: download, CPU time against haproxy", "h2down", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"HTTP/2: upload, CPU time against haproxy", "h2up", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"HTTP/2: call of gRPC, CPU time against haproxy", "h2grpc", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"the same, p99", "h2grpc", p99, key{"", haproxy}, 1.20, "%.2f"},
	{"HTTP/2: idle connection, memory against haproxy", idleHTTP2Case, eachRSS, key{"", haproxy}, 1.00, "%.2f"},
	{"64 B round trip by UDP, 64 flows, CPU time against the original pen", "udp64", cpuEach, key{"", original}, 1.00, "%.2f"},
	{"64 B round trip by UDP, 64 flows, CPU time against TCP", "udp64", cpuEach, key{"pp64", ours}, 1.30, "%.2f"},
	{"bulk down, 8 connections, CPU time against haproxy", "down8", cpuEach, key{"", haproxy}, 0.40, "%.2f"},
	{"bulk down, 64 connections, CPU time against haproxy", "down64", cpuEach, key{"", haproxy}, 0.40, "%.2f"},
	{"bulk up, 8 connections, CPU time against haproxy", "up8", cpuEach, key{"", haproxy}, 0.40, "%.2f"},
	{"bulk up, 64 connections, CPU time against haproxy", "up64", cpuEach, key{"", haproxy}, 0.40, "%.2f"},
	{"TLS: connection with a full handshake, ECDSA, CPU time against haproxy", "tlsrate", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"TLS: bulk down, 8 connections, AES-128-GCM, CPU time against haproxy", "tlsdown8", cpuEach, key{"", haproxy}, 0.70, "%.2f"},
	{"idle connection, KiB", idleCase(9000), eachRSS, key{}, 0.2, "%.2f"},
	{"idle connection, descriptors", idleCase(9000), eachFile, key{}, 2, "%.2f"},
	{"connection, 1,000,000 known clients against 1,000", knownCase(1_000_000), cpuEach, key{knownCase(1000), ours}, 1.10, "%.2f"},
	{"start to first answer, ms", "start", first, key{}, 30, "%.0f"},
}

// reuseGoals are those of pen with http_reuse.
var reuseGoals = []goal{
	{"http_reuse: connection with a request of HTTP, CPU time against nginx", "httprate", cpuEach, key{"", nginx}, 0.95, "%.2f"},
	{"http_reuse: request of HTTP/2, 16 connections, CPU time against haproxy", "h2few", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
	{"http_reuse: request of HTTP/2, 1,000 connections, CPU time against haproxy", "h2many", cpuEach, key{"", haproxy}, 1.00, "%.2f"},
}

// surviveGoals are those of promoted connections.
var surviveGoals = []goal{
	{"survive: 64 B round trip, CPU time with softirqs against haproxy", "wirepp64", cpuEach, key{"", haproxy}, 0.30, "%.2f"},
	{"survive: bulk down, CPU time with softirqs against haproxy with splice", "wiredown8", cpuEach, key{"", spliced}, 0.30, "%.2f"},
	{"survive: bulk up, CPU time with softirqs against haproxy with splice", "wireup8", cpuEach, key{"", spliced}, 0.30, "%.2f"},
}

// values are what the rounds gave a proxy for the goal.
func (g goal) values(r *results, proxy string) []float64 {
	mine, against := key{g.Case, proxy}, g.Against
	if against == (key{}) {
		return present(r.values(mine, g.Metric))
	}
	if against.Case == "" {
		against.Case = g.Case
	}
	return r.against(mine, against, g.Metric)
}

func (r reported) goals() string {
	t := newTable("what", "goal", "reached", "")
	add := func(g goal, proxy string) {
		values := g.values(r.results, proxy)
		if len(values) == 0 {
			return
		}
		verdict := "yes"
		if median(values) > g.Limit {
			verdict = "**no**"
		}
		t.add(g.What, fmt.Sprintf("<= "+g.Format, g.Limit), spread(values, g.Format), verdict)
	}
	for _, g := range goals {
		add(g, ours)
	}
	for _, g := range reuseGoals {
		add(g, reusing)
	}
	for _, g := range surviveGoals {
		add(g, surviving)
	}
	return titled("Goals", t.text(), "")
}

func (r reported) wiredTable() string {
	t := newTable("case", "proxy", "CPU time", "rate", "CPU time of pen with survive, as a part of it")
	for _, c := range wiredCases {
		cpuUnit, rateUnit := " us", "/s"
		if c.bulk() {
			cpuUnit, rateUnit = " s/GB", " GB/s"
		}
		for _, name := range r.names(c.Name) {
			k, part := key{c.Name, name}, "-"
			if name != surviving {
				part = spread(r.against(key{c.Name, surviving}, k, cpuEach), "%.2f")
			}
			t.add(c.Name, name, number(r.median(k, cpuEach), "%.3g")+cpuUnit, figure(r.median(k, rate))+rateUnit, part)
		}
	}
	return titled("Promoted connections", t.text(), "All that the proxy's core does is counted, softirqs too.")
}

func (r reported) idleTable() string {
	t := newTable("proxy", "connections", "RSS before, MiB", "KiB for a connection", "descriptors for a connection")
	add := func(c, what string) {
		for _, name := range r.names(c) {
			k := key{c, name}
			t.add(name, what, number(r.median(k, startRSS), "%.1f"),
				number(r.median(k, eachRSS), "%.2f"), number(r.median(k, eachFile), "%.2f"))
		}
	}
	for _, conns := range idleSizes {
		add(idleCase(conns), strconv.Itoa(conns))
	}
	add(idleTLSCase, strconv.Itoa(idleTLS)+" TLS")
	add(idleHTTP2Case, strconv.Itoa(idleTLS)+" HTTP/2")
	return titled("Idle connections", t.text(), "")
}

func (r reported) knownTable() string {
	smallest := knownCase(knownSizes[0])
	t := newTable("proxy", "known clients", "CPU time of a connection, us", "against 1,000")
	for _, size := range knownSizes {
		c := knownCase(size)
		for _, name := range r.names(c) {
			k := key{c, name}
			t.add(name, strconv.Itoa(size), number(r.median(k, cpuEach), "%.1f"),
				spread(r.against(k, key{smallest, name}, cpuEach), "%.2f"))
		}
	}
	return titled("Connections of known clients", t.text(),
		"Each connection comes from one of the known clients, drawn at random.")
}

func (r reported) startTable() string {
	t := newTable("proxy", "start to first answer, ms")
	for _, name := range r.names("start") {
		t.add(name, spread(present(r.values(key{"start", name}, first)), "%.0f"))
	}
	return titled("Start", t.text(), "")
}
