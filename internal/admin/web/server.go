// Package web serves a node's status over HTTP: a page for browsers, the same facts as JSON, and
// health endpoints for load balancers and orchestrators. With a token it also carries out actions.
//
// No peer can block anything, no other web site can read or trigger anything here, and text from
// clients or users is never treated as markup. The caller defines the facts and the actions.
package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/admin/control"
	"pen/internal/admin/facts"
	"pen/internal/admin/history"
)

// The bounds of the server.
const (
	MaxPeers    = 64 // connections at once; a browser has a few
	maxBrowsers = 48 // connections for live pages; the rest of MaxPeers is kept for health checks

	answerTime = 10 * time.Second // for the peer to read a response, or one live update
	idleTime   = 30 * time.Second
	actionTime = 25 * time.Second // the same as for a command on the control port
	bodySize   = 4 << 10
)

// Node is what the page is about.
type Node interface {
	// Facts returns the current status.
	Facts(context.Context) *facts.Node
	// PageFacts is Facts for an open page, with more problems. Calling it may start probes between nodes.
	PageFacts(context.Context) *facts.Node
	// History returns the traffic of the last minutes.
	History(context.Context) history.History
	// Events returns the recent events, the newest last, and the nodes that did not answer.
	Events(context.Context) (all []facts.Event, silent []string)
	// Client answers what is known of a client's address.
	Client(ctx context.Context, address string) (any, error)
	// Preview describes in a sentence what an action will do, or returns why it is impossible.
	Preview(context.Context, facts.Action) (facts.Preview, error)
	// Act carries out an action for the owner of a token.
	Act(ctx context.Context, by string, a facts.Action) (string, error)
	// ReadyText and HolderText answer /readyz and /holder in one line; an error means no, and why.
	ReadyText() (string, error)
	HolderText() (string, error)
}

// Options of a Server.
type Options struct {
	Node    Node
	Metrics http.HandlerFunc // answers Prometheus
	// Tokens returns the tokens in force. If it is nil, nobody may carry out actions.
	Tokens func() control.Tokens
	// Allow is asked about the address of every peer. Nil allows all.
	Allow func(netip.Addr) bool
	// Inherited are sockets that another process has opened.
	Inherited control.Sockets
	Log       *slog.Logger // nil: none
}

// Settings are the operator's settings for the port.
type Settings struct {
	Listen      string   // [HOST:]PORT; empty: no port
	Names       []string // host names accepted beside IP addresses and the certificate's names
	Certificate string   // file with certificate and key; empty: no TLS
	Private     bool     // viewing needs a token too
}

// Counters count the outcomes of connections and requests since the start.
type Counters struct {
	control.HTTPCounters
	Answers uint64 // requests of any kind
	Watched int    // browsers that get live updates
	Crowded uint64 // browsers refused live updates because there were too many
	Actions uint64 // that were carried out
	Foreign uint64 // requests with a foreign host name, or from another site's page
	Tokens  uint64 // requests with a wrong token, or one that may not do it
}

// Server shows a node.
type Server struct {
	*control.HTTPServer
	opts     Options
	live     *live
	settings atomic.Pointer[loadedSettings]
	private  atomic.Bool
	warnings control.LogLimiter // for refused tokens

	answers, actions, foreign, badTokens, crowded atomic.Uint64
}

// loadedSettings are settings with the files read.
type loadedSettings struct {
	listen string
	names  []string
	tls    *tls.Config // nil: plain HTTP
	cert   *tls.Certificate
}

// New makes a server that listens nowhere yet. The caller closes it, or runs it.
func New(o Options) *Server {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Tokens == nil {
		o.Tokens = func() control.Tokens { return nil }
	}
	s := &Server{opts: o}
	s.settings.Store(&loadedSettings{})
	s.live = newLive(
		feed{every: 1, collect: func(ctx context.Context) any { return o.Node.PageFacts(ctx) }},
		feed{every: 5, name: "events", collect: s.events},
		feed{every: 5, name: "history", collect: func(ctx context.Context) any { return o.Node.History(ctx) }},
	)
	s.HTTPServer = control.NewHTTPServer(control.HTTPOptions{
		What:      "web",
		Handler:   s.rejectCrossSite(s.admitViewers(s.routes())),
		MaxConns:  MaxPeers,
		IdleTime:  idleTime,
		Allow:     o.Allow,
		Inherited: o.Inherited,
		Wrap:      s.wrapTLS,
		Log:       o.Log,
	})
	return s
}

// Configure reads the files that the settings name, then opens the port or moves it. An error
// leaves everything as it was, except for Private.
func (s *Server) Configure(ctx context.Context, want Settings) error {
	s.private.Store(want.Private)
	next, err := read(want)
	if err != nil {
		return err
	}
	if next.cert != nil {
		next.tls = &tls.Config{Certificates: []tls.Certificate{*next.cert}, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}
	}
	if before := s.settings.Load(); want.Listen != before.listen {
		if err := s.Listen(ctx, want.Listen); err != nil {
			return err
		}
	}
	s.settings.Store(next)
	return nil
}

// read reads the files that settings name, if they are needed.
func read(want Settings) (f *loadedSettings, err error) {
	f = &loadedSettings{listen: want.Listen, names: want.Names}
	if want.Listen == "" {
		return f, nil
	}
	f.cert, err = readCertificate(want.Certificate)
	return f, err
}

// CheckFiles returns an error if the certificate can not be loaded.
func CheckFiles(want Settings) error {
	_, err := read(want)
	return err
}

// Counters may be called at any time, from any goroutine.
func (s *Server) Counters() Counters {
	return Counters{
		HTTPCounters: s.Connections(), Answers: s.answers.Load(), Watched: s.live.count(), Crowded: s.crowded.Load(),
		Actions: s.actions.Load(), Foreign: s.foreign.Load(), Tokens: s.badTokens.Load(),
	}
}

// Run answers until ctx ends or Close is called. Answers under way may take two
// more seconds.
func (s *Server) Run(ctx context.Context) error {
	looking, end := context.WithCancel(ctx)
	var looks sync.WaitGroup
	looks.Go(func() { s.live.run(looking) })
	err := s.HTTPServer.Run(ctx)
	end()
	looks.Wait()
	return err
}

// wrapTLS makes c a TLS connection if a certificate is configured at that moment.
func (s *Server) wrapTLS(c net.Conn) net.Conn {
	setDeadPeerTimeout(c.(syscall.Conn))
	if config := s.settings.Load().tls; config != nil {
		return tls.Server(c, config)
	}
	return c
}
