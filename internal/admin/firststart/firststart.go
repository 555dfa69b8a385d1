// Package firststart implements `pen --init`: it writes the first configuration file and the
// cluster key, from the command line and from interactive answers. Both files are written
// completely or not at all, and existing files are never changed.
package firststart

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"pen/internal/config"
	"pen/internal/host/instance"
	"pen/internal/node/preflight"
)

const (
	keyName  = config.DefaultClusterKey
	siteName = instance.SiteFile
)

// Config is what Run needs.
type Config struct {
	Args  []string  // of the command line
	In    io.Reader // the user's input; nil: not interactive
	Out   io.Writer
	Check func(context.Context, *config.CommandLine) config.Report

	networks  []network // set by tests; nil: this machine's networks
	configDir string    // set by tests; empty: instance.ConfigDir

	checkNotRouter func(netip.Addr) error // set by tests; nil: preflight.CheckNotRouter
}

// ErrMissing is wrapped by Run when a required setting is missing and can not be prompted for.
var ErrMissing = errors.New("on the command line that is, for example, pen --init --peers 10.0.0.11,10.0.0.12,10.0.0.13 --vip 10.0.0.10/24 80 10.0.1.1 10.0.1.2")

var (
	errNothing     = errors.New("nothing was written")
	errInterrupted = errors.New("ended by a signal: nothing was written")
)

// Run writes the files and tells what to type next. It ends with ctx.
func Run(ctx context.Context, cfg Config) error {
	line, err := config.ParseArgs(cfg.Args)
	if err != nil {
		return err
	}
	if len(line.Warnings) > 0 { // a start would tolerate them, but --check treats them as errors
		return line.Warnings
	}
	name := line.Local.Instance
	file, err := filepath.Abs(cmp.Or(line.Local.File, name.File(instance.ConfigDir)))
	if err != nil {
		return err
	}
	if _, err := os.Lstat(file); err == nil {
		return fmt.Errorf("%s already exists and was not changed: check it with pen --check -F %[1]s, "+
			"or set up a second pen with --instance NAME, or with -F in another directory", file)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if settings(line).StoredConfig {
		if err := checkSiteIsFree(file); err != nil {
			return err
		}
	}
	d := &dialog{
		file:     file,
		args:     cfg.Args,
		typed:    line,
		out:      cfg.Out,
		networks: cfg.networks,
		given:    map[string]string{},

		checkNotRouter: cfg.checkNotRouter,
	}
	if d.checkNotRouter == nil {
		d.checkNotRouter = preflight.CheckNotRouter
	}
	if d.networks == nil {
		d.networks = networks()
	}
	if cfg.In != nil {
		if err := checkWritable(file, name); err != nil { // before the user answers in vain
			return adviseOnPermission(err)
		}
		d.lines = readLines(cfg.In)
	}
	for {
		line, err := d.complete(ctx)
		if err != nil {
			return err
		}
		chosen, err := d.offerStoredConfig(ctx)
		if err != nil {
			return err
		}
		if name != "" || line.Local.File == "" { // another file may be meant for another machine
			if err := fitBeside(line, neighbours(cmp.Or(cfg.configDir, instance.ConfigDir))); err != nil {
				return err
			}
		}
		text, err := render(ctx, line, file)
		if err != nil {
			return err
		}
		f := &files{path: file, text: text, instance: name, key: settings(line).ClusterKey, check: cfg.Check}
		switch {
		case chosen:
			f.unsplit = text
			f.text, f.site = config.SplitShared(text + "stored_config\n")
		case settings(line).StoredConfig:
			f.text, f.site = config.SplitShared(text)
		}
		f.start = planStart(name, file, f.site != "", settings(line))
		report, err := f.write(ctx)
		if err != nil {
			return adviseOnPermission(err)
		}
		if err := report.WriteText(cfg.Out); err != nil {
			return err
		}
		if report.OK() {
			d.printNextSteps(f, settings(line).Peers)
			return nil
		}
		if !d.canRetry() {
			return errNothing
		}
		fmt.Fprint(cfg.Out, "\nNothing was written. Try again; Enter keeps an answer.\n\n")
	}
}

// checkSiteIsFree returns an error if the file of the services cannot be created beside file.
func checkSiteIsFree(file string) error {
	if filepath.Base(file) == siteName {
		return fmt.Errorf("stored_config needs the name %s for the services: name another file with -F", siteName)
	}
	site := filepath.Join(filepath.Dir(file), siteName)
	if _, err := os.Lstat(site); err == nil {
		return fmt.Errorf("stored_config needs %s, which already exists: name another directory with -F, "+
			"or remove that file if no pen uses it", site)
	}
	return nil
}

// render is the text of the file.
func render(ctx context.Context, line *config.CommandLine, file string) (string, error) {
	draft, err := line.Draft()
	if err != nil {
		return "", err
	}
	if settings(line).ReliesOnOneGateway() {
		config.SuggestGateways(draft.Comment)
	}
	if err := addRecommended(ctx, draft, line); err != nil {
		return "", err
	}
	var text bytes.Buffer
	fmt.Fprintf(&text, "# The keywords are described in pen.conf(5). Check changes with\n# pen --check -F %s\n", file)
	if line.Sets("cluster") {
		fmt.Fprintln(&text, "# All nodes have the same file.")
	}
	_, err = draft.WriteTo(&text)
	return strings.Replace(text.String(), "\n\n", "\n", 1), err
}
