// Package commands is what the control words do: their table, and how each is carried out and answered.
// Who speaks is package control's business, and what a word may look like package config's.
package commands

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/internal/config"
	"pen/internal/control"
	"pen/internal/direct"
	"pen/internal/doctor"
	"pen/internal/facts"
	"pen/internal/metrics"
	"pen/proxy"
	"pen/state"
)

// Daemon is what the words need of the running pen, beside its parts.
type Daemon interface {
	// Local are the settings of this process.
	Local() *config.Local
	// Author names who asks for a change, with this node where there are several.
	Author(by string) string
	// Ready tells why the settings are not known here yet.
	Ready() error
	// Changeable tells why they can not be changed now; forced: without a quorum.
	Changeable(forced bool) error
	// Change makes a change of the state and of this process, whole or not at all.
	Change(ctx context.Context, by string, ops []state.Op, local func(*config.Local), forced bool) error
	// Reload and Include read a file. What is told is for who asked.
	Reload(ctx context.Context, by string) (told []string, err error)
	Include(ctx context.Context, by, file string) error
	// Revert makes the settings what a file asks for, and returns what that changes. With check it only
	// tells.
	Revert(ctx context.Context, by string, file *state.View, check bool) ([]config.Difference, error)
	// FileSettings are what a start with this node's file would ask for, as a command that makes it.
	FileSettings(ctx context.Context, r config.Resolver) ([]byte, error)
	// ReopenLogs is for who rotates them.
	ReopenLogs(ctx context.Context) error
	// Counters tells what the process and its parts have counted.
	Counters(metrics.Sink)
	// Holding is this node's part in holding the addresses, as it knows itself.
	Holding() Holding
	// End stops the process in good order.
	End()
	// Upgrade has the program that is on the disk now take the place of this process, or tells why it
	// can not. What is told is for who asked.
	Upgrade(ctx context.Context, by string) (told string, err error)
	// UpgradeWaits tells what an upgrade waits for; empty: there is none.
	UpgradeWaits() string
}

// Store is the state, alone or with others.
type Store interface {
	View() *state.View
	Snapshot() *state.Snapshot
	Propose(context.Context, state.Command) (state.Result, error)
}

// Config is what a Handler needs.
type Config struct {
	Daemon
	Log     *slog.Logger
	Version string
	Started time.Time
	State   Store
	Clock   *state.Clock
	Proxy   *proxy.Proxy
	Direct  *direct.Forwarder
	Node    *cluster.Node // nil: this node stands alone
}

// Handler carries out what the control port is told.
type Handler struct {
	Config
	restorer        *restorer
	rehearsalClient *rehearsalClient
	fileDiff        fileDiffCache
	transitions     serverEvents
	changeCursor    changeLogCursor
	forbidden       atomic.Uint64
	refusalLog      control.LogLimiter
	doctor          *doctor.Doctor
	carried         atomic.Pointer[Carried] // what another process has counted; nil: nothing
}

// New returns a handler that answers at once; what goes on after an answer waits for Run.
func New(c Config) *Handler {
	h := &Handler{Config: c}
	h.restorer = newRestorer(h.recordClients, c.Log)
	h.rehearsalClient = newRehearsalClient(h.isVirtual)
	h.doctor = h.newDoctor()
	return h
}

// Run goes on with what takes longer than an answer, until ctx ends.
func (h *Handler) Run(ctx context.Context) {
	var all sync.WaitGroup
	all.Go(func() { h.restorer.run(ctx) })
	all.Go(func() { h.rehearsalClient.run(ctx) })
	all.Go(func() { logRefusals(ctx, h.Log, func() []facts.Event { return h.refusalEvents("") }) })
	all.Wait()
}

// request is one statement with everything that answering it needs.
type request struct {
	*config.Statement
	by        string
	w         *bufio.Writer
	force     bool // `cluster force` stood before it
	forwarded bool // another node was asked, see forwardToHolder

	// service is the service of a request that is about one. By now it may be gone.
	service *state.Service
}

// A word is a command that is no setting, or one that is not answered from the settings alone.
type word struct {
	// do carries it out. The reply is the original's, to the byte. An error is for the log; the
	// peer gets what was written.
	do        func(*Handler, context.Context, request) error
	settings  bool // it is about the replicated settings, and of no use before they are known
	clustered bool // a node that stands alone has no answer
}

// words are all of them, with those after `cluster`.
var words = map[string]word{
	"acl":         {do: (*Handler).accessList},
	"client":      {do: (*Handler).client, settings: true},
	"close":       {do: (*Handler).closeConnection},
	"conn_max":    {do: (*Handler).connMax},
	"config":      {do: (*Handler).config, settings: true},
	"connection":  {do: (*Handler).connection},
	"connections": {do: (*Handler).connections, settings: true},
	"counters":    {do: (*Handler).counters},
	"diff":        {do: (*Handler).diff, settings: true},
	"doctor":      {do: (*Handler).examine},
	"events":      {do: (*Handler).events, settings: true},
	"exit":        {do: (*Handler).exit},
	"facts":       {do: (*Handler).allFacts, settings: true},
	"idlers":      {do: (*Handler).idlers},
	"include":     {do: (*Handler).include},
	"recent":      {do: (*Handler).recent, settings: true},
	"reload":      {do: (*Handler).reload},
	"reopen":      {do: (*Handler).reopen},
	"revert":      {do: (*Handler).revert, settings: true},
	"server":      {do: (*Handler).server},
	"servers":     {do: (*Handler).servers, settings: true},
	"services":    {do: (*Handler).services, settings: true},
	"socket":      {do: (*Handler).socket},
	"status":      {do: (*Handler).status},
	"upgrade":     {do: (*Handler).upgrade},
	"write":       {do: (*Handler).write, settings: true},

	"cluster":          {do: (*Handler).clusterTable, clustered: true},
	"cluster backup":   {do: (*Handler).backup, settings: true},
	"cluster diff":     {do: (*Handler).diff, settings: true},
	"cluster digest":   {do: (*Handler).digest, settings: true, clustered: true},
	"cluster drain":    {do: (*Handler).drain, clustered: true},
	"cluster json":     {do: (*Handler).clusterJSON, clustered: true},
	"cluster level":    {do: (*Handler).raiseLevel, settings: true, clustered: true},
	"cluster log":      {do: (*Handler).changes, settings: true, clustered: true},
	"cluster recover":  {do: (*Handler).recover, clustered: true},
	"cluster rehearse": {do: (*Handler).rehearse, clustered: true},
	"cluster remove":   {do: (*Handler).remove, clustered: true},
	"cluster restore":  {do: (*Handler).restore},
	"cluster revert":   {do: (*Handler).revert, settings: true},
	"cluster transfer": {do: (*Handler).transfer, clustered: true},
	"cluster undrain":  {do: (*Handler).undrain, clustered: true},
}

// word finds the command of a request.
func (r request) word() word { return words[r.name()] }

// name is the word of a request, with the one after `cluster`.
func (r request) name() string {
	name := r.Keyword.Name
	if name == "cluster" && len(r.Args) > 0 {
		name += " " + r.Args[0].Text
	}
	return name
}

// arg returns an argument of the command, or nothing. That after `cluster` belongs to its name.
func (r request) arg(i int) string {
	if r.Keyword.Name == "cluster" {
		i++
	}
	if i >= len(r.Args) {
		return ""
	}
	return r.Args[i].Text
}

// Handle answers a line from the control port.
func (h *Handler) Handle(ctx context.Context, from control.Peer, line string, w io.Writer) {
	h.Log.Debug("control", "peer", from, "line", line)
	command, force := forcedCommand(line)
	s, reply := config.ParseControl(command)
	if reply != nil {
		if reply.Log != "" && h.refusalLog.Allow() {
			h.Log.Info(reply.Log, "peer", from)
		}
		io.WriteString(w, reply.Text)
		return
	}
	b := bufio.NewWriterSize(w, 16<<10)
	defer func() { _ = b.Flush() }() // the peer may have gone
	r := request{Statement: s, by: "control " + cmp.Or(from.Name, from.String()), w: b, force: force}
	err := h.authorize(from, r)
	if err == nil {
		err = h.execute(ctx, r)
	}
	if err == nil && from.Name != "" && h.levelFor(r) > control.Read {
		h.Log.Info("asked for by a token", "name", from.Name, "command", line, "peer", from)
	}
	if err != nil && h.refusalLog.Allow() {
		h.Log.Info("refused", "command", line, "peer", from, "err", err)
	}
}

// execute carries a statement out and writes the reply.
func (h *Handler) execute(ctx context.Context, r request) error {
	word := r.word()
	if err := h.refusal(r, word); err != nil {
		return replyError(r.w, err)
	}
	r.service = h.State.View().Service(r.Service)
	if r.Keyword.PerService && r.Keyword.Kind == config.KindRead && r.service == nil {
		return replyError(r.w, fmt.Errorf("there is no service %s; the word services tells which there are", r.Service))
	}
	if r.Keyword.Kind == config.KindReplicated || r.Keyword.Kind == config.KindLocal {
		note, err := h.change(ctx, r)
		if refused, ok := errors.AsType[*config.Refused](err); ok {
			r.w.WriteString(refused.Reply)
			return refused
		}
		if err != nil {
			return replyError(r.w, err)
		}
		if r.Keyword.Kind == config.KindLocal && !r.AsksValue() { // logChanges sees the replicated ones only
			h.Log.Info("settings changed", "by", shortBy(h.Author(r.by)), "change", r.Text)
		}
		if note != "" {
			fmt.Fprintln(r.w, note)
		}
	}
	if word.do != nil {
		h.Flush(ctx)
		return word.do(h, ctx, r)
	}
	r.w.WriteString(r.Reply(h.State.View(), h.Local()))
	return nil
}

// refusal tells why a command can not be answered here, or not now.
func (h *Handler) refusal(r request, word word) error {
	switch {
	case h.Node == nil && (word.clustered || r.force):
		return errNotClustered
	case r.force && r.Keyword.Kind != config.KindReplicated:
		return errNoForce
	case r.force:
		return h.Changeable(true)
	case word.settings || r.Keyword.Kind == config.KindReplicated:
		return h.Ready()
	}
	return nil
}

// change makes a setting come true. The note is for who asked. The error is a *config.Refused where the
// original has an answer for it.
func (h *Handler) change(ctx context.Context, r request) (note string, err error) {
	view := h.State.View()
	ops, err := config.Planner{View: view, Local: *h.Local(), Now: h.Clock.At(time.Now()).Time()}.Ops(ctx, r.Statement)
	if err != nil {
		return "", err
	}
	more := config.Weights(view, ops)
	return otherWeightsText(more), h.Change(ctx, r.by, append(ops, more...), r.Set, r.force)
}

// flushTimeout is how long a report or a planned change waits for what was
// decided moments ago.
const flushTimeout = 50 * time.Millisecond

// Flush makes reports show what has happened until now, and who takes the
// addresses over know the latest clients. If that takes long, they do without.
func (h *Handler) Flush(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, flushTimeout)
	defer cancel()
	if err := h.Proxy.Flush(ctx); err != nil {
		h.Log.Debug("not waiting for the latest client affinity to be saved", "err", err)
	}
}

// replyError tells the peer why nothing was done, and hands the reason back for the
// log.
func replyError(w *bufio.Writer, err error) error {
	fmt.Fprintf(w, "%s%s\n", control.Refusal, err)
	return err
}

// clientText is a client's address; those on Unix sockets have none.
func clientText(a netip.Addr) string {
	if !a.IsValid() {
		return ""
	}
	return a.String()
}

// intArg returns the first argument, or 0.
func (r request) intArg() int {
	if len(r.Args) == 0 {
		return 0
	}
	return r.Args[0].Int
}
