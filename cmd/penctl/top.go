package main

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"

	"pen/internal/admin/control"
	"pen/internal/admin/facts"
	"pen/internal/base/wait"
)

// topEvery is the refresh interval of top.
const topEvery = 2 * time.Second

// How many events top and status show at most.
const topEvents, statusEvents = 20, 5

// ANSI escape sequences: cursor home, erase to end of line, erase to end of screen.
const (
	cursorHome = "\x1b[H"
	clearLine  = "\x1b[K"
	clearRest  = "\x1b[J"
)

// top shows the holder, services, servers and the last events, and refreshes until q is
// pressed or it is interrupted. If the output is not a terminal, it prints them once.
func (r *request) top(ctx context.Context, stdout, stderr io.Writer) int {
	terminal := isTerminal(stdout)
	hint := "Ctrl-C quits"
	if terminal {
		var quit context.CancelFunc
		ctx, quit = signal.NotifyContext(ctx, syscall.SIGTERM) // the terminal must be restored
		defer quit()
		defer fmt.Fprint(stdout, clearLine) // the hint
		if restore, ok := unbufferKeys(os.Stdin); ok {
			defer restore()
			hint = "q quits"
			go quitOnKey(os.Stdin, quit) // ends with the process: a read of the terminal cannot be interrupted
		}
	}
	var before *facts.Node
	for first := true; ; first = false {
		page, seen, err := r.page(ctx, before, time.Now(), terminalSize(stdout), topEvents)
		before = seen
		switch {
		case ctx.Err() != nil:
			return done
		case err != nil && (first || !terminal):
			return r.fail(stderr, err)
		case err != nil: // the node may be back in a moment
			page = []byte(time.Now().Format(time.TimeOnly) + "  " + err.Error() + "\n")
		}
		if !terminal {
			_, _ = stdout.Write(page)
			return done
		}
		page = bytes.ReplaceAll(page, []byte("\n"), []byte(clearLine+"\n"))
		_, _ = stdout.Write(append(append([]byte(cursorHome), page...), clearRest+hint+"\r"...))
		if !wait.Sleep(ctx, topEvery) {
			return done
		}
	}
}

// quitOnKey calls quit when q is read.
func quitOnKey(keys io.Reader, quit func()) {
	for in := bufio.NewReader(keys); ; {
		key, err := in.ReadByte()
		if err != nil {
			return
		}
		if key == 'q' || key == 'Q' {
			quit()
			return
		}
	}
}

// screen is how much fits on a terminal; 0: anything.
type screen struct{ columns, rows int }

// page is what top shows. What does not fit on the screen is left out, the oldest events first.
func (r *request) page(
	ctx context.Context,
	before *facts.Node,
	now time.Time,
	fits screen,
	maxEvents int,
) (page []byte, n *facts.Node, err error) {
	var b bytes.Buffer
	if n, err = r.askFacts(ctx); err != nil {
		return nil, nil, err
	}
	writeTop(&b, n, before, now, fits.columns)
	events, err := r.Ask(ctx, "events", strconv.Itoa(maxEvents))
	if err != nil {
		return nil, nil, err
	}
	fmt.Fprintln(&b)
	var table bytes.Buffer
	if o, ok := toJSON([]string{"events"}, string(events)).(object); !ok || !eventTable(&table, o, now) {
		table.Reset()
		table.Write(events)
	}
	head := announceCut(wrap(b.String(), fits.columns), fits.rows)
	last := ""
	for _, event := range slices.Backward(slices.Collect(strings.Lines(table.String()))) {
		more := wrap(event, fits.columns) + last
		if fits.rows > 0 && strings.Count(head+more, "\n") >= fits.rows {
			break
		}
		last = more
	}
	return fit(head+last, fits), n, nil
}

// announceCut shortens a text that has too many lines for a screen, and says so in the last line.
func announceCut(text string, rows int) string {
	lines := strings.SplitAfter(strings.TrimRight(text, "\n"), "\n")
	room := rows - 1 // the last row is for the hint
	if room < 1 || len(lines) <= room {
		return text
	}
	shown := lines[:room-1]
	return strings.Join(shown, "") + fmt.Sprintf("(%d more lines; penctl status shows all)\n", len(lines)-len(shown))
}

func (r *request) askFacts(ctx context.Context) (*facts.Node, error) {
	var n facts.Node
	switch reply, err := r.Ask(ctx, "facts"); {
	case err != nil:
		return nil, err
	case bytes.HasPrefix(reply, []byte(control.Refusal)):
		return nil, fmt.Errorf("%s", bytes.TrimSpace(reply))
	case control.Refused(reply) || json.Unmarshal(reply, &n) != nil:
		return nil, fmt.Errorf("%s runs a version of pen that does not support top: %.80q", r.Addr, reply)
	}
	return &n, nil
}

// fit crops a page to the screen. It replaces unprintable characters, since names and reasons are
// untrusted and must not move the cursor.
func fit(page string, to screen) []byte {
	var b bytes.Buffer
	rows := 0
	for line := range strings.Lines(page) {
		rows++
		if to.rows > 0 && rows >= to.rows {
			break // the last row is for the hint
		}
		columns := 0
		for _, c := range strings.TrimSuffix(line, "\n") {
			columns++
			if to.columns > 0 && columns > to.columns {
				break
			}
			if !unicode.IsPrint(c) {
				c = '?'
			}
			b.WriteRune(c)
		}
		b.WriteByte('\n')
	}
	return b.Bytes()
}

// writeTop writes the screen of `top`, except for the events. before is the previous snapshot, for
// rates; it may be nil. width is the screen's width, or 0.
func writeTop(w io.Writer, n, before *facts.Node, now time.Time, width int) {
	fmt.Fprintf(w, "%s  %s  pen %s, up for %s\n",
		now.Format(time.TimeOnly), n.Name, n.Version, facts.Span(int64(n.Time.Sub(n.Started)/time.Second)))
	if c := n.Cluster; c != nil {
		fmt.Fprintf(w, "cluster %s: %s; %s\n", c.Name, c.Text, holderText(c, n.Time))
		for _, m := range c.Members {
			if m.Draining {
				fmt.Fprintf(w, "%s is %s\n", m.Name, m.State)
			}
		}
	}
	for _, p := range n.Problems {
		fmt.Fprintf(w, "! %s\n", p)
	}
	if n.FiguresOf != "" && n.FiguresOf != n.Name {
		fmt.Fprintf(w, "statistics are from %s, which holds the address\n", n.FiguresOf)
	}
	for i := range n.Services {
		s := &n.Services[i]
		summary := serviceSummary(s, newClients(n, before, s), width > 0)
		fmt.Fprintf(w, "\n%s  %s  %s\n", s.Name, cmp.Or(s.Listen, "-"), summary)
		if s.Survival != nil {
			fmt.Fprintf(w, "  %v\n", s.Survival)
		}
		if s.Requests != nil {
			rate, errors, took := requestFigures(s.Requests)
			fmt.Fprintf(w, "  %s requests per second", rate)
			if s.Requests.Recent > 0 {
				fmt.Fprintf(w, "; in the last minute %s errors, response time %s", errors, took)
			}
			if share := s.Requests.ClientErrorShare; share > 0 {
				fmt.Fprintf(w, "\n  %s %% of the responses were 4xx", fewDigits(100*share))
			}
			fmt.Fprintln(w)
		}
		if len(s.Servers) > 0 {
			io.WriteString(w, topServers(s, width))
		}
	}
}

// serviceSummary returns a service's state and load. Scripts read the form that is not for a screen.
func serviceSummary(s *facts.Service, rate string, onScreen bool) string {
	if !onScreen {
		return fmt.Sprintf("%s: %d of %d connections%s, %d known clients", s.Text, s.Connections, s.Limit, rate, s.Clients)
	}
	return fmt.Sprintf("%s; %s (limit %d)%s, %s",
		s.Text, counted(s.Connections, "open connection"), s.Limit, rate, counted(s.Clients, "known client"))
}

func counted(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// requestFigures formats the rate, the share of errors and the response time. r may be nil.
func requestFigures(r *facts.Requests) (rate, errors, took string) {
	rate, errors, took = "-", "-", "-"
	if r == nil {
		return rate, errors, took
	}
	if rate = fewDigits(r.PerSecond); r.Recent > 0 {
		errors = fewDigits(100*r.ErrorShare) + " %"
	}
	if r.TimeUS > 0 {
		took = milliseconds(r.TimeUS / 1000)
	}
	return rate, errors, took
}

// fewDigits formats a number without hiding that it is above zero.
func fewDigits(n float64) string {
	switch {
	case n == 0 || n >= 10:
		return fmt.Sprintf("%.0f", n)
	case n < 0.1:
		return "<0.1"
	}
	return fmt.Sprintf("%.1f", n)
}

func firstByte(v *facts.Server) string {
	if v.FirstByteTime() == 0 {
		return "-"
	}
	return milliseconds(v.FirstByte)
}

// newClients formats the rate of accepted connections.
func newClients(n, before *facts.Node, s *facts.Service) string {
	if before == nil || n.FiguresOf != before.FiguresOf || !n.Time.After(before.Time) {
		return ""
	}
	for i := range before.Services {
		if b := &before.Services[i]; b.Name == s.Name && s.Accepted >= b.Accepted {
			return fmt.Sprintf(", %.0f new per second", float64(s.Accepted-b.Accepted)/n.Time.Sub(before.Time).Seconds())
		}
	}
	return ""
}

// holderText says who has the addresses, and why they moved last.
func holderText(c *facts.Cluster, now time.Time) string {
	if c.Holder == "" {
		return "no node is known to hold the address"
	}
	text := c.Holder + " holds " + cmp.Or(strings.Join(c.Addresses, ", "), "the address")
	if c.Since != nil {
		text += " for " + facts.Span(int64(now.Sub(*c.Since)/time.Second))
	}
	if m := c.Move; m != nil {
		text += fmt.Sprintf(", moved from %s: %s", m.From, m.Explanation())
	}
	return text
}
