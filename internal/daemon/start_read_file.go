package daemon

import (
	"context"
	"fmt"
	"io"
	"slices"

	"pen/internal/config"
	"pen/internal/host/instance"
	"pen/internal/node/logs"
	"pen/internal/node/self"
)

// startFile is the configuration file as the start has read it, once: a pipe can
// not be read again.
type startFile struct {
	config.StartFile
	err error
}

func readStart(name string) startFile {
	if name == "" {
		return startFile{}
	}
	file, err := config.ParseStart(name)
	return startFile{file, err}
}

// peekSettings reports whether to stay in the foreground and whether there is anything to listen on
// or to hold. It validates nothing: the serving process reports mistakes, so that they appear once.
func peekSettings(line *config.CommandLine, file startFile) (foreground, listening bool) {
	listening = file.err != nil // unknown; the serving process reports the error
	var local config.Local
	for _, s := range line.With(file.Statements) {
		s.Set(&local)
		listening = listening || (s.Keyword.Name == "listen" && len(s.Args) > 0)
	}
	return local.Foreground, listening || local.StoredConfig || local.HasHolder() || len(local.Anycast) > 0
}

// firstPlan computes the settings from the command line and the file. Replies to their statements
// go to standard output, as in the original, unless that is the journal: there they would be
// numbers without context.
func (d *daemon) firstPlan(ctx context.Context, c Config, start startFile) (*config.Plan, error) {
	for _, notice := range c.Line.Notices {
		fmt.Fprintln(c.Stderr, notice)
	}
	file, err := d.firstFile(start)
	if err != nil {
		return nil, err
	}
	if c.Host.Traffic == nil { // a simulated network has none of this machine's addresses
		d.file.line.Local.Machine = self.Machine()
	}
	statements := c.Line.With(file)
	plan, err := d.file.planStart(ctx, file)
	if err != nil {
		return nil, err
	}
	if err := d.checkStart(ctx, plan, statements); err != nil {
		if start.Missing {
			err = fmt.Errorf("%w\n%w; to write a first one: %s", err, start.err, initCommand(c.Line.Local.Instance, c.Line.Local.File))
		}
		return nil, err
	}
	if logs.ToJournald(c.Stdout) {
		return plan, nil
	}
	_, err = io.WriteString(c.Stdout, plan.Replies)
	return plan, err
}

// initCommand returns the command that creates the missing configuration file.
func initCommand(name instance.Name, file string) string {
	command := "pen --init"
	if name != "" {
		command += " --instance " + string(name)
	}
	if file != name.File(instance.ConfigDir) {
		command += " -F " + file
	}
	return command
}

// firstFile returns the statements of the file and logs its warnings. As in the original, a missing
// file is no error: `write` can create it.
func (d *daemon) firstFile(file startFile) ([]config.Statement, error) {
	if file.Missing {
		d.log.Warn("no configuration file", "err", file.err)
		return nil, nil
	}
	for _, e := range append(slices.Clone(d.file.line.Warnings), file.Warnings...) {
		d.log.Warn("accepted for compatibility, but probably a mistake: " + config.SecretsOf(nil).HideError(e))
	}
	for _, f := range d.file.line.Conflicts(file.Statements) {
		d.log.Warn(f.String())
	}
	return file.Statements, file.err
}
