// Package web shows a node to people with a browser, and to programs that ask by HTTP: one page, the same facts as
// JSON, and what a load balancer or an orchestrator wants to know. With a token it also acts.
//
// It promises that nobody who looks can hold up anything, that no other web site can read or press anything here,
// and that nothing which clients or users have typed is ever markup. What the facts are, and what an
// action does, is the caller's business.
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

	"pen/internal/control"
	"pen/internal/facts"
)

// The bounds of the server.
const (
	MaxPeers    = 64 // connections at once; a browser has a few
	maxBrowsers = 48 // of them, for pages that are open: programs that ask whether the node is well have the others

	answerTime = 10 * time.Second // for the peer to take an answer, or a piece of the live page
	idleTime   = 30 * time.Second
	actionTime = 25 * time.Second // as long as a command of the control port has
	bodySize   = 4 << 10
)

// Node is what the page is about.
type Node interface {
	// Facts are those of this moment.
	Facts(context.Context) *facts.Node
	// Events are what has happened, the newest last, and the nodes that did not tell theirs.
	Events(context.Context) (all []facts.Event, silent []string)
	// Client answers what is known of a client's address.
	Client(ctx context.Context, address string) (any, error)
	// Preview tells in a sentence what an action will do, or why it can not be done.
	Preview(context.Context, facts.Action) (string, error)
	// Act does it, for somebody who has a token.
	Act(ctx context.Context, by string, a facts.Action) (string, error)
	// ReadyText and HolderText answer in a line; an error says why it is not so.
	ReadyText() (string, error)
	HolderText() (string, error)
}

// Options of a Server.
type Options struct {
	Node    Node
	Metrics http.HandlerFunc // answers Prometheus
	// Tokens returns those in force. Nil: nobody may act.
	Tokens func() control.Tokens
	// Allow is asked about the address of every peer. Nil allows all.
	Allow func(netip.Addr) bool
	// Inherited are sockets that another process has opened.
	Inherited control.Sockets
	Log       *slog.Logger // nil: none
}

// Settings are what the operator says of the port.
type Settings struct {
	Listen      string   // [HOST:]PORT; empty: no port
	Restricted  bool     // the access list has entries; else only loopback addresses are listened on
	Names       []string // by which browsers may call this node, beside its addresses and the names of the certificate
	Certificate string   // file with certificate and key; empty: no TLS
}

// Counters tell what became of connections and requests since the start.
type Counters struct {
	control.HTTPCounters
	Answers uint64 // requests, of whatever
	Watched int    // browsers that are sent what is new
	Crowded uint64 // browsers that are not, because there were too many
	Actions uint64 // that were carried out
	Foreign uint64 // requests by a name that is not this node's, or from another site's page
	Tokens  uint64 // requests with a wrong token, or one that may not do it
}

// Server shows a node.
type Server struct {
	*control.HTTPServer
	opts     Options
	live     *live
	settings atomic.Pointer[loadedSettings]
	warnings control.LogLimiter // that somebody may not act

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
		feed{every: 1, look: func(ctx context.Context) any { return o.Node.Facts(ctx) }},
		feed{every: 5, name: "events", look: s.events},
	)
	s.HTTPServer = control.NewHTTPServer(control.HTTPOptions{
		What: "web", Handler: s.guard(s.pages()), Places: MaxPeers, IdleTime: idleTime, Allow: o.Allow, Inherited: o.Inherited, Wrap: s.wrapTLS, Log: o.Log,
	})
	return s
}

// Configure reads the files that the settings name, then opens the port or moves it. An error leaves everything as
// it was.
func (s *Server) Configure(ctx context.Context, want Settings) error {
	next, err := read(want)
	if err != nil {
		return err
	}
	if next.cert != nil {
		next.tls = &tls.Config{Certificates: []tls.Certificate{*next.cert}, MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}}
	}
	if before := s.settings.Load(); want.Listen != before.listen {
		if err := s.Listen(ctx, want.Listen, want.Restricted); err != nil {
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

// CheckFiles tells what is wrong with the files that settings name.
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

// wrapTLS does so where there is a certificate at that moment.
func (s *Server) wrapTLS(c net.Conn) net.Conn {
	dropVanished(c.(syscall.Conn))
	if config := s.settings.Load().tls; config != nil {
		return tls.Server(c, config)
	}
	return c
}
