package proxy

import (
	"pen/proxy/internal/policy"
	"pen/state"
)

type (
	// Routing tells where settings, which need not be in force, send a request. It opens no socket.
	Routing = policy.Routing
	// A Sample is what a client asks a Routing for.
	Sample = policy.Sample
	// An Outcome is what becomes of a Sample.
	Outcome = policy.Outcome
)

// The fates of an Outcome; package policy describes them.
const (
	SampleUnmatched     = policy.Unmatched
	SampleForwarded     = policy.Forwarded
	SampleAnswered      = policy.Answered
	SampleSentToHTTPS   = policy.SentToHTTPS
	SampleRefused       = policy.Refused
	SampleInMaintenance = policy.InMaintenance
	SampleNeedsTLS      = policy.NeedsTLS
	SampleLacksTLS      = policy.LacksTLS
)

// NewRouting compiles the routes and `divert` lines of view.
func NewRouting(view *state.View) *Routing { return policy.NewRouting(view) }
