// The certificates of some appliances have negative serial numbers, which OpenSSL accepts.
//go:debug x509negativeserial=1

// Command pen is the load balancer. See pen(1).
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"pen/internal/base/buildinfo"
	"pen/internal/config"
	"pen/internal/daemon"
	"pen/internal/host/winservice"
	"pen/internal/node/privileges"
	"pen/internal/node/runas"
	"pen/vip"
)

// version may be set by the linker.
var version string

// The exit statuses.
const (
	ok     = 0
	failed = 1 // the start or the service failed, or --check found an error
	misuse = 2 // wrong usage
)

func main() {
	if err := privileges.UsePermitted(); err != nil {
		fmt.Fprintln(os.Stderr, err) // not fatal: whatever needs them fails later
	}
	if vip.IsGuard() {
		os.Exit(vip.RunGuard())
	}
	if len(os.Args) > 1 && os.Args[1] == runas.HelperFlag {
		os.Exit(runAsHelper(os.Args[2:]))
	}
	// Keep running if the reader of the log exits.
	signal.Ignore(syscall.SIGPIPE)
	status, err := runService(os.Args[1:])
	if errors.Is(err, winservice.ErrNotStarted) {
		status, err = run(os.Args[1:]), nil
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "run as a service:", err)
		status = failed
	}
	os.Exit(status)
}

func run(args []string) int {
	line, err := config.ParseArgs(args)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		if _, mistakes := errors.AsType[config.Errors](err); !mistakes {
			fmt.Fprint(os.Stderr, config.Usage())
		}
		return misuse
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	switch {
	case line.Help:
		fmt.Print(config.Usage())
	case line.Version && line.JSON:
		if json.NewEncoder(os.Stdout).Encode(daemon.OwnVersion(buildinfo.Version(version))) != nil {
			return failed
		}
	case line.Version:
		fmt.Println("pen", buildinfo.Version(version))
	case line.Init:
		return initialize(ctx, args)
	case line.Genkey:
		return genkey(os.Stdout)
	case line.Release:
		return release(line)
	case line.Install != nil:
		return install(ctx, line.Install)
	case line.Completion != "":
		return complete(line.Completion)
	case line.Import != nil:
		stop()
		return importFiles(line)
	case line.Check:
		stop() // nothing is to be undone: a signal ends it at once
		return check(context.Background(), line)
	default:
		return serve(ctx, line)
	}
	return ok
}

func serve(ctx context.Context, line *config.CommandLine) int {
	err := daemon.Run(ctx, daemon.Config{
		Line: line, Version: buildinfo.Version(version), Stdout: os.Stdout, Stderr: os.Stderr,
		ForceExit: func() {
			fmt.Fprintln(os.Stderr, "ended by a signal while it started")
			os.Exit(failed)
		},
	})
	switch {
	case errors.Is(err, daemon.ErrReported):
		return failed
	case errors.Is(err, daemon.ErrNothingToDo):
		fmt.Fprintln(os.Stderr, err)
		fmt.Fprint(os.Stderr, config.Usage())
		return misuse
	case err != nil:
		fmt.Fprintln(os.Stderr, config.SecretsOf(nil).HideError(err)) // a service's stderr is its log
		return failed
	}
	return ok
}

func check(ctx context.Context, line *config.CommandLine) int {
	report := daemon.Check(ctx, line)
	write := report.WriteText
	if line.JSON {
		write = report.WriteJSON
	}
	if err := write(os.Stdout); err != nil || !report.OK() {
		return failed
	}
	return ok
}

func release(line *config.CommandLine) int {
	if err := daemon.Release(line, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return failed
	}
	return ok
}

func runAsHelper(files []string) int {
	if err := runas.RunHelper(files); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return failed
	}
	return ok
}

func complete(shell string) int {
	text, err := config.Complete(shell)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return misuse
	}
	fmt.Print(text)
	return ok
}
