//go:build linux

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"pen/test/lib/lab"
)

// demo is the cluster with what is shown in it.
type demo struct {
	cluster
	out     io.Writer
	survive bool // whether a connection that outlives its node is shown too
}

func (d demo) say(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

func (d demo) quote(file string) {
	for line := range strings.Lines(file) {
		d.say("%s", strings.TrimRight("    "+line, " \n"))
	}
}

// play shows the start, one apply and a takeover. It leaves all nodes running.
func (d demo) play(ctx context.Context) error {
	steps := []func(context.Context) error{
		d.form, d.apply, d.table, d.visit,
		d.kill, d.visit, d.table, d.restart,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// form starts the nodes, and waits until they are a cluster.
func (d demo) form(ctx context.Context) error {
	conf := penConf
	if d.survive {
		conf += surviveAddress
		d.prepareSurvive()
	}
	if d.token != "" {
		conf += "control_tokens " + d.tokenFile() + "\n"
	}
	d.say("Three nodes start, each with this pen.conf:\n")
	d.quote(conf)
	if err := d.install(ctx, conf); err != nil {
		return err
	}
	for _, n := range d.Nodes {
		if err := d.start(n); err != nil {
			return err
		}
	}
	return d.await(ctx, d.allPresent)
}

// allPresent returns an error unless the first node knows that every node could take the address.
func (d demo) allPresent(ctx context.Context) error {
	text, err := d.penctl(ctx, d.Nodes[0], "cluster", "json")
	if err != nil {
		return err
	}
	var seen struct {
		Members []struct {
			Eligible bool
			Digest   uint64 // told by gossip, the last of all
		}
	}
	if err := json.Unmarshal([]byte(text), &seen); err != nil {
		return err
	}
	ready := 0
	for _, m := range seen.Members {
		if m.Eligible && m.Digest != 0 {
			ready++
		}
	}
	if ready < len(d.Nodes) {
		return fmt.Errorf("only %d of %d nodes are ready: %s", ready, len(d.Nodes), text)
	}
	return nil
}

// apply gives site.conf to one node, and asks each node which revision it has.
func (d demo) apply(ctx context.Context) error {
	first, site := d.Nodes[0], siteConf
	if d.survive {
		site += surviveService(d.Lab)
	}
	d.say("\nOnly %s has this site.conf:\n", first.Name)
	d.quote(site)
	if err := os.WriteFile(filepath.Join(first.Dir, "site.conf"), []byte(site), 0o644); err != nil {
		return err
	}
	if err := d.command(ctx, first, "apply", "site.conf"); err != nil {
		return err
	}
	var names []string
	for _, n := range d.Nodes {
		if err := d.await(ctx, func(ctx context.Context) error { return hasFirstRevision(ctx, n) }); err != nil {
			return err
		}
		names = append(names, n.Name)
	}
	d.say("\nsite.conf is in force on %s.", strings.Join(names, ", "))
	return d.await(ctx, d.allPresent)
}

var firstRevision = regexp.MustCompile(`(?m)^pen_revision 1$`)

// hasFirstRevision reads the node's metrics, because they tell its own state and not the leader's.
func hasFirstRevision(ctx context.Context, n *lab.Node) error {
	client := http.Client{Transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dialPage(ctx, n) },
		DisableKeepAlives: true,
	}}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+pageAddr.String()+"/metrics", nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	metrics, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if !firstRevision.Match(metrics) {
		return fmt.Errorf("%s does not have revision 1", n.Name)
	}
	return nil
}

// changedSettings matches the list that apply prints. The first apply lists nearly every setting.
var changedSettings = regexp.MustCompile(`(?m)(^[-+] .*\n)+`)

// survivalLine matches what cluster says about the next failure. While one of three nodes is down, no
// standby could take over, which reads as if the connection had not survived this failure.
var survivalLine = regexp.MustCompile(`(?m)^.* would survive a failure.*\n?`)

// command shows a penctl command on a node, with its output.
func (d demo) command(ctx context.Context, n *lab.Node, words ...string) error {
	text, err := d.penctl(ctx, n, words...)
	if err != nil {
		return err
	}
	text = survivalLine.ReplaceAllString(text, "")
	text = nodeTable.ReplaceAllStringFunc(text, narrowTable)
	text = changedSettings.ReplaceAllString(text, "[the list of changed settings is left out]\n")
	d.say("\n%s# penctl %s\n%s", n.Name, strings.Join(words, " "), strings.TrimSpace(text))
	return nil
}

// holder waits for a node that answers clients.
func (d demo) holder(ctx context.Context) (*lab.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	n, err := d.Holder(ctx)
	if err != nil {
		return nil, d.withLogs(err)
	}
	return n, nil
}

// table shows the cluster as the holder sees it.
func (d demo) table(ctx context.Context) error {
	holder, err := d.holder(ctx)
	if err != nil {
		return err
	}
	return d.command(ctx, holder, "cluster")
}

// visitors is how many clients are shown by name.
const visitors = 3

func (d demo) visit(ctx context.Context) error {
	d.say("")
	for i := range visitors {
		err := d.await(ctx, func(context.Context) error {
			server, node, err := d.Fetch(i)
			if err == nil {
				d.say("client %s is answered by %s, through %s", lab.ClientAddr(i), server, node.Name)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// clients is how many clients take turns during the takeover.
const clients = 200

// kill ends the holder's process, and shows what the clients notice.
func (d demo) kill(ctx context.Context) error {
	holder, err := d.holder(ctx)
	if err != nil {
		return err
	}
	var long *survivor
	if d.survive {
		long, err = d.connect(ctx, holder)
		if err != nil {
			return err
		}
		defer long.Close()
	}
	w, err := d.Watch(clients)
	if err != nil {
		return err
	}
	defer w.Stop()
	d.say("\n%d clients take turns, with one request every 5 ms.", clients)
	// Every client is answered before the kill and after it, however long a busy machine takes.
	if err := w.Round(); err != nil {
		return err
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	d.say("%s holds %s, and is killed now (kill -9).", holder.Name, lab.VIP)
	from := time.Now()
	d.pens[holder].Signal(syscall.SIGKILL)
	if err := w.Round(); err != nil {
		return d.withLogs(err)
	}
	result, err := takeoverResult(w.Report(from, time.Now()))
	if err != nil {
		return err
	}
	d.say("%s", result)
	if long == nil {
		return nil
	}
	return d.report(ctx, long)
}

// takeoverResult describes a successful takeover. It returns an error if the report shows anything else.
func takeoverResult(r lab.Report) (string, error) {
	var err error
	switch {
	case r.Err != nil:
		err = errors.New("the takeover could not be observed")
	case r.Clients == 0:
		err = errors.New("no client was answered both before and after the kill")
	case r.Moved > 0:
		err = errors.New("clients have changed their server")
	case r.Overlap > 0:
		err = errors.New("two nodes answered for the address")
	}
	if err != nil {
		return "", fmt.Errorf("%w:\n%s", err, r)
	}
	const text = "%s has taken over. The longest time without an answer was %d ms.\n" +
		"All %d clients kept their server, and two nodes never answered at once."
	return fmt.Sprintf(text, r.AnsweredBy[len(r.AnsweredBy)-1], r.Gap.Milliseconds(), r.Clients), nil
}

// restart starts the killed node again.
func (d demo) restart(ctx context.Context) error {
	for _, n := range d.Nodes {
		if !d.pens[n].Ended() {
			continue
		}
		if err := d.start(n); err != nil {
			return err
		}
		if err := d.await(ctx, d.allPresent); err != nil {
			return err
		}
		d.say("\n%s is started again, and has rejoined the cluster.", n.Name)
	}
	return nil
}
