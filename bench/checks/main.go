//go:build linux

// Command checks measures what health checks are good for, and what they take: pen beside haproxy,
// with the same servers, which hang at the same moment.
//
//	go run ./bench/checks                                 everything, printed; five minutes
//	go run ./bench/checks -rounds 2                       quick
package main

import (
	"context"
	"errors"
	"flag"
	"io"
	"time"

	"pen/bench/internal/cli"
)

func main() { cli.Main("checks", run) }

// options are the flags.
type options struct {
	rounds int
	busy   time.Duration
	pen    string
}

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	flags := flag.NewFlagSet("checks", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.rounds, "rounds", 20, "how often a server hangs and comes back")
	flags.DurationVar(&o.busy, "time", 10*time.Second, "for how long the CPU time of a thousand checks a second is counted; 0: not at all")
	flags.StringVar(&o.pen, "pen", "bin/pen", "the pen to measure")
	if err := cli.Parse(flags, args); err != nil {
		return o, err
	}
	if o.rounds < 0 || o.busy < 0 {
		return o, errors.New("-rounds and -time must not be negative")
	}
	return o, nil
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseOptions(args, stderr)
	if err != nil {
		return err
	}
	r := results{args: args, options: o}
	if r.contenders, err = contenders(o.pen); err != nil {
		return err
	}
	if err := r.hang(ctx, stderr); err != nil {
		return err
	}
	if err := r.spend(ctx, stderr); err != nil {
		return err
	}
	_, err = io.WriteString(stdout, r.String())
	return err
}
