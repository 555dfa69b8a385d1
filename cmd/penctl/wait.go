package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"pen/internal/base/wait"
)

// How often the remaining connections are polled, and printed if the output is not a terminal.
const (
	pollEvery  = time.Second
	printEvery = 10 * time.Second
)

// cutWaitArgs removes `wait SECONDS` from the end of a server command. penctl does the waiting,
// because the node may exit meanwhile; giving up leaves the server as it is.
func (r *request) cutWaitArgs() error {
	words := strings.Fields(strings.Join(r.words, " "))
	n := len(words)
	about := words
	if n > 2 && words[0] == "service" {
		about = words[2:]
	}
	if len(about) < 3 || about[0] != "server" {
		return nil
	}
	if words[n-1] == "wait" && words[n-2] != "name" && words[n-2] != "acl" {
		return errors.New("wait without a number of seconds")
	}
	if len(about) < 4 || words[n-2] != "wait" {
		return nil
	}
	seconds, err := strconv.ParseUint(words[n-1], 10, 31)
	if err != nil || seconds == 0 {
		return fmt.Errorf("wait %s: expected a number of seconds", words[n-1])
	}
	r.words = words[:n-2]
	r.wait = time.Duration(seconds) * time.Second
	r.server = words[:n-len(about)+2]
	return nil
}

// errConnectionsLeft says that there are connections when the time is up; penctl ends with notYet.
var errConnectionsLeft = errors.New("time is up")

var connsPattern = regexp.MustCompile(`^\d+ addr .* conn (\d+) `)

// connections asks how many the server has.
func (r *request) connections(ctx context.Context) (int, error) {
	reply, err := r.Ask(ctx, r.server...)
	if err != nil {
		return 0, err
	}
	m := connsPattern.FindSubmatch(reply)
	if m == nil {
		return 0, errors.New(strings.TrimSpace(string(reply)))
	}
	// Only the holder's count is complete.
	if _, note, _ := strings.Cut(strings.TrimSpace(string(reply)), "\n"); note != "" && (strings.Contains(note, "\n") || !strings.HasSuffix(note, ", which holds the address")) {
		return 0, fmt.Errorf("the number of connections is not known: %s", note)
	}
	return strconv.Atoi(string(m[1]))
}

// waitUntilUnused returns when the server has no connections any more, or errConnectionsLeft when
// the time is up.
func (r *request) waitUntilUnused(ctx context.Context, w io.Writer) error {
	terminal, began, lastPrinted, before := isTerminal(w), time.Now(), time.Time{}, -1
	for {
		left, err := r.connections(ctx)
		now := time.Now()
		over := now.Sub(began) >= r.wait
		switch {
		case err != nil && (over || ctx.Err() != nil):
			return err
		case err != nil: // the node may be back in time
			left = -1
			if r.format != "json" && !terminal && now.Sub(lastPrinted) >= printEvery {
				fmt.Fprintln(w, err)
				lastPrinted = now
			}
		case r.format == "json":
			if left == 0 || over {
				_ = json.NewEncoder(w).Encode(object{"connections": left})
			}
		case terminal && left != before:
			fmt.Fprintf(w, "\r%-30s", fmt.Sprintf("%d connections left", left)) // padded to overwrite a longer line
		case !terminal && (left == 0 || over || now.Sub(lastPrinted) >= printEvery):
			fmt.Fprintf(w, "%d connections left\n", left)
			lastPrinted = now
		}
		if before = left; terminal && err == nil && (left == 0 || over) {
			fmt.Fprintln(w)
		}
		switch {
		case err == nil && left == 0:
			return nil
		case over:
			return errConnectionsLeft
		}
		if !wait.Sleep(ctx, min(pollEvery, r.wait-now.Sub(began))) {
			return context.Cause(ctx)
		}
	}
}
