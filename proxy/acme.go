package proxy

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/acme"
	"pen/proxy/internal/http1"
)

// Anybody can ask for a challenge, and each that is not here costs a question to the other nodes.
const (
	maxChallenges    = 256 // that are looked for at once; an authority asks for all names from several places
	challengeTimeout = 5 * time.Second
	challengeGap     = 10 * time.Millisecond // between two questions to the other nodes
)

var (
	noChallenge    = http1.TextResponse(http.StatusNotFound, "there is no such challenge")
	manyChallenges = http1.TextResponse(http.StatusServiceUnavailable, "too many challenges are asked for")
)

// challenges finds the answers to those of ACME, here or on another node.
type challenges struct {
	askOthers func(ctx context.Context, service, token string) []byte // nil: there are none
	underWay  atomic.Int32
	turn      sync.Mutex // held for challengeGap from when the others are asked
}

// answer returns what a client of f is told. It waits for a disk, and for other nodes.
func (c *challenges) answer(ctx context.Context, f *frontend, client netip.Addr, token string) *http1.Response {
	defer c.underWay.Add(-1)
	if c.underWay.Add(1) > maxChallenges {
		f.reject(ACMECrowded, client)
		return manyChallenges
	}
	text := f.readChallenge(token)
	if len(text) == 0 && c.askOthers != nil && acme.IsToken(token) {
		ctx, cancel := context.WithTimeout(ctx, challengeTimeout)
		defer cancel()
		c.turn.Lock()
		time.AfterFunc(challengeGap, c.turn.Unlock)
		text = c.askOthers(ctx, f.name, token)
	}
	if len(text) == 0 {
		return noChallenge
	}
	return &http1.Response{Status: http.StatusOK, ContentType: "application/octet-stream", Body: string(text)}
}

// Challenge returns the answer to a challenge of ACME that lies in this node's acme_dir of a service, or nothing.
func (p *Proxy) Challenge(service, token string) []byte {
	if f := p.frontend(service); f != nil {
		return f.readChallenge(token)
	}
	return nil
}

func (f *frontend) readChallenge(token string) []byte {
	dir := f.acmeDir.Load()
	if dir == nil {
		return nil
	}
	text, err := acme.Read(*dir, token)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && f.fileLog.allow(time.Now(), shortageLogEvery) {
		f.log.Warn("cannot read a challenge of ACME", "service", f.name, "dir", *dir, "err", err)
	}
	return text
}
