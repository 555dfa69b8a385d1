package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"pen/internal/admin/facts"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/state"
)

// How often the progress is polled, and printed if the output is not a terminal.
const (
	pollFirst  = pollEvery / 8
	pollEvery  = time.Second
	printEvery = 10 * time.Second
)

const drainWarning = "warning: remembered clients and cookies can still return to a draining server; use state maint before you stop it\n"

// cutWaitArgs removes `wait SECONDS` from the end of `server`, `machine` or `cluster drain`. penctl
// does the waiting, because the node may exit meanwhile; giving up undoes nothing.
func (r *request) cutWaitArgs() error {
	words := strings.Fields(strings.Join(r.words, " "))
	n := len(words)
	unforced := words
	if n > 2 && words[0] == "cluster" && words[1] == "force" {
		unforced = words[2:]
	}
	about := unforced
	if len(about) > 2 && about[0] == "service" {
		about = about[2:]
	}
	subject := 2 // the words that name a server or a node
	switch {
	case len(about) > 2 && (about[0] == "server" || about[0] == "machine"):
		query := unforced[:len(unforced)-len(about)+subject]
		judge := func(_ context.Context, servers []object) progress { return connectionsLeft(servers) }
		switch change := about[subject:]; { // no server may have one of these words as its name
		case slices.Contains(change, "ready"), slices.Contains(change, "enable"), slices.Contains(change, "admit"):
			judge = func(ctx context.Context, servers []object) progress {
				return allHealthy(servers, sync.OnceValue(func() []facts.Service { return r.servicesOf(ctx, query) }))
			}
		case slices.Contains(change, "drain"):
			r.waitWarning = drainWarning
		}
		r.poll = func(ctx context.Context) (progress, error) { return r.serverProgress(ctx, query, judge) }
	case len(about) > 3 && about[0] == "cluster" && about[1] == "drain":
		subject = 3
		r.poll = func(ctx context.Context) (progress, error) { return r.nodeProgress(ctx, about[2]) }
	default:
		return nil
	}
	if words[n-1] == "wait" && words[n-2] != "name" && words[n-2] != "acl" {
		return errors.New("wait without a number of seconds")
	}
	if len(about) < subject+2 || words[n-2] != "wait" {
		return nil
	}
	seconds, ok := config.ParseSeconds(words[n-1])
	if !ok {
		return fmt.Errorf("wait %s: expected a number of seconds", words[n-1])
	}
	r.words = words[:n-2]
	r.wait = time.Duration(seconds) * time.Second
	return nil
}

// errTimeUp says that the wait has ended first; penctl ends with notYet.
var errTimeUp = errors.New("time is up")

// progress is how far a wait has come.
type progress struct {
	done bool
	text string
	json object
}

// serverProgress asks for the lines of servers, and lets judge say how far the wait has come.
func (r *request) serverProgress(ctx context.Context, query []string, judge func(context.Context, []object) progress) (progress, error) {
	reply, err := r.Ask(ctx, query...)
	if err != nil {
		return progress{}, err
	}
	var servers []object
	note := strings.TrimSpace(string(reply))
	for {
		line, rest, _ := strings.Cut(note, "\n")
		server, ok := serverRow(line)
		if !ok || server["conn"] == nil {
			break
		}
		servers, note = append(servers, server), rest
	}
	if len(servers) == 0 {
		return progress{}, errors.New(strings.TrimSpace(string(reply)))
	}
	// Only the holder's count is complete.
	if note != "" && (strings.Contains(note, "\n") || !strings.HasSuffix(note, ", which holds the address")) {
		return progress{}, fmt.Errorf("the number of connections is not known: %s", note)
	}
	return judge(ctx, servers), nil
}

// connectionsLeft is done when the servers have no connection.
func connectionsLeft(servers []object) progress {
	left := count(servers[0]["conn"])
	for _, server := range servers[1:] {
		left += count(server["conn"])
	}
	return progress{left == 0, fmt.Sprintf("%d connections left", left), object{"connections": left}}
}

// allHealthy is serverHealth of the first server that is not healthy, or else of the last.
func allHealthy(servers []object, services func() []facts.Service) (p progress) {
	for _, server := range servers {
		if p = serverHealth(server, services); !p.done {
			if len(servers) > 1 {
				p.text, p.json["service"] = text(server["service"])+": "+p.text, server["service"]
			}
			break
		}
	}
	return p
}

// serverHealth is done when the server has been checked, and is up or a healthy replica. A role that
// is only presumed counts if the database passes in another service.
func serverHealth(server object, services func() []facts.Service) progress {
	c := conditionOf(server)
	healthy := (c.GetsClients() || c.Replica) && !c.Unchecked
	how := c.Text(time.Now())
	if c.State == "failed" && !c.Replica {
		switch v := factsOf(server, services()); {
		case v.PassesIn != "":
			healthy, how = true, v.PresumedRole+", up in "+v.PassesIn
		case v.PresumedRole != "":
			how += "; it may be a replica or dead, and passes in no other service"
		}
	}
	return progress{healthy, how, object{"healthy": healthy, "state": c.State, "connections": count(server["conn"])}}
}

// servicesOf returns the facts of the services that a query may be about; none if pen gives no facts.
func (r *request) servicesOf(ctx context.Context, query []string) []facts.Service {
	n, err := r.askFacts(ctx)
	if err != nil {
		return nil
	}
	return servicesAbout(n, query)
}

func servicesAbout(n *facts.Node, query []string) []facts.Service {
	name := state.DefaultService
	if query[0] == "service" {
		name = query[1]
	}
	if i := slices.IndexFunc(n.Services, func(s facts.Service) bool { return s.Name == name }); i >= 0 && query[0] != "machine" {
		return n.Services[i : i+1]
	}
	return n.Services
}

// factsOf finds the server of a reply's line, or returns the zero value.
func factsOf(line object, services []facts.Service) facts.Server {
	fits := func(key, value string) bool { return line[key] == nil || text(line[key]) == value }
	for i := range services {
		for _, v := range services[i].Servers {
			if fits("service", services[i].Name) && fits("server", strconv.Itoa(v.Number)) && fits("name", v.Name) {
				return v
			}
		}
	}
	return facts.Server{}
}

// nodeProgress asks whether a node can be switched off.
func (r *request) nodeProgress(ctx context.Context, node string) (progress, error) {
	reply, err := r.Ask(ctx, "cluster", "drain", node, "check")
	if err != nil {
		return progress{}, err
	}
	line := strings.TrimSpace(string(reply))
	o, ok := drainCheck(string(reply))
	if !ok {
		return progress{}, errors.New(line)
	}
	return progress{o["ready"] == true, line, o}, nil
}

var drainCheckLine = regexp.MustCompile(`^(.+?) (?:can be switched off|cannot be switched off yet: (.*?(?:(\d+) connections? left)?))\n$`)

// drainCheck reads the reply to `cluster drain NODE check`.
func drainCheck(reply string) (object, bool) {
	m := drainCheckLine.FindStringSubmatch(reply)
	switch {
	case m == nil:
		return nil, false
	case m[2] == "":
		return object{"node": m[1], "ready": true, "connections": 0}, true
	}
	o := object{"node": m[1], "ready": false, "why": m[2]}
	if m[3] != "" {
		o["connections"] = value(m[3])
	}
	return o, true
}

// await polls until the wait is done, or returns errTimeUp.
func (r *request) await(ctx context.Context, w io.Writer) error {
	terminal, began, lastPrinted, shown := isTerminal(w), time.Now(), time.Time{}, ""
	for pause := pollFirst; ; pause = min(2*pause, pollEvery) {
		p, err := r.poll(ctx)
		now := time.Now()
		over := now.Sub(began) >= r.wait
		switch {
		case err != nil && (over || ctx.Err() != nil):
			return err
		case err != nil: // the node may be back in time
			if r.format != "json" && !terminal && now.Sub(lastPrinted) >= printEvery {
				fmt.Fprintln(w, err)
				lastPrinted = now
			}
		case r.format == "json":
			if p.done || over {
				_ = json.NewEncoder(w).Encode(p.json)
			}
		case terminal:
			fmt.Fprintf(w, "\r%-*s", len(shown), p.text) // padded to overwrite a longer line
			if shown = p.text; p.done || over {
				fmt.Fprintln(w)
			}
		case p.done || over || now.Sub(lastPrinted) >= printEvery:
			fmt.Fprintln(w, p.text)
			lastPrinted = now
		}
		switch {
		case err == nil && p.done:
			return nil
		case over:
			return errTimeUp
		}
		if !wait.Sleep(ctx, min(pause, r.wait-now.Sub(began))) {
			return context.Cause(ctx)
		}
	}
}
