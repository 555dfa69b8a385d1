//go:build linux

// Command clients times a request on a new connection, for clients and a server that are not written
// in Go, through pen, haproxy and nginx. ../README.md describes the method. It needs root.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"syscall"
	"time"

	"pen/bench/internal/cli"
)

const (
	suspectLag = 2.5 // milliseconds from which a case gets more rounds
	timeLimit  = time.Hour

	isolatedEnv = "PEN_BENCH_ISOLATED"
)

func main() { cli.Main("clients", run) }

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := flag.NewFlagSet("clients", flag.ContinueOnError)
	flags.SetOutput(stderr)
	bin := flags.String("bin", "bin", "the `directory` with pen")
	pattern := flags.String("run", "", "only the cases that match this `regexp`, such as 'PHP, TLS 1.3, Nagle'")
	rounds := flags.Int("rounds", 5, "requests through each proxy; five times as many where pen seems to lag")
	if err := cli.Parse(flags, args); err != nil {
		return err
	}
	selected, err := regexp.Compile(*pattern)
	if err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	cases := selectCases(selected)
	switch {
	case len(cases) == 0:
		return errors.New("-run matches no case; their names are like 'PHP, TLS 1.3, Nagle'")
	case *rounds < 1:
		return errors.New("-rounds must be 1 or more")
	case os.Geteuid() != 0:
		return errors.New("run this as root: it creates namespaces")
	case os.Getenv(isolatedEnv) == "" || os.Getpid() != 1:
		return runIsolated(ctx, *bin, args, stdout, stderr)
	}
	if err := startSite(ctx, filepath.Join(*bin, "pen"), cases); err != nil {
		return err
	}
	return measureAll(ctx, cases, *rounds, stdout)
}

// runIsolated runs this program again as the first process of new namespaces, in a new directory.
func runIsolated(ctx context.Context, bin string, args []string, stdout, stderr io.Writer) error {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "pen-clients-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", append(slices.Clip(args), "-bin", bin)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, stdout, stderr
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "OPENSSL_CONF=" + os.DevNull, isolatedEnv + "=1"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	return cmd.Run()
}

// measureAll prints a row for each case, and the worst one again.
func measureAll(ctx context.Context, cases []benchCase, rounds int, w io.Writer) error {
	fmt.Fprintln(w, "| client, request, server | pen | haproxy | nginx | lag |\n| --- | ---: | ---: | ---: | ---: |")
	var all []*result
	for _, c := range cases {
		r := &result{benchCase: c}
		err := r.measure(ctx, rounds)
		if err == nil && r.lag() > suspectLag { // among hundreds of rows, the worst would otherwise be noise
			err = r.measure(ctx, 4*rounds)
		}
		if err != nil {
			return err
		}
		all = append(all, r)
		fmt.Fprintln(w, r.row())
	}
	worst := slices.MaxFunc(all, func(a, b *result) int { return cmp.Compare(a.lag(), b.lag()) })
	fmt.Fprintf(w, "\nThe worst of %d:\n%s\n", len(all), worst.row())
	for _, r := range all {
		if r.lag() > r.maxLag() {
			return fmt.Errorf("%v: pen is more than %g ms behind the better peer", r.benchCase, r.maxLag())
		}
	}
	return nil
}

// A result has the milliseconds of a case's requests, for each proxy.
type result struct {
	benchCase
	times [len(proxies)][]float64
}

// measure adds rounds in which the proxies take turns. A first one, which creates the TLS sessions, is
// not counted.
func (r *result) measure(ctx context.Context, rounds int) error {
	for round := range 1 + rounds {
		for _, i := range rand.Perm(len(proxies)) {
			took, err := r.client.fetch(ctx, r.listener(i).url(), r.visit.request)
			if err != nil {
				return fmt.Errorf("%v, through %s: %w", r.benchCase, proxies[i], err)
			}
			if round > 0 {
				r.times[i] = append(r.times[i], took)
			}
		}
	}
	return nil
}

func (r *result) median(proxy int) float64 {
	return slices.Sorted(slices.Values(r.times[proxy]))[len(r.times[proxy])/2]
}

// lag is how far pen is behind the better peer.
func (r *result) lag() float64 { return r.median(0) - min(r.median(1), r.median(2)) }

func (r *result) row() string {
	return fmt.Sprintf("| %v | %.1f | %.1f | %.1f | %+.1f |", r.benchCase, r.median(0), r.median(1), r.median(2), r.lag())
}
