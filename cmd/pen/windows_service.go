package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"pen/internal/base/buildinfo"
	"pen/internal/config"
	"pen/internal/daemon"
	"pen/internal/host/winservice"
)

// A Windows service runs in the folder of its executable, as with the original. Relative file names
// are resolved there, because Windows starts services in the system folder.
const (
	serviceFile   = "pen.cfg"    // the settings of a service that was installed without words
	serviceLog    = "syslog.txt" // where messages go
	maxServiceLog = 8 << 20      // bytes of that file; there is an older one beside it
)

// removeTimeout is how long a service may take to stop before it is removed: as long as a
// drain may usually take.
const removeTimeout = 2 * time.Minute

// serviceWords are the words that a service with these arguments starts with.
func serviceWords(args []string) []string {
	if len(args) == 0 {
		return []string{"-F", serviceFile}
	}
	return args
}

// install installs or removes a service.
func install(ctx context.Context, what *config.Installation) int {
	err := func() error {
		if what.Remove {
			ctx, cancel := context.WithTimeout(ctx, removeTimeout)
			defer cancel()
			return winservice.Remove(ctx, what.Name)
		}
		if err := chdirToExecutable(); err != nil {
			return err
		}
		if err := checkService(ctx, serviceWords(what.Args), os.Stderr); err != nil {
			return fmt.Errorf("the service %s is not installed: %w", what.Name, err)
		}
		return winservice.Install(what.Name, what.Args)
	}()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return failed
	}
	return ok
}

// checkService returns an error if a service with these arguments would exit at once, which would
// go unnoticed. Warnings are only printed.
func checkService(ctx context.Context, words []string, out io.Writer) error {
	line, err := config.ParseArgs(words)
	if err != nil {
		return err
	}
	report := daemon.Check(ctx, line)
	if err := report.WriteText(out); err != nil {
		return err
	}
	if !report.OK() {
		return fmt.Errorf("the service could not start in the program's folder with the arguments %q", words)
	}
	return nil
}

// chdirToExecutable makes the folder of the program the current one.
func chdirToExecutable() error {
	exe, err := os.Executable()
	if err != nil {
		return err
	}
	return os.Chdir(filepath.Dir(exe))
}

// runService runs as a service until Windows stops it, if this process is one.
func runService(args []string) (status int, err error) {
	err = winservice.Run(func(ctx context.Context, serving func()) int {
		status = runAsService(ctx, serviceWords(args), serving)
		return status
	})
	return status, err
}

// runAsService is serve for a Windows service: all output goes to a log file.
func runAsService(ctx context.Context, words []string, serving func()) int {
	if err := chdirToExecutable(); err != nil {
		return failed
	}
	log, err := winservice.OpenLog(serviceLog, maxServiceLog)
	if err != nil {
		return failed
	}
	defer func() { _ = log.Close() }() // a close error can not be reported anywhere
	line, err := config.ParseArgs(words)
	if err == nil {
		err = daemon.Run(ctx, daemon.Config{
			Line: line, Version: buildinfo.Version(version), Stdout: log, Stderr: log, Foreground: true, Serving: serving,
		})
	}
	if err != nil {
		fmt.Fprintln(log, err)
		return failed
	}
	return ok
}
