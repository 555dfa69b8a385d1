//go:build linux

// Command bench measures pen beside the proxies that people use instead:
// haproxy, the original pen and nginx. It asks each the same questions, in turn,
// on one core, with clients and servers on another, and prints the medians.
//
//	go run ./bench                                  print everything, in about thirty minutes
//	go run ./bench -run 'connrate|pp64'             some cases only
//	go run ./bench -rounds 1 -time 300ms            quick, to see that it works
//	go run ./bench -baseline old/pen                has a change made pen slower?
//	go run ./bench -busy                            other cases: crowds, slow readers, TLS to the servers
//
// A proxy that is not installed is left out, and the result says so.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"regexp"
	"time"

	"pen/bench/internal/cli"
)

func main() {
	if isChild, err := child(); isChild {
		cli.Exit("bench", err)
	}
	cli.Main("bench", run)
}

// options are the flags.
type options struct {
	rounds   int
	time     time.Duration
	program  string
	baseline string
	cases    *regexp.Regexp
	proxies  *regexp.Regexp
	busy     bool
}

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	var cases, proxies string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.IntVar(&o.rounds, "rounds", 5, "how often each case is put to each proxy")
	flags.DurationVar(&o.time, "time", 2*time.Second, "how long each load runs")
	flags.StringVar(&o.program, "pen", "bin/pen", "the pen to measure")
	flags.StringVar(&o.baseline, "baseline", "", "another build of pen to measure beside it, such as the last release")
	flags.StringVar(&cases, "run", "", "only the cases whose names match the regular expression")
	flags.StringVar(&proxies, "proxies", "", "only the proxies whose names match the regular expression")
	flags.BoolVar(&o.busy, "busy", false, "the cases of overload and of TLS to the servers, instead of the others")
	if err := cli.Parse(flags, args); err != nil {
		return o, err
	}
	if o.rounds < 1 || o.time < 50*time.Millisecond {
		return o, fmt.Errorf("-rounds must be at least 1 and -time at least 50ms")
	}
	var err error
	if o.cases, err = regexp.Compile(cases); err != nil {
		return o, fmt.Errorf("-run: %w", err)
	}
	if o.proxies, err = regexp.Compile(proxies); err != nil {
		return o, fmt.Errorf("-proxies: %w", err)
	}
	return o, nil
}

// run is the whole program but for the children.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseOptions(args, stderr)
	if err != nil {
		return err
	}
	env, err := newEnvironment(args)
	if err != nil {
		return err
	}
	b, err := newBench(o, stderr)
	if err != nil {
		return err
	}
	defer b.close()
	if err := b.run(ctx); err != nil {
		return err
	}
	_, err = io.WriteString(stdout, b.report(env).String())
	return err
}
