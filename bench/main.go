//go:build linux

// Command bench compares the CPU time, latency and memory of pen and other proxies, and writes
// docs/benchmarks.md. README.md describes the method. It needs root and two CPUs.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"pen/bench/internal/cli"
	"pen/bench/internal/report"
)

func main() {
	if role := os.Getenv(roleEnv); role != "" {
		cli.Exit(role, runChild(role))
	}
	cli.Main("bench", run)
}

// options are the flags.
type options struct {
	bin, baseline, peers  string
	results, page, update string
	reuse                 bool
	cases                 []benchmark
}

func parseOptions(args []string, stderr io.Writer) (o options, err error) {
	var names []string
	for _, b := range benchmarks() {
		names = append(names, b.Name)
	}
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.SetOutput(stderr)
	flags.StringVar(&o.bin, "bin", "bin", "the `directory` with pen, penctl, clients, failover and large")
	flags.StringVar(&o.baseline, "baseline", "", "also measure the older pen and penctl in this `directory`")
	flags.StringVar(&o.peers, "peers", "", "also measure the programs that bench/unpack-peers has put into this `directory`")
	flags.StringVar(&o.results, "results", "bin/results", "the `directory` in which each case's result is saved")
	flags.StringVar(&o.page, "page", "", "write the page to this `file`, from all saved results")
	flags.StringVar(&o.update, "update", "", "replace only the rows of the chosen cases in the page in this `file`, and mark them")
	flags.BoolVar(&o.reuse, "reuse", false, "measure nothing, and show the saved results")
	pattern := flags.String("run", ".*", "only the cases whose whole names match this `regexp`: "+strings.Join(names, " "))
	rounds := flags.Uint("rounds", 0, "the number of rounds, instead of each case's own")
	duration := flags.Duration("time", 0, "the length of a round, instead of each case's own")
	share := flags.Uint("share", 0, "the `percent` of a core for each proxy of a capacity case, instead of its own; 100: no limit")
	few := flags.Bool("few", false, "use a hundredth of the idle and remembered clients, to try a case out")
	if err := cli.Parse(flags, args); err != nil {
		return o, err
	}
	if *duration < 0 {
		return o, errors.New("-time must not be negative")
	}
	if *share > 100 || (*share > 0 && *share < minShare) {
		return o, fmt.Errorf("-share must be from %d to 100", minShare)
	}
	selected, err := regexp.Compile("^(" + *pattern + ")$")
	if err != nil {
		return o, fmt.Errorf("-run: %w", err)
	}
	for _, b := range benchmarks() {
		if selected.MatchString(b.Name) {
			b.Rounds, b.Time = cmp.Or(int(*rounds), b.Rounds), cmp.Or(*duration, b.Time)
			if b.Share > 0 {
				b.Share = cmp.Or(int(*share), b.Share)
			}
			if *few {
				b.shrinkCrowds(100)
			}
			o.cases = append(o.cases, b)
		}
	}
	if len(o.cases) == 0 {
		return o, fmt.Errorf("-run matches no case; cases: %s", strings.Join(names, " "))
	}
	return o, nil
}

// run goes on after a failed case, and reports it at the end.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parseOptions(args, stderr)
	if err != nil {
		return err
	}
	if !o.reuse && os.Geteuid() != 0 {
		return errors.New("run this as root: it creates network namespaces")
	}
	store, began := report.Store(o.results), time.Now()
	var results []report.Result
	var failures []error
	for _, b := range o.cases {
		if !o.reuse {
			r := o.measure(ctx, b, began, stderr)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if err := store.Save(r); err != nil {
				return err
			}
		}
		r := store.Load(b.Name)
		results = append(results, r)
		fmt.Fprintln(stdout, r)
		if r.Error != "" || r.Flaw() != "" {
			failures = append(failures, fmt.Errorf("%s has no result", b.Name))
		}
	}
	if o.page != "" {
		failures = append(failures, report.WritePage(o.page, loadAll(store)))
	}
	if o.update != "" {
		failures = append(failures, report.UpdatePage(o.update, results))
	}
	return errors.Join(failures...)
}

func loadAll(store report.Store) (all []report.Result) {
	for _, b := range benchmarks() {
		all = append(all, store.Load(b.Name))
	}
	return all
}

func (o options) measure(ctx context.Context, b benchmark, runBegan time.Time, progress io.Writer) report.Result {
	r := report.Result{Case: b.Name, Run: runBegan, Machine: machine(), RoundCount: b.Rounds}
	began := time.Now()
	var err error
	if b.Command != nil {
		err = o.runCommand(ctx, b, &r, progress)
	} else {
		err = o.runRounds(ctx, b, &r)
	}
	if err != nil {
		r.Error = err.Error()
	}
	r.Took = time.Since(began)
	return r
}

// runCommand records the version of pen, since the other programs print only their figures.
func (o options) runCommand(ctx context.Context, b benchmark, r *report.Result, progress io.Writer) error {
	subject := contender{report.Contender{Kind: pen, Role: report.Subject}, filepath.Join(o.bin, pen)}
	if err := subject.identify(); err != nil {
		return err
	}
	r.Contenders = []report.Contender{subject.Contender}
	args := slices.Concat(b.Command[1:], []string{"-bin=" + o.bin, fmt.Sprint("-rounds=", b.Rounds)})
	if b.Command[0] == "large" { // the others measure no older pen
		args = append(args, "-baseline="+o.baseline)
	}
	cmd := exec.CommandContext(ctx, filepath.Join(o.bin, b.Command[0]), args...)
	cmd.Stderr = progress
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // it has namespaces to remove
	text, err := cmd.Output()
	r.Markdown = report.Markdown(text)
	if err != nil {
		return fmt.Errorf("%s: %w", cmd, err)
	}
	return nil
}

// runRounds repeats one failed round, and gives up at the second.
func (o options) runRounds(ctx context.Context, b benchmark, r *report.Result) error {
	contenders, err := o.contenders(b)
	if err != nil {
		return err
	}
	for _, c := range contenders {
		r.Contenders = append(r.Contenders, c.Contender)
	}
	for len(r.Rounds) < b.Rounds {
		jobs := 1
		if b.Memory { // its rounds mostly wait, and do not disturb each other
			jobs = min(b.Rounds-len(r.Rounds), maxJobs)
		}
		rounds, err := runJobs(ctx, jobs, b, contenders)
		r.Rounds = append(r.Rounds, rounds...)
		if err != nil {
			if r.Repeated != "" {
				return err
			}
			r.Repeated = err.Error()
		}
	}
	return nil
}

// maxJobs is how many jobs run at once at most.
const maxJobs = 4

// runJobs runs n jobs at once, and returns the rounds of those that succeed.
func runJobs(ctx context.Context, n int, b benchmark, contenders []contender) ([]report.Round, error) {
	rounds, errs := make([][]report.Round, n), make([]error, n)
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { rounds[i], errs[i] = isolatedRounds(ctx, b, contenders) })
	}
	all.Wait()
	return slices.Concat(rounds...), errors.Join(errs...)
}
