//go:build linux

// Command failover measures how long clients are without an answer when a node
// of a cluster fails: pen beside keepalived with haproxy, in the same network
// namespaces, with the same faults, observed by the same clients.
//
//	go run ./bench/failover -run 'killed|power'    takeover after some faults
//	go run ./bench/failover -pair                  two nodes with `timing fast`, also with packet loss
//	go run ./bench/failover -connections           open connections in planned moves and failures
//	go run ./bench/failover -newcomers 20s         latency while 50,000 new clients a second are replicated
//
// It needs root. A contender that is not installed is left out, and the result
// says so.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"time"

	"pen/bench/internal/cli"
)

func main() {
	if os.Getenv(nodeEnv) != "" {
		cli.Exit("failover: node", node(os.Stdin, os.Stdout))
	}
	cli.Main("failover", run)
}

// options are the flags.
type options struct {
	rounds      int
	bin         string
	faults      *regexp.Regexp
	contenders  *regexp.Regexp
	newcomers   time.Duration
	timings     bool
	keepalived  bool
	pair        bool
	connections bool
}

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	var faults, contenders string
	flags := flag.NewFlagSet("failover", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.rounds, "rounds", 20, "how often each fault befalls each contender")
	flags.StringVar(&o.bin, "bin", "bin", "the directory with the pen and the penctl to measure")
	flags.StringVar(&faults, "run", "", "only the faults or cases whose names match the regular expression")
	flags.StringVar(&contenders, "contenders", "", "only the contenders whose names match the regular expression")
	flags.DurationVar(&o.newcomers, "newcomers", 0, "instead of faults: for so long replicate 50,000 new clients a second, and measure connections beside")
	flags.BoolVar(&o.connections, "connections", false, "instead of takeover times: count the open connections that are kept")
	flags.BoolVar(&o.timings, "timings", false, "instead of the contenders: pen with the timings lan, vm and wan")
	flags.BoolVar(&o.keepalived, "keepalived", false, "instead of the contenders: keepalived with its default intervals, and tuned")
	flags.BoolVar(&o.pair, "pair", false, "let one of two nodes with the fast timing fail")
	if err := cli.Parse(flags, args); err != nil {
		return o, err
	}
	if o.rounds < 1 || o.newcomers < 0 {
		return o, errors.New("-rounds and -newcomers must be positive")
	}
	if o.timings && o.keepalived {
		return o, errors.New("-timings and -keepalived each choose the contenders: give only one")
	}
	var err error
	if o.faults, err = regexp.Compile(faults); err != nil {
		return o, fmt.Errorf("-run: %w", err)
	}
	if o.contenders, err = regexp.Compile(contenders); err != nil {
		return o, fmt.Errorf("-contenders: %w", err)
	}
	return o, nil
}

// candidates returns the contenders among which -contenders selects.
func (o options) candidates() []contender {
	switch {
	case o.timings:
		return timings(o.bin)
	case o.keepalived:
		return []contender{defaultKeepalived(), tunedKeepalived()}
	default:
		return contenders(o.bin)
	}
}

// run is the whole program.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseOptions(args, stderr)
	if err != nil {
		return err
	}
	switch {
	case o.pair:
		return measurePairs(ctx, o, stdout, stderr)
	case o.connections:
		return measureConnections(ctx, o, stdout, stderr)
	case o.newcomers > 0:
		r, err := newcomersFor(ctx, o.newcomers, stderr)
		fmt.Fprint(stdout, r)
		return err
	default:
		r := &results{Samples: map[string][]sample{}, Retaken: map[string]int{}, Stalled: map[string]int{}}
		if err := r.measure(ctx, o, stderr); err != nil {
			return err
		}
		fmt.Fprint(stdout, r)
		return nil
	}
}
