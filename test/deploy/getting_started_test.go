//go:build linux

package deploy

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// TestGettingStartedUnderLoad types the changes of that page while one node is off. That node then
// returns, and takes over with files that it has never been given.
func TestGettingStartedUnderLoad(t *testing.T) {
	rig.Slow(t)
	o := gettingStarted(t)
	a, b, late := o.nodes[0], o.nodes[1], o.nodes[2]
	late.stop()
	o.holder(a, b)
	o.answers(address, "web")
	plain := o.watchPort80()
	o.addsOwnCertificate()
	o.shell("mv www.crt first.crt")
	o.certificate()
	o.shell(fmt.Sprintf("cp www.crt %s; cp www.key %s; cat first.crt >>www.crt", a.at("fullchain.pem"), a.at("privkey.pem")))
	o.load = o.startLoad()

	o.open("getting-started.md", "Renew the certificate")
	o.oneCommand(a, "~ fullchain.pem", "~ privkey.pem")
	renewed := []string{"curl", "-sSf", "--cacert", a.at("fullchain.pem"), "https://10.0.0.10/"}
	o.clientGets(renewed, "web")

	line := strings.TrimSpace(blocks(t, o.open("getting-started.md", "Add a server"), "pen")[0])
	o.editor = "echo " + line + " >>"
	o.oneCommand(b, "web3", "has not checked")
	o.holder(a, b).says("state up", "service site server web3")
	o.open("getting-started.md", "Undo a change")
	o.oneCommand(b, "- service site server", "web3")
	o.appliesTheLargestRevision(b)

	o.start(late)
	o.well()
	a.inside("penctl cluster transfer " + late.Addr.String())
	o.holder(late)
	o.load.sample(t, 50)
	o.clientGets(renewed, "web")
	sent, failures := o.load.take()
	if failures = append(failures, plain()...); len(failures) > 0 {
		t.Errorf("%d requests have failed, the first with: %v", len(failures), failures[0])
	}
	t.Logf("%d HTTPS requests", sent)
}

// TestGettingStartedWithTwoMachines follows that page for a pair as far as HTTPS, and then cuts the
// holder's power. The survivor serves the visitor from the same server, with the same certificate.
func TestGettingStartedWithTwoMachines(t *testing.T) {
	rig.Slow(t)
	o := startedAs(t, "Start two machines", 2)
	o.open("getting-started.md", "See the address move")
	table, fetch, _ := strings.Cut(o.nextBlock(), "\n")
	o.typeBlock(o.nodes[0], table, "HOLDER", "2 of 2 alive")
	o.clientGets(strings.Fields(fetch), "web")
	o.addsOwnCertificate()
	o.well()

	visit := []string{"curl", "-sSf", "--cacert", o.Dir + "/www.crt", "https://10.0.0.10/"}
	page, err := o.RunClient(t.Context(), visit...)
	must(t, err)
	server := first(t, `(web\d)`, []byte(page))
	holder, survivor := o.holder(o.nodes...), o.standby()
	must(t, holder.PowerOff())
	survivor.says("HOLDER(fallback)", "cluster")
	o.clientGets(visit, server)
	survivor.inside("penctl cluster force service site server web1 max 100")

	must(t, holder.PowerOn())
	o.start(holder)
	holder.says(" max 100 ", "service site server web1")
	o.clientGets(visit, server)
}

// oneCommand types the next block, which must be a single call of penctl.
func (o *operator) oneCommand(m *machine, want ...string) {
	o.t.Helper()
	block := strings.TrimSpace(o.nextBlock())
	if !strings.HasPrefix(block, "penctl ") || strings.ContainsAny(block, "\n;|&") {
		o.t.Errorf("%q is not one command", block)
	}
	if o.typeBlock(m, block, want...); o.load != nil {
		o.load.sample(o.t, 30)
	}
}

// appliesTheLargestRevision adds pages that cannot be compressed. The holder must keep its term.
func (o *operator) appliesTheLargestRevision(m *machine) {
	command, lines := "penctl edit", ""
	for i := range 4 {
		name, page := fmt.Sprint("page", i), make([]byte, 255<<10)
		rand.Read(page)
		must(o.t, os.WriteFile(m.at(name), page, 0o600))
		command, lines = fmt.Sprintf("%s %s=%[2]s", command, name), fmt.Sprintf("%sservice %s\nhttp\nerror_page 503 %[2]s\n", lines, name)
	}
	must(o.t, os.WriteFile(m.at("pages"), []byte(lines), 0o600))
	term := func() string { return first(o.t, `"term": ?(\d+)`, []byte(m.inside("penctl cluster json"))) }
	before := term()
	o.editor = "cat pages >>"
	o.typeBlock(m, command, "+ page3")
	if o.load.sample(o.t, 30); term() != before {
		o.t.Error("a large revision has caused an election")
	}
}

// watchPort80 sends plain requests, which a server or a redirect must answer, until the function that it
// returns is called.
func (o *operator) watchPort80() (failures func() []error) {
	ctx, stop := context.WithCancel(o.t.Context())
	result := make(chan []error, 1)
	client := &http.Client{
		Timeout: patience, Transport: &http.Transport{DialContext: o.Dial, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	go func() {
		var errs []error
		for pace := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-pace {
			if r, err := client.Get("http://10.0.0.10/"); err != nil {
				errs = append(errs, err)
			} else if r.Body.Close(); r.StatusCode >= http.StatusBadRequest {
				errs = append(errs, fmt.Errorf("port 80: %s", r.Status))
			}
		}
		result <- errs
	}()
	return func() []error { stop(); return <-result }
}
