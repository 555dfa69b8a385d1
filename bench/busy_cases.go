package main

import "fmt"

// The cases of -busy: TLS on both sides, and more clients than a proxy can serve.
var (
	// bothCases have TLS to the servers, too.
	bothCases = []loadCase{
		{"httpsboth", pages, requestsTLS, 64, 1},
		{"h2both", documents, requestsH2, 16, 8},
	}
	// tenfoldCases are measured with each of peakClients, and then with ten times the best number.
	tenfoldCases = []loadCase{
		{"httptenfold", pages, requests, 0, 1},
		{"h2tenfold", documents, requestsH2, 0, 1},
		{"ratetenfold", pages, visits, 0, 1},
	}
	peakClients = []int{16, 64, 500}
)

// The other cases, and their sizes.
const (
	crowdCase, crowdSize   = "crowd5000", 5000
	slowCase               = "tlsslow1000"
	spreadCase, spreadSize = "spread192", 192
	stallCase, stallSize   = "h2stall2000", 2000
	stallLimit             = 256 << 20 // bytes
)

// busyRow is a row of the table: one figure of a case.
type busyRow struct {
	Case   string
	Metric metric
	What   string
	Format string
}

func busyRows() (rows []busyRow) {
	for _, c := range bothCases {
		rows = append(rows, busyRow{c.Name, cpuEach, "CPU time for a request, us", "%.1f"})
	}
	rows = append(rows, []busyRow{
		{crowdCase, served, "clients served", "%.0f"},
		{crowdCase, took, "within, s", "%.1f"},
		{crowdCase, retained, "served per CPU second, as a part of that with 64 clients", "%.2f"},
		{idleTLSCase, eachRSS, "KiB for an idle client", "%.1f"},
		{slowCase, eachRSS, "KiB for a client that has stopped reading", "%.1f"},
	}...)
	for _, c := range tenfoldCases {
		rows = append(rows, []busyRow{
			{c.Name, rate, "requests per second at the peak", "%.0f"},
			{c.Name, atPeak, "clients at the peak", "%.0f"},
			{c.Name, retained, "rate with ten times as many, as a part of the peak", "%.2f"},
		}...)
	}
	return append(rows, []busyRow{
		{spreadCase, share, "share of the larger loop, %", "%.0f"},
		{stallCase, alive, "still running (1) or killed (0)", "%.0f"},
		{stallCase, heldRSS, "RSS, MiB", "%.0f"},
		{stallCase, rate, "downloads per second by other clients", "%.0f"},
	}...)
}

// busyTable has a column for each proxy.
func (r reported) busyTable() string {
	head := []string{"case"}
	for _, p := range r.Proxies {
		head = append(head, p[0])
	}
	t := newTable(head...)
	add := func(c, what, format string, values func(key) []float64) {
		cells := []string{fmt.Sprintf("%s: %s", c, what)}
		for _, proxy := range head[1:] {
			cells = append(cells, spread(values(key{c, proxy}), format))
		}
		t.add(cells...)
	}
	for _, row := range busyRows() {
		if len(r.names(row.Case)) == 0 {
			continue
		}
		add(row.Case, row.What, row.Format, func(k key) []float64 { return present(r.values(k, row.Metric)) })
		if row.Metric == cpuEach {
			add(row.Case, "as a part of haproxy's", "%.2f", func(k key) []float64 {
				if k.Proxy == haproxy {
					return nil
				}
				return r.against(k, key{k.Case, haproxy}, cpuEach)
			})
		}
	}
	return titled("Figures", t.text(), "Median of the rounds, and the range.")
}
