package main

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"pen/internal/admin/control"
	"pen/internal/config"
)

// onTerminal reports whether a person reads the output: stdout is a terminal, and no format for scripts
// was requested.
func (r *request) onTerminal(stdout io.Writer) bool {
	return (r.format == "" || r.format == "table") && isTerminal(stdout)
}

// printForTerminal is printTable, and also rewords the replies whose form only scripts need.
func (r *request) printForTerminal(ctx context.Context, w io.Writer) (ok bool, err error) {
	reword := r.rewording(ctx, terminalSize(w).columns)
	if reword == nil {
		return r.printTable(ctx, w)
	}
	reply, err := r.Ask(ctx, r.words...)
	if err != nil {
		return false, err
	}
	_, err = io.WriteString(w, reword(string(reply)))
	return !control.Refused(reply), err
}

// rewording returns the function that makes the command's reply readable, or nil.
func (r *request) rewording(ctx context.Context, columns int) func(reply string) string {
	line := strings.TrimPrefix(strings.Join(r.words, " "), "cluster force ")
	switch word := command([]string{line}); {
	case r.diffsFile():
		return func(reply string) string {
			if strings.HasPrefix(reply, control.Refusal+"this node stands alone") { // joining a cluster would not help
				return control.Refusal + r.words[1] + " is a file\n"
			}
			return config.RespellChanges(reply)
		}
	case slices.Contains([]string{"apply", "diff", "edit", "reload", "replace", "revert", "rollback"}, word):
		return config.RespellChanges
	case strings.HasPrefix(line, "cluster backup "), strings.HasPrefix(line, "cluster restore "):
		return readableBackupReply
	case line == "cluster":
		return func(reply string) string { return narrowCluster(reply, columns) }
	case line == "cluster transfer", strings.HasPrefix(line, "cluster transfer "):
		return func(reply string) string {
			return cmp.Or(reply, "done; penctl cluster shows which node holds the address\n")
		}
	case word == "status": // it is sent all the same, since it also writes the file of web_stats
		return func(reply string) string { return r.readableStatus(ctx, reply, columns) }
	case word == "servers", word == "server", word == "machine":
		return func(reply string) string { return r.serversWithFacts(ctx, word, reply) }
	case config.Lookup(word) == nil:
		return func(reply string) string {
			if strings.HasPrefix(reply, "do_cmd: ignoring command ") {
				return unknownCommand(word)
			}
			return reply // a newer pen may know the word
		}
	}
	return nil
}

var restoredWhat = regexp.MustCompile(`^restored what (.+?) was after (\d+ changes)`)

// readableBackupReply rewords how the replies to backup and restore name a backup's origin.
func readableBackupReply(reply string) string {
	reply = restoredWhat.ReplaceAllString(reply, "restored the backup of $1 ($2)")
	return strings.Replace(reply, "a node that stood alone", "a standalone node", 1)
}

// readableStatus returns a page of top in place of the HTML, unless pen has no facts, as the original.
func (r *request) readableStatus(ctx context.Context, reply string, columns int) string {
	if control.Refused([]byte(reply)) {
		return reply
	}
	page, _, err := r.page(ctx, nil, time.Now(), screen{columns: columns}, statusEvents)
	if err != nil {
		return reply
	}
	return string(page)
}

// serversWithFacts returns the table of servers with two things that the reply lacks: which servers
// have no health check, and on a standby the holder's figures.
func (r *request) serversWithFacts(ctx context.Context, word, reply string) string {
	o, ok := toJSON(r.words, reply).(object)
	servers, _ := o["servers"].([]object)
	if word == "server" && o["state"] != nil {
		servers = []object{o}
	}
	if !ok || len(servers) == 0 || control.Refused([]byte(reply)) {
		return reply
	}
	if n, err := r.askFacts(ctx); err == nil {
		services := servicesAbout(n, strings.Fields(strings.Join(r.words, " ")))
		ofHolder := word == "servers" && n.FiguresOf != "" && n.FiguresOf != n.Name && strings.Contains(text(o["note"]), "which stands by")
		for _, s := range servers {
			known := factsOf(s, services)
			if known.Check == "none" {
				s["check"] = "none"
			}
			if ofHolder {
				s["conn"], s["sx"], s["rx"] = int64(known.Connections), known.Sent, known.Received
				o["note"] = "figures of " + n.FiguresOf + ", which holds the address"
			}
		}
	}
	var table bytes.Buffer
	if !tables[word](&table, o, time.Now()) {
		return reply
	}
	return table.String()
}
