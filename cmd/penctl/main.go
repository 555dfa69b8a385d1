// Penctl sends a command to the control port of this pen or of the original pen, and prints the reply.
//
// Exit status: 0 success, 1 pen refused the command, 2 the command was not sent or the reply is
// incomplete, 3 a wait timed out, 4 doctor found a problem.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/internal/admin/control"
	"pen/internal/base/buildinfo"
	"pen/internal/base/notice"
	"pen/internal/base/plaintext"
	"pen/internal/host/instance"
)

// The exit status.
const (
	done        = 0
	refused     = 1
	unreachable = 2
	notYet      = 3
	toMend      = 4
)

const usage = `usage: penctl [-o FORMAT] [-t SECONDS] [-i NAME | ADDRESS] COMMAND...

Sends a command to the control port of pen and prints the reply.

ADDRESS is the value of pen -C: HOST:PORT, [IPV6]:PORT, a bare PORT on this
machine, or the /PATH of a Unix socket. The default is the environment variable
PENCTL, or else /run/pen/ctl. A token is read from PENCTL_TOKEN.

  -i NAME     ask the instance of the unit pen@NAME; also --instance NAME
  -o FORMAT   json, table (the default on a terminal) or text (elsewhere)
  -t SECONDS  give up if pen does not respond for this long (30)
  --version   print the version
  --help      print this text; for the commands: penctl help

With stored_config, apply FILE changes the whole cluster, replace NAME=FILE
renews a certificate, edit opens the stored text, and rollback undoes the last
of these. A change that would stop a working site, or undo a change that your
files have not seen, is refused unless the last word is anyway.

Common queries: events, events -f, client ADDRESS, connections, servers,
services, config, acl N. top shows problems, servers and events, and refreshes.

After a server command, wait SECONDS waits until the server has no connections
left: penctl ADDRESS server 1 state maint wait 600
After state ready or enable, it waits until the server passes a health check.
After cluster drain NODE, it waits until that node can be switched off.

doctor finds problems and shows how to fix them. bugreport [FILE [LOG...]] packs
its output, the settings and the log into a file, without secrets.

Exit status: 0 done, 1 refused by pen, 2 outcome unknown, pen not reached or
wrong usage, 3 the time of a wait is up, 4 doctor has found a problem.
`

// version may be set by the linker.
var version string

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	status := run(ctx, os.Args[1:], os.Getenv("PENCTL"), os.Stdout, os.Stderr)
	stop()
	os.Exit(status)
}

// run is the whole command; it returns the exit status. preset, if not empty, replaces defaultAddress.
func run(ctx context.Context, args []string, preset string, stdout, stderr io.Writer) int {
	if text := localHelp(args, isTerminal(stdout)); text != "" { // it needs no address
		io.WriteString(stdout, text)
		return done
	}
	r, err := parse(args, preset)
	switch {
	case errors.Is(err, flag.ErrHelp):
		io.WriteString(stdout, usage)
		return done
	case err != nil:
		fmt.Fprintf(stderr, "penctl: %v\n%s%s", err, instancesHint(), usage)
		return unreachable
	case r.version:
		fmt.Fprintln(stdout, "penctl", buildinfo.Version(version))
		return done
	}
	defer r.printNotices(stderr)
	if len(r.words) > 2 && r.words[0] == "help" && r.onTerminal(stdout) {
		r.words = r.words[:2] // the entry of a command covers its actions
	}
	switch help := localHelp(r.words, r.onTerminal(stdout)); {
	case help != "" && r.format != "json":
		io.WriteString(stdout, help)
		return done
	case r.words[0] == "help" && len(r.words) == 2 && r.onTerminal(stdout):
		return r.helpOnTerminal(ctx, stdout)
	case r.byDefault && isMissing(r.Addr): // before any file is read or written
		return r.fail(stderr, os.ErrNotExist)
	case slices.Equal(r.words, []string{"help", "all"}):
		r.words = r.words[:1]
	case r.follow:
		return r.followEvents(ctx, stdout, stderr)
	case r.words[0] == "doctor" && len(r.words) == 1:
		return r.doctor(ctx, stdout, stderr)
	case r.uploadVerb() >= 0:
		return r.upload(ctx, stdout, stderr)
	case r.streams("backup"):
		return r.printBackup(ctx, stdout, stderr)
	case r.streams("restore"):
		if err := r.readBackup(); err != nil {
			fmt.Fprintln(stderr, "penctl:", err)
			return unreachable
		}
	case r.words[0] == "bugreport":
		return r.bugReport(ctx, r.words[1:], stdout, stderr)
	case r.words[0] == "top" && len(r.words) > 1:
		fmt.Fprintf(stderr, "penctl: unexpected argument %q for top\n", r.words[1])
		return unreachable
	case r.words[0] == "top" && r.format != "json":
		return r.top(ctx, stdout, stderr)
	case r.words[0] == "top":
		r.words = []string{"facts"}
	}
	return r.send(ctx, stdout, stderr)
}

// send sends the command, prints the reply and waits if asked to. It returns the exit status.
func (r *request) send(ctx context.Context, stdout, stderr io.Writer) int {
	ask := r.printText
	switch {
	case r.format == "json":
		ask = r.printJSON
	case strings.HasPrefix(r.words[0], "revisions") && (r.format == "table" || isTerminal(stdout)):
		ask = r.printEscaped
	case r.onTerminal(stdout):
		ask = r.printForTerminal
	case r.isReviewed():
		ask = r.printWhole
	case r.format == "table":
		ask = r.printTable
	}
	ok, err := ask(ctx, stdout)
	if err == nil {
		r.addHints(ok, stdout)
	}
	r.printNotices(stderr) // before a wait
	switch {
	case err != nil:
		return r.fail(stderr, err)
	case !ok && r.mayBeApplied:
		return unreachable
	case !ok:
		return refused
	case r.wait > 0:
		io.WriteString(stderr, r.waitWarning)
		err = r.await(ctx, stdout)
	}
	switch {
	case errors.Is(err, errTimeUp):
		return notYet
	case err != nil:
		fmt.Fprintln(stderr, err)
		return unreachable
	}
	return done
}

// request is what the command line asks for.
type request struct {
	control.Client
	typed   []string // all of penctl's arguments
	words   []string
	format  string // json, text, table; empty: what suits the output
	version bool

	byDefault bool // nothing names a control port, so Addr is defaultAddress

	mayBeApplied bool // the last reply is an error that leaves the outcome of its change open
	overridable  bool // the last reply is a refusal that `anyway` overrides
	asks         bool // the user is asked what to do about such a refusal

	follow bool          // go on with new events
	wait   time.Duration // until poll says done; 0: not at all
	poll   func(context.Context) (progress, error)

	waitWarning string // printed before the wait
}

func parse(args []string, preset string) (*request, error) {
	r := &request{Notices: new(notice.List), typed: args}
	// The token is not an option, which would show in ps. It is often the contents of a file.
	r.Token = strings.TrimSpace(plaintext.Of([]byte(os.Getenv("PENCTL_TOKEN"))))
	flags := flag.NewFlagSet("penctl", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	flags.Usage = func() {}
	flags.BoolVar(&r.version, "version", false, "")
	flags.Func("o", "", r.setFormat)
	flags.Func("t", "", r.setTimeout)
	var named instance.Name
	setInstance := func(text string) (err error) {
		named, err = instance.Parse(text)
		return err
	}
	flags.Func("i", "", setInstance)
	flags.Func("instance", "", setInstance)
	if err := flags.Parse(args); err != nil || r.version {
		return r, err
	}
	r.words = flags.Args()
	if named != "" {
		if len(r.words) > 0 && isAddress(r.words[0]) {
			return nil, fmt.Errorf("-i %s and %s both say which pen to ask: leave one out", named, r.words[0])
		}
		preset = named.Socket()
	}
	// No command contains a colon or a slash, or is a number.
	if len(r.words) == 0 || !isAddress(r.words[0]) {
		r.byDefault = preset == ""
		r.words = append([]string{cmp.Or(preset, defaultAddress)}, r.words...)
	}
	if len(r.words) < 2 {
		return nil, errors.New("a command is needed")
	}
	r.Addr, r.words = r.words[0], r.words[1:]
	r.cutFollowFlag()
	return r, r.cutWaitArgs()
}

// isAddress reports whether a word names a control port: by a path, a port, or a host and a port.
func isAddress(word string) bool {
	return strings.ContainsAny(word, ":/") || strings.Trim(word, "0123456789") == ""
}

func (r *request) setFormat(value string) error {
	if value != "json" && value != "text" && value != "table" {
		return errors.New("expected json, text or table")
	}
	r.format = value
	return nil
}

func (r *request) setTimeout(value string) error {
	n, err := strconv.ParseUint(value, 10, 31)
	if err != nil || n == 0 {
		return errors.New("expected a number of seconds")
	}
	r.Timeout = time.Duration(n) * time.Second
	return nil
}

// printText copies the reply as it comes.
func (r *request) printText(ctx context.Context, w io.Writer) (ok bool, err error) {
	var v control.RefusalDetector
	err = r.Copy(ctx, io.MultiWriter(w, &v), r.words...)
	r.mayBeApplied = v.MayBeApplied()
	return !v.Refused(), err
}

// printJSON prints the reply as one line of JSON.
func (r *request) printJSON(ctx context.Context, w io.Writer) (ok bool, err error) {
	reply, err := r.Ask(ctx, r.words...)
	if err != nil {
		return false, err
	}
	if control.Refused(reply) {
		text := strings.TrimPrefix(strings.TrimSuffix(string(reply), "\n"), control.Refusal)
		return false, r.writeJSON(w, object{"error": text})
	}
	result, differs := byService(r.words, string(reply))
	if !differs {
		return true, r.writeJSON(w, toJSON(r.words, string(reply)))
	}
	// A script may read the keys of a plain reply, which are about the service default.
	words := append([]string{"service", "default"}, r.words...)
	if reply, err = r.Ask(ctx, words...); err != nil {
		return false, err
	}
	plain, _ := toJSON(words, string(reply)).(object)
	maps.Copy(result, plain)
	return true, r.writeJSON(w, result)
}
