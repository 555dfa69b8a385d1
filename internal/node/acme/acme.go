// Package acme orders and renews certificates (RFC 8555), and turns the replicated records of them
// into what the proxy serves.
//
// One node orders at a time, but nothing that matters lives only in its memory: the order in
// progress, its challenge and the backoff are in the state. So any node answers the CA, and a new
// leader continues where the last one stopped. Each host name has its own certificate, so that a
// name that fails holds up no other.
package acme

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"pen/internal/base/dnssearch"
	"pen/internal/base/wait"
	"pen/internal/node/acme/txtrecord"
	"pen/state"
)

// Config is what a Manager needs.
type Config struct {
	State interface {
		View() *state.View
		Watch() <-chan struct{}
	}
	// Leads reports whether this node is the one that orders.
	Leads func() bool
	// Commit returns when the operation is in this node's view, and in force in its proxy.
	Commit func(context.Context, state.Op) error
	// Stored returns the files of the current revision, or nil.
	Stored func() *state.Files
	// Allowed returns the programs and keys that this node may use, beside the keys of the revision.
	Allowed func() Allowed
	// Secrets encrypt the private keys, see keyring. A standalone node has none.
	Secrets   [][]byte
	UserAgent string
	// Transport carries the requests to the CA; nil: the network.
	Transport http.RoundTripper
	Log       *slog.Logger
}

// Manager keeps the certificates of a state valid. Its methods are safe for concurrent use; Run is
// called once.
type Manager struct {
	Config
	keys     keyring
	finder   finder
	hookTurn wait.Mutex

	nextInquiry sync.Map // when to ask for renewal information: a time.Time by name

	mu         sync.Mutex // guards the rest
	loaded     map[string]loadedCertificate
	challenges map[string]*tls.Certificate // by key authorization
	caFile     string                      // the file from which roots were read
	roots      *x509.CertPool
	keyFiles   map[state.Option]keyFile
	cachedTXT  map[string]time.Time // until when the CA may remember the values of a record
}

// New returns a Manager. It starts nothing.
func New(c Config) *Manager {
	return &Manager{
		Config:    c,
		keys:      newKeyring(c.Secrets),
		hookTurn:  wait.NewMutex(),
		keyFiles:  map[state.Option]keyFile{},
		cachedTXT: map[string]time.Time{},
		finder:    txtrecord.Finder{Resolver: net.DefaultResolver, Dial: dnssearch.Dial},
	}
}

const (
	// checkEvery is how often the leadership and the wall clock are looked at. A timer would miss a
	// step of the clock, and a suspended machine.
	checkEvery = time.Second

	// headStart is how long a job runs alone. So a CA that is well gets one order at a time, and a
	// slow name holds up no other.
	headStart = 2 * time.Second

	// If the state can not be changed, neither can the backoff in it. These bound a local one.
	minCommitPause = time.Second
	maxCommitPause = 5 * time.Minute
)

// Run does the work that is due while this node leads, one job for each name at a time, until ctx
// ends.
func (m *Manager) Run(ctx context.Context) {
	var jobs sync.WaitGroup
	defer jobs.Wait()
	running := map[string]context.Context{} // by turnOf; each ends with its job
	unsaved, pause := make(chan error, 1), minCommitPause
	for ctx.Err() == nil {
		// Before the view is taken, which then has the results of the jobs that have ended.
		maps.DeleteFunc(running, func(_ string, job context.Context) bool { return job.Err() != nil })
		if len(unsaved) > 0 {
			m.Log.Warn("cannot save the state of a certificate", "err", <-unsaved, "retry", pause)
			wait.Sleep(ctx, pause)
			pause = min(2*pause, maxCommitPause)
			continue
		}
		changed := m.State.Watch()
		v := m.State.View()
		name, job := m.nextJob(v, running, time.Now())
		if job == nil {
			idle(ctx, v, changed)
			continue
		}
		ctx, end := context.WithCancel(ctx)
		running[turnOf(v, name)] = ctx
		jobs.Go(func() {
			defer end()
			if err := m.whileLeading(ctx, v.Global.ACME, job); err != nil {
				select {
				case unsaved <- err:
				default: // one pause serves all
				}
			}
		})
		wait.Sleep(ctx, headStart)
		if ctx.Err() != nil && len(unsaved) == 0 {
			pause = minCommitPause
		}
	}
}

// idle waits until there may be work. Without ACME only a change of the state can bring some.
func idle(ctx context.Context, v *state.View, changed <-chan struct{}) {
	var tick <-chan time.Time
	if len(v.Certificates()) > 0 || len(v.ACMENames()) > 0 {
		tick = time.After(checkEvery)
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-tick:
	}
}

// whileLeading runs job, and cancels it if this node stops leading or the settings change. That is no
// error.
func (m *Manager) whileLeading(ctx context.Context, settings state.ACME, job func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		_ = wait.Until(ctx, checkEvery, func() bool { return !m.Leads() || m.State.View().Global.ACME != settings }) // either end cancels
		cancel()
	})
	if err := job(ctx); ctx.Err() == nil {
		return err
	}
	return nil
}

// nextJob returns the most urgent work on a record that has no running job, or nil. A job's error is
// about the state; what the CA does wrong goes into the record.
func (m *Manager) nextJob(
	v *state.View,
	running map[string]context.Context,
	now time.Time,
) (name string, job func(context.Context) error) {
	if !m.Leads() {
		m.nextInquiry.Clear()
		return "", nil
	}
	names := v.ACMENames()
	isFree := func(c state.Certificate) bool { return running[turnOf(v, c.Name)] == nil }
	// Names share the turn of a hook, and one for which it hangs would be due again each time.
	isWell := func(c state.Certificate) bool { return isFree(c) && c.Failures == 0 && c.TXT.Failures == 0 }
	for _, mayRun := range []func(state.Certificate) bool{isWell, isFree} {
		if name, job = m.dueJob(v, names, mayRun, now); job != nil {
			return name, job
		}
	}
	for _, name := range names {
		if c := v.Certificate(name); isFree(c) && running[state.ACMEAccount] == nil && m.isInquiryDue(v, c, now) {
			return name, func(ctx context.Context) error { return m.inquire(ctx, v, c) }
		}
	}
	return "", nil
}

// dueJob returns the most urgent job for a certificate record that mayRun accepts, or nil. It leaves
// inquiries for renewal information to nextJob. names are the host names that the settings use.
func (m *Manager) dueJob(
	v *state.View,
	names []string,
	mayRun func(state.Certificate) bool,
	now time.Time,
) (string, func(context.Context) error) {
	for _, c := range v.Certificates() {
		switch {
		case !mayRun(c):
		case isCleanupDue(names, c, now):
			return c.Name, func(ctx context.Context) error { return m.cleanUp(ctx, v.Global.ACME, c) }
		case isObsolete(v, names, c, now):
			m.nextInquiry.Delete(c.Name)
			return c.Name, func(ctx context.Context) error {
				return m.Commit(ctx, state.PutCertificate{Was: c.Version, Name: c.Name})
			}
		case m.keys.isStale(c.Key) || m.keys.isStale(c.OrderKey):
			return c.Name, func(ctx context.Context) error { return m.reseal(ctx, c) }
		}
	}
	if len(names) == 0 || !mayRun(v.Certificate(state.ACMEAccount)) {
		return "", nil
	}
	if !m.keys.canOpen(v.Certificate(state.ACMEAccount).Key) {
		return state.ACMEAccount, func(ctx context.Context) error { return m.createAccountKey(ctx, v) }
	}
	for _, name := range names {
		if c := v.Certificate(name); mayRun(c) && !m.nextAttempt(v, c).After(now) {
			return name, func(ctx context.Context) error { return m.attempt(ctx, v, c) }
		}
	}
	return "", nil
}

// isObsolete reports whether a record can go. The certificate of a name that was removed stays while
// it is valid and there is room, so that undoing the removal needs no order.
func isObsolete(v *state.View, names []string, c state.Certificate, now time.Time) bool {
	if _, used := slices.BinarySearch(names, c.Name); used || c.Name == state.ACMEAccount {
		return false
	}
	return (c.Expires < state.At(now) && c.TXT.Name == "") || len(v.Certificates()) >= state.MaxCertificates
}

// put commits the next version of a record, and updates c to it. If another writer came first
// nothing may have changed; the next job starts from the view again.
func (m *Manager) put(ctx context.Context, c *state.Certificate) error {
	was := c.Version
	c.Version++
	return m.Commit(ctx, state.PutCertificate{Was: was, Certificate: *c})
}

func (m *Manager) reseal(ctx context.Context, c state.Certificate) error {
	c.Key, c.OrderKey = m.keys.reseal(c.Key), m.keys.reseal(c.OrderKey)
	m.Log.Info("encrypting a private key for the present cluster keys", "name", c.Name)
	return m.put(ctx, &c)
}

func (m *Manager) createAccountKey(ctx context.Context, v *state.View) (err error) {
	c := v.Certificate(state.ACMEAccount)
	c.Key, err = m.keys.generate()
	if err != nil {
		return err
	}
	return m.put(ctx, &c)
}

// Restore returns the operations that bring the certificates of a backup into a state. It leaves out
// certificates that are no newer than the present ones, or that this node cannot decrypt: for such a
// name the present certificate stays, or a new one is ordered.
func (m *Manager) Restore(have, backup *state.View) (ops []state.Op, undecryptable int) {
	names := backup.ACMENames()
	if len(names) == 0 {
		return nil, 0
	}
	room := state.MaxCertificates - len(have.Certificates())
	for _, name := range slices.Concat(names, []string{state.ACMEAccount}, standIns(backup)) {
		old, c := have.Certificate(name), backup.Certificate(name)
		switch {
		case len(c.Key) == 0,
			m.keys.canOpen(old.Key) && old.Issued >= c.Issued,
			old.Version == 0 && len(ops) >= room:
		case !m.keys.canOpen(c.Key):
			if slices.Contains(names, name) {
				undecryptable++
			}
		default:
			ops = append(ops, state.PutCertificate{
				Was:  old.Version,
				Name: name, Version: old.Version + 1, Chain: c.Chain, Key: m.keys.reseal(c.Key),
				Server: c.Server, Issued: c.Issued, Expires: c.Expires, Renew: c.Renew, Method: c.Method, TXT: old.TXT,
			})
		}
	}
	return ops, undecryptable
}
