package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"

	"pen/internal/admin/control"
	"pen/internal/base/wait"
)

// followedEvents is how many events each poll requests; more than happen in a second.
const followedEvents = "1000"

// cutFollowFlag removes -f from `events -f [N]`. penctl implements it by polling, since the control
// port replies only once.
func (r *request) cutFollowFlag() {
	words := strings.Fields(strings.Join(r.words, " "))
	if len(words) > 1 && words[0] == "events" && slices.Contains(words, "-f") {
		r.words = slices.DeleteFunc(words, func(w string) bool { return w == "-f" })
		r.follow = true
	}
}

// followEvents prints the last events, then each new one, until it is interrupted. While the node
// is unreachable it keeps retrying, and reports that once.
func (r *request) followEvents(ctx context.Context, stdout, stderr io.Writer) int {
	seen, away := seenEvents{}, false
	reply, err := r.Ask(ctx, "events", followedEvents) // first, so that no event between the two queries is lost
	if err == nil && !control.Refused(reply) {
		seen.add(reply)
		reply, err = r.Ask(ctx, r.words...)
	}
	switch {
	case ctx.Err() != nil:
		return done
	case err != nil:
		return r.fail(stderr, err)
	case control.Refused(reply):
		_, _ = stdout.Write(reply)
		return refused
	}
	for line := range strings.Lines(string(reply)) {
		r.printEvent(stdout, line)
	}
	for seen.add(reply); ; {
		if !wait.Sleep(ctx, pollEvery) {
			return done
		}
		reply, err = r.Ask(ctx, "events", followedEvents)
		switch {
		case ctx.Err() != nil:
			return done
		case err != nil || control.Refused(reply):
			if !away {
				fmt.Fprintf(stderr, "%v; trying again\n", cmp.Or(err, errors.New(strings.TrimSpace(string(reply)))))
			}
			away = true
			continue
		}
		away = false
		for _, line := range seen.add(reply) {
			r.printEvent(stdout, line)
		}
	}
}

// seenEvents counts the events, by their eventKey, in all earlier replies. The events of a node that is unreachable
// for a while must not count as new when they reappear.
type seenEvents map[string]int

// maxSeenEvents bounds seenEvents; beyond it only the last reply is kept.
const maxSeenEvents = 100_000

// add returns the events of a reply that were not there before.
func (s seenEvents) add(reply []byte) (news []string) {
	counts := seenEvents{}
	for line := range strings.Lines(string(reply)) {
		key := eventKey(line)
		counts[key]++
		if counts[key] > s[key] && eventLine.MatchString(strings.TrimSuffix(line, "\n")) {
			news = append(news, line)
		}
	}
	if len(s) > maxSeenEvents {
		clear(s)
	}
	for key, n := range counts {
		s[key] = max(s[key], n)
	}
	return news
}

var nodesOfAMove = regexp.MustCompile(`^(\S+ move) from .*?: `)

// eventKey returns what identifies the event in a line. The nodes of a move do not: one that is not
// heard may be shown by its address, and later by its name.
func eventKey(line string) string { return nodesOfAMove.ReplaceAllString(line, "$1 ") }

func (r *request) printEvent(w io.Writer, line string) {
	o, _ := events(line)
	switch all, _ := o.(object)["events"].([]object); {
	case r.format == "json" && len(all) == 1:
		_ = json.NewEncoder(w).Encode(all[0])
	case r.format == "table" || (r.format == "" && isTerminal(w)):
		eventTable(w, o.(object), time.Now())
	default:
		_, _ = io.WriteString(w, line)
	}
}
