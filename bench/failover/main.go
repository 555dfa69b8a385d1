//go:build linux

// Command failover measures how long clients are without an answer when a node
// of a cluster fails: pen beside keepalived with haproxy, in the same network
// namespaces, with the same faults, observed by the same clients.
//
//	go run ./bench/failover                                  everything, printed; three quarters of an hour
//	go run ./bench/failover -run 'killed|power' -rounds 3    some faults only, and quick
//	go run ./bench/failover -contenders keepalived           some contenders only
//	go run ./bench/failover -pair 20                         two nodes with `timing fast`, also with packet loss
//
// What belongs together can be measured in several runs, which keep their
// figures in a file. A fault that is measured again replaces what was there.
//
//	go run ./bench/failover -results FILE -contenders '^pen$'
//	go run ./bench/failover -results FILE -contenders keepalived
//	go run ./bench/failover -results FILE -load 10m          no fault, but both cores are busy
//	go run ./bench/failover -results FILE -newcomers 20s     clients that nobody knows, 50,000 a second
//	go run ./bench/failover -results FILE -track 8           a tracked check fails; by ARP and by BGP
//	go run ./bench/failover -results FILE -moves 20          open connections in planned moves and an upgrade
//	go run ./bench/failover -results FILE -survive 20        open connections in failures, with `survive`
//	go run ./bench/failover -results FILE -rounds 0          print what is there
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
	rounds     int
	bin        string
	faults     *regexp.Regexp
	contenders *regexp.Regexp
	results    string
	load       time.Duration
	newcomers  time.Duration
	track      int
	moves      int
	survive    int
	pair       int
}

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	var faults, contenders string
	flags := flag.NewFlagSet("failover", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.rounds, "rounds", 20, "how often each fault befalls each contender; 0: nothing is measured")
	flags.StringVar(&o.bin, "bin", "bin", "the directory with the pen and the penctl to measure")
	flags.StringVar(&faults, "run", "", "only the faults whose names match the regular expression")
	flags.StringVar(&contenders, "contenders", "", "only the contenders whose names match the regular expression")
	flags.StringVar(&o.results, "results", "", "the file with the figures of earlier runs, which gets those of this one")
	flags.DurationVar(&o.load, "load", 0, "instead of faults: for so long keep all cores busy with traffic through the holder, and count elections")
	flags.DurationVar(&o.newcomers, "newcomers", 0, "instead of faults: for so long replicate 50,000 new clients a second, and measure connections beside")
	flags.IntVar(&o.track, "track", 0, "instead of faults: so often let the holder's tracked check fail, and measure from its verdict")
	flags.IntVar(&o.moves, "moves", 0, "instead of faults: so often move the address under open connections; -run selects cases")
	flags.IntVar(&o.survive, "survive", 0, "instead of faults: so often let the holder of promoted connections fail; -run selects cases")
	flags.IntVar(&o.pair, "pair", 0, "instead of faults: so often let one of two fast nodes fail, and only print the result; -run selects cases")
	if err := cli.Parse(flags, args); err != nil {
		return o, err
	}
	if o.rounds < 0 || o.load < 0 || o.newcomers < 0 || o.track < 0 || o.moves < 0 || o.survive < 0 || o.pair < 0 {
		return o, errors.New("-rounds, -load, -newcomers, -track, -pair, -moves and -survive must not be negative")
	}
	if o.rounds == 0 && o.results == "" {
		return o, errors.New("-rounds 0 shows what is in -results, which is missing")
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

// run is the whole program.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseOptions(args, stderr)
	if err != nil {
		return err
	}
	if o.pair > 0 {
		return measurePairs(ctx, o, stdout, stderr)
	}
	r, err := readResults(o.results)
	if err != nil {
		return err
	}
	r.bin = o.bin
	// What was measured before an error is kept.
	err = r.fill(ctx, o, stderr)
	if o.results != "" {
		err = errors.Join(err, r.write(o.results))
	}
	if err != nil {
		return err
	}
	_, err = io.WriteString(stdout, r.String()+r.connections())
	return err
}

// fill does what was asked for.
func (r *results) fill(ctx context.Context, o options, progress io.Writer) (err error) {
	switch {
	case o.load > 0:
		r.Load, err = loadFor(ctx, o, progress)
	case o.newcomers > 0:
		r.New, err = newcomersFor(ctx, o.newcomers, progress)
	case o.track > 0:
		err = r.measureTracking(ctx, o, progress)
	case o.moves > 0 || o.survive > 0:
		err = r.measureConnections(ctx, o, progress)
	case o.rounds > 0:
		err = r.measure(ctx, o, progress)
	}
	return err
}
