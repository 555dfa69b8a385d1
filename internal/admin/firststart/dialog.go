package firststart

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"runtime"
	"slices"
	"strings"

	"pen/internal/config"
)

// dialog supplies the settings that the command line lacks, by inspecting this machine or by
// prompting. An answer is parsed as the equivalent option, so both accept the same input.
type dialog struct {
	typed    *config.CommandLine
	args     []string // that were typed
	out      io.Writer
	lines    <-chan string // the user's input; nil: not interactive
	file     string
	networks []network

	checkNotRouter func(netip.Addr) error

	introduced bool

	given map[string]string // earlier answers, offered as defaults on a retry
}

// introduce prints what is known already, before the first question.
func (d *dialog) introduce() {
	if d.introduced {
		return
	}
	d.introduced = true
	fmt.Fprintf(d.out, "This makes %s.\n", d.file)
	if d.typed.Local.File == "" {
		fmt.Fprintln(d.out, "For another place, press Ctrl-C and add -F FILE.")
	}
	for _, n := range d.networks {
		fmt.Fprintf(d.out, "This machine has %s on %s.\n", n.prefix, n.link)
	}
	fmt.Fprintln(d.out)
}

// canRetry reports whether other answers could help.
func (d *dialog) canRetry() bool { return len(d.given) > 0 }

// complete returns the command line with the missing settings added.
func (d *dialog) complete(ctx context.Context) (*config.CommandLine, error) {
	var options []string
	say := func(word, value string) { options = append(options, "--"+word+"="+value) }

	known := settings(d.typed)
	if d.lines != nil && !d.typed.Sets("peers") {
		text, err := d.askPeers(ctx)
		if err != nil {
			return nil, err
		}
		if text != "" {
			say("peers", text)
			known = settings(parsed("--peers=" + text))
		}
	}
	clustered := len(known.Peers) > 0 || d.typed.Sets("cluster") || d.typed.Sets("vip")
	hasAddress := d.typed.Sets("vip")
	if clustered && d.lines != nil && !hasAddress {
		text, err := d.askAddress(ctx, known.Peers)
		if err != nil {
			return nil, err
		}
		if text != "" {
			say("vip", text)
			hasAddress = true
		}
	}
	if clustered && !d.typed.Sets("cluster") {
		say("cluster", cmp.Or(string(d.typed.Local.Instance), "pen"))
	}
	if clustered && !d.typed.Sets("cluster_key") {
		say("cluster-key", keyName)
	}
	words, err := d.askService(ctx, hasAddress)
	if err != nil {
		return nil, err
	}
	return config.ParseArgs(slices.Concat(options, d.args, words))
}

// askService returns the port and the servers that the command line lacks. A cluster with a virtual
// address needs neither, since another program on its nodes may serve the clients.
func (d *dialog) askService(ctx context.Context, hasAddress bool) (words []string, err error) {
	hasServers := len(d.typed.Servers) > 0 || d.typed.Sets("server")
	if d.typed.Listen == "" && !d.typed.Sets("listen") {
		question := "Port that clients connect to"
		optional := hasAddress && !hasServers
		if optional {
			question += ", or none to only hold the address"
		}
		port, err := d.ask(ctx, question, "80", func(text string) (string, error) {
			if optional && text == "none" {
				return "", nil
			}
			return text, check("--listen=" + text)
		})
		if err != nil || port == "" {
			return nil, err
		}
		words = append(words, port)
	}
	if hasServers {
		return words, nil
	}
	servers, err := d.ask(ctx, "Servers, HOST or HOST:PORT each", "", func(text string) (string, error) {
		if text == "" {
			return "", errors.New("pen forwards clients to them: enter at least one")
		}
		return text, checkServers(fields(text))
	})
	return append(words, fields(servers)...), err
}

// askPeers returns the addresses of all nodes, or "" for a standalone node.
func (d *dialog) askPeers(ctx context.Context) (string, error) {
	own := ""
	return d.ask(ctx, "Addresses of the other nodes, nothing for a machine alone", "", func(text string) (string, error) {
		if text == "" {
			return "", nil
		}
		if err := check("--peers=" + text); err != nil {
			return "", err
		}
		peers := settings(parsed("--peers=" + text)).Peers
		if slices.ContainsFunc(peers, func(p config.Peer) bool { return d.isOwn(p.Addr.Addr()) }) {
			return text, nil
		}
		if n := d.networkOf(peers...); n != nil {
			own = n.prefix.Addr().String()
		} else {
			return "", fmt.Errorf("no address of this machine is in a network with %s: give the addresses of all nodes, and this one's first", peers[0].Addr.Addr())
		}
		return own + " " + text, check("--peers=" + own + " " + text)
	})
}

// askAddress returns the virtual address.
func (d *dialog) askAddress(ctx context.Context, peers []config.Peer) (string, error) {
	where := ""
	if n := d.networkOf(peers...); n != nil {
		where = fmt.Sprintf(" in %s on %s", n.prefix.Masked(), n.link)
	}
	return d.ask(ctx, "Address that clients connect to, one that is free"+where, "", func(text string) (string, error) {
		if text == "none" {
			return "", nil
		}
		if a, err := netip.ParseAddr(text); err == nil {
			i := slices.IndexFunc(d.networks, func(n network) bool { return n.prefix.Contains(a) })
			if i < 0 {
				return "", fmt.Errorf("no interface has a subnet with %s: write it as %[1]s/LENGTH dev INTERFACE", a)
			}
			if d.isOwn(a) || slices.ContainsFunc(peers, func(p config.Peer) bool { return p.Addr.Addr() == a }) {
				return "", fmt.Errorf("%s is the address of a node, which does not move", a)
			}
			text = netip.PrefixFrom(a, d.networks[i].prefix.Bits()).String()
		}
		if text == "" {
			return "", errors.New("the active node holds this address; enter none for no virtual address")
		}
		if err := check("--vip=" + text); err != nil {
			return "", err
		}
		return text, d.refuseRouter(settings(parsed("--vip=" + text)))
	})
}

// refuseRouter returns an error if a virtual address is the default router's.
func (d *dialog) refuseRouter(l config.Local) error {
	for _, a := range l.Virtual() {
		if err := d.checkNotRouter(a); err != nil {
			return err
		}
	}
	return nil
}

// offerStoredConfig asks whether to use stored_config. It reports false without asking if nothing
// else was asked, if the command line has decided, or if `penctl apply` could not work.
func (d *dialog) offerStoredConfig(ctx context.Context) (bool, error) {
	decided := slices.ContainsFunc(d.typed.Statements, func(s config.Statement) bool { return s.Keyword.Name == "stored_config" })
	control := settings(d.typed).Control
	controlIsTCP := control != "" && !strings.Contains(control, "/")
	if runtime.GOOS != "linux" || len(d.given) == 0 || decided || controlIsTCP {
		return false, nil
	}
	const question = "Use stored_config, so that penctl apply changes the services"
	answer, err := d.ask(ctx, question, "yes", func(text string) (string, error) {
		switch strings.ToLower(text) {
		case "y", "yes":
			if err := checkSiteIsFree(d.file); err != nil {
				return "", fmt.Errorf("%w; to go on without it, enter no", err)
			}
			return "yes", nil
		case "n", "no":
			return "no", nil
		}
		return "", errors.New("enter yes, or no to keep the services in each node's own file")
	})
	if errors.Is(err, ErrMissing) {
		return false, missing("--stored-config or --no-stored-config")
	}
	return answer == "yes", err
}

// ask puts a question until the answer is accepted, and returns what accept makes of it.
func (d *dialog) ask(ctx context.Context, question, proposal string, accept func(string) (string, error)) (string, error) {
	if d.lines == nil {
		return "", missing(question)
	}
	d.introduce()
	if before, asked := d.given[question]; asked {
		proposal = before
	}
	for {
		fmt.Fprint(d.out, question)
		if proposal != "" {
			fmt.Fprintf(d.out, " [%s]", proposal)
		}
		fmt.Fprint(d.out, ": ")
		select {
		case <-ctx.Done():
			fmt.Fprintln(d.out)
			return "", errInterrupted
		case text, ok := <-d.lines:
			if !ok {
				fmt.Fprintln(d.out)
				return "", missing(question)
			}
			if text = strings.TrimSpace(text); text == "" {
				text = proposal
			}
			value, err := accept(text)
			if err == nil {
				d.given[question] = text
				return value, nil
			}
			fmt.Fprintf(d.out, "  %v\n", err)
		}
	}
}

func missing(question string) error {
	what, _, _ := strings.Cut(strings.ToLower(question), ",")
	return fmt.Errorf("missing: %s; %w", what, ErrMissing)
}

// readLines sends the lines of in to a channel. A read from a terminal can not be cancelled, so the
// goroutine may live as long as the process.
func readLines(in io.Reader) <-chan string {
	lines := make(chan string)
	go func() {
		defer close(lines)
		for s := bufio.NewScanner(in); s.Scan(); {
			lines <- s.Text()
		}
	}()
	return lines
}

// check returns the errors and warnings for a part of a command line as one error.
func check(args ...string) error {
	line, err := config.ParseArgs(args)
	mistakes, ok := errors.AsType[config.Errors](err)
	switch {
	case ok:
	case err != nil:
		return err
	case len(line.Warnings) > 0:
		mistakes = line.Warnings
	default:
		return nil
	}
	var all []string
	for _, e := range mistakes {
		shown := *e
		shown.Pos = config.Pos{}
		all = append(all, shown.Error())
	}
	return errors.New(strings.Join(all, "; "))
}

// checkServers validates server arguments, including their hosts, which ParseArgs leaves for later.
func checkServers(words []string) error {
	for _, w := range words {
		if _, err := config.ParseServer(w); err != nil {
			return err
		}
	}
	return check(append([]string{"--", "80"}, words...)...)
}

// parsed is a command line that has been checked.
func parsed(args ...string) *config.CommandLine {
	line, _ := config.ParseArgs(args)
	return line
}

// settings returns the process settings that a command line gives.
func settings(line *config.CommandLine) (l config.Local) {
	for i := range line.Statements {
		line.Statements[i].Set(&l)
	}
	return l
}

func fields(text string) []string {
	return strings.FieldsFunc(text, func(c rune) bool { return c == ' ' || c == ',' || c == '\t' })
}
