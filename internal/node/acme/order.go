package acme

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/mholt/acmez/v3"
	rfc8555 "github.com/mholt/acmez/v3/acme"

	"pen/internal/base/wait"
	"pen/state"
)

// An order is driven by its status at the CA, so the same steps begin one and resume one:
//
//	(none)      create it; commit its URL and a new private key
//	pending     commit the challenge; put it into DNS if need be; ask the CA to validate
//	ready       send the certificate request
//	processing  wait
//	valid       download; commit the certificate
//
// Nothing that counts against the CA's limits happens before the first commit.

const (
	attemptTimeout = 3 * time.Minute

	// A CA may leave a failed challenge pending (RFC 8555, 8.2), and may validate while it holds the
	// request for that. Both end within an attempt, so that the next one can use the other method.
	challengeTimeout = 2 * time.Minute
	initiateTimeout  = requestTimeout + 10*time.Second

	// challengeDelay lets the other nodes apply a committed challenge before the CA asks one of them.
	challengeDelay = 250 * time.Millisecond
)

// order is one attempt to get a certificate.
type order struct {
	m       *Manager
	view    *state.View
	record  state.Certificate // as last committed
	ca      *client
	account rfc8555.Account
	commit  func() error // of the record; attemptTimeout does not apply

	published string        // the TXT record that a hook has set for the CA, if any
	ttl       time.Duration // the TTL of the published TXT record
}

// stepError is the failure of a request to the CA or to DNS.
type stepError struct {
	step string
	err  error
}

func (e *stepError) Error() string { return e.step + ": " + describe(e.err) }
func (e *stepError) Unwrap() error { return e.err }

// commitError is a failure to save the progress. It does not count as a failure of the order.
type commitError struct{ error }

// errChanged ends an attempt whose record somebody else has changed.
var errChanged = errors.New("the record has changed")

// attempt orders a certificate, or continues its order, and commits the outcome.
func (m *Manager) attempt(ctx context.Context, v *state.View, c state.Certificate) error {
	if settings := fingerprint(v.Global.ACME); c.Settings != settings {
		c.Settings = settings
		c.Failures = 0
		c.Retry = 0
		c.Error = ""
		forgetOrder(&c)
	}
	if !m.keys.canOpen(c.OrderKey) {
		forgetOrder(&c)
	}
	m.Log.Info("ordering a certificate", "name", c.Name, "ca", v.Global.ACME.Directory(), "resumed", c.Order != "")
	o := &order{m: m, view: v, record: c, ca: &client{}}
	o.commit = func() error { return m.put(ctx, &o.record) }
	err := o.run(ctx)
	m.noteCached(o.published, o.ttl)
	if unsaved, is := errors.AsType[commitError](err); is {
		return unsaved.error
	}
	if errors.Is(err, errChanged) {
		wait.Sleep(ctx, checkEvery) // lets the view settle, or each try would create an order
		return nil
	}
	if err == nil || ctx.Err() != nil {
		return nil
	}
	return o.fail(ctx, err)
}

func forgetOrder(c *state.Certificate) {
	c.Order = ""
	c.OrderKey = nil
	c.Challenge = ""
}

// fail commits a failure and the time of the next attempt. The certificate in use stays.
func (o *order) fail(ctx context.Context, err error) error {
	c := &o.record
	asked, pause := o.ca.askedPause()
	if until := state.At(time.Now().Add(pause)); pause > 0 && until > pausedUntil(o.m.State.View()) {
		account := o.m.State.View().Certificate(state.ACMEAccount)
		account.Settings = c.Settings
		account.Retry = until
		if err := o.m.put(ctx, &account); err != nil {
			return err
		}
	}
	_, explained := errors.AsType[rfc8555.Problem](err)
	step, transient := errors.AsType[*stepError](err)
	if transient && !explained && o.ca.status >= http.StatusBadRequest { // the library quotes the page
		step.err = fmt.Errorf("HTTP %d %s", o.ca.status, http.StatusText(o.ca.status))
	}
	// The CA may have issued the certificate already, so the order is resumed unless the CA refuses. A
	// refusal without a problem document may come from a proxy, and is believed only if it lasts.
	refused := o.ca.status >= http.StatusBadRequest && !o.ca.isUnavailable() && (explained || c.Failures >= len(backoff))
	transient = transient && !refused && !errors.Is(err, errRefused) && !errors.Is(err, errUndecided)
	c.Failures++
	c.Retry, c.Error = state.At(retryTime(*c, transient, asked, time.Now())), errorText(err)
	if !transient {
		if c.Challenge != "" {
			c.Method = otherMethod(c.Method)
		}
		forgetOrder(c)
	}
	o.m.Log.Warn("cannot get a certificate", "name", c.Name, "err", c.Error, "failures", c.Failures, "retry", c.Retry.Time())
	return o.commit()
}

// errUndecided ends an order whose challenge has neither passed nor failed.
var errUndecided = fmt.Errorf("the CA has reached no verdict within %v", challengeTimeout)

// errRefused marks the CA's final verdict on an order, whatever status its problem document has.
var errRefused = errors.New("the CA has declared the order invalid")

func refusal(step string, p *rfc8555.Problem) error {
	if p == nil {
		return &stepError{step, errRefused}
	}
	return &stepError{step, errors.Join(*p, errRefused)}
}

func (o *order) run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout+publishTimeout(o.view.Global.ACME, o.record.Name))
	defer cancel()
	ca, err := o.m.connect(o.view.Global.ACME)
	if err != nil {
		return err
	}
	o.ca = ca
	defer o.ca.close()
	if err := o.logIn(ctx); err != nil {
		return &stepError{"account", err}
	}
	if o.record.Order == "" {
		if err := o.create(ctx); err != nil {
			return err
		}
	}
	for last := ""; ; {
		now, err := o.ca.GetOrder(ctx, o.account, rfc8555.Order{Location: o.record.Order})
		switch {
		case err != nil:
			return &stepError{"read the order", err}
		case now.Status == rfc8555.StatusValid:
			return o.download(ctx, now)
		case now.Status == last, now.Status == rfc8555.StatusProcessing:
			// The CA may say when to ask again (RFC 8555, 7.4). The next request reports the end of ctx.
			wait.Sleep(ctx, max(o.ca.retryAfter, 2*pollInterval))
		case now.Status == rfc8555.StatusPending:
			for _, location := range now.Authorizations {
				if err := o.authorize(ctx, location); err != nil {
					return err
				}
			}
		case now.Status == rfc8555.StatusReady:
			err = o.finalize(ctx, now)
		default:
			return refusal("order", now.Error)
		}
		if err != nil {
			return err
		}
		last = now.Status
	}
}

// logIn finds the account of the key, or creates it (RFC 8555, 7.3.1).
func (o *order) logIn(ctx context.Context) error {
	key, err := o.m.keys.open(o.view.Certificate(state.ACMEAccount).Key)
	if err != nil {
		return err
	}
	contact := []string{"mailto:" + o.view.Global.ACME.Account}
	o.account, err = o.register(ctx, rfc8555.Account{PrivateKey: key, Contact: slices.Clone(contact), TermsOfServiceAgreed: true})
	if err != nil || slices.Equal(o.account.Contact, contact) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, adviceTimeout)
	defer cancel()
	update := rfc8555.Account{PrivateKey: key, Location: o.account.Location, Contact: contact}
	if _, err := o.ca.UpdateAccount(ctx, update); err != nil { // no reason to go without a certificate
		o.m.Log.Warn("the CA has not taken the new acme_account", "err", errorText(err))
	}
	return nil
}

// register is NewAccount with the external account binding, if there is one (RFC 8555, 7.3.4). Some
// CAs accept a binding only once, so it is sent only for an account that does not exist.
func (o *order) register(ctx context.Context, account rfc8555.Account) (rfc8555.Account, error) {
	if s := o.view.Global.ACME; s.EABFile != "" {
		if known, err := o.ca.GetAccount(ctx, rfc8555.Account{PrivateKey: account.PrivateKey}); err == nil || o.ca.isUnavailable() {
			return known, err
		}
		o.ca.status = 0 // that refusal was expected, and explains no later error
		binding, err := loadKey(o.m, s, state.OptACMEEABFile, parseBinding)
		if err == nil {
			err = account.SetExternalAccountBinding(ctx, o.ca.Client, binding)
		}
		if err != nil {
			return account, err
		}
	}
	return o.ca.NewAccount(ctx, account)
}

// save commits the record.
func (o *order) save() error {
	if err := o.commit(); err != nil {
		return commitError{err}
	}
	if now := o.m.State.View().Certificate(o.record.Name); now.Version != o.record.Version || now.Order != o.record.Order {
		return errChanged
	}
	return nil
}

func (o *order) create(ctx context.Context) (err error) {
	c := &o.record
	want := rfc8555.Order{Identifiers: []rfc8555.Identifier{{Type: "dns", Value: c.Name}}, Replaces: o.predecessor(ctx)}
	made, err := o.ca.NewOrder(ctx, o.account, want)
	if p, refused := errors.AsType[rfc8555.Problem](err); refused &&
		want.Replaces != "" &&
		!o.ca.isUnavailable() &&
		p.Type != rfc8555.ProblemTypeRateLimited {
		want.Replaces = "" // it is of another account, or an abandoned order has replaced it
		made, err = o.ca.NewOrder(ctx, o.account, want)
	}
	switch {
	case err != nil:
		return &stepError{"new order", err}
	case made.Location == "" || len(made.Location) > state.MaxText:
		return errors.New("new order: the CA has sent no usable URL")
	}
	c.OrderKey, err = o.m.keys.generate()
	if err != nil {
		return err
	}
	c.Order = made.Location
	return o.save()
}

// predecessor returns the ARI identifier of the certificate in use, or "". An order that names it is
// exempt from the rate limits of Let's Encrypt.
func (o *order) predecessor(ctx context.Context) string {
	directory, err := o.ca.GetDirectory(ctx)
	if err != nil || directory.RenewalInfo == "" || o.record.Server != o.ca.Directory {
		return ""
	}
	chain, err := parseChain(o.record.Chain)
	if err != nil {
		return ""
	}
	id, _ := rfc8555.ARIUniqueIdentifier(chain[0]) // empty after an error
	return id
}

// authorize proves control of the name.
func (o *order) authorize(ctx context.Context, location string) error {
	giveUp := time.Now().Add(challengeTimeout)
	for answered := false; ; answered = true {
		authz, err := o.ca.GetAuthorization(ctx, o.account, location)
		if err != nil {
			return &stepError{"read the authorization", err}
		}
		pause := max(min(o.ca.retryAfter, time.Until(giveUp)), pollInterval)
		var ours rfc8555.Challenge
		for _, c := range authz.Challenges {
			if c.Type == o.record.Method {
				ours = c
			}
		}
		switch step, late := "challenge "+o.record.Method, time.Now().After(giveUp); {
		case authz.Status == rfc8555.StatusValid:
			return nil
		case authz.Status != rfc8555.StatusPending:
			return refusal(step, ours.Error)
		case !answered:
			if err := o.answer(ctx, authz); err != nil {
				return err
			}
			if pause = pollInterval; o.record.Method == dns01 { // the wait for DNS was not the CA's time
				giveUp = time.Now().Add(challengeTimeout)
			}
		case ours.Error != nil && (late || ours.Status != rfc8555.StatusProcessing): // else the CA tries again
			return refusal(step, ours.Error)
		case late:
			return &stepError{step, errUndecided}
		}
		wait.Sleep(ctx, pause) // the next request reports the end of ctx
	}
}

// answer publishes the response to one of the challenges, and asks the CA to look at it.
func (o *order) answer(ctx context.Context, authz rfc8555.Authorization) error {
	c := &o.record
	challenge, err := chooseChallenge(authz.Challenges, methods(o.view, *c))
	if err != nil {
		return err
	}
	if c.Challenge != challenge.KeyAuthorization || c.Method != challenge.Type {
		c.Method = challenge.Type
		c.Challenge = challenge.KeyAuthorization
		if err := o.save(); err != nil {
			return err
		}
		wait.Sleep(ctx, challengeDelay)
	}
	if challenge.Status != rfc8555.StatusPending { // an earlier leader has asked already
		return nil
	}
	if c.Method == dns01 {
		if err := o.publish(ctx, challenge.DNS01KeyAuthorization()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, initiateTimeout)
	defer cancel()
	if _, err := o.ca.InitiateChallenge(ctx, o.account, challenge); err != nil && ctx.Err() == nil {
		return &stepError{"challenge " + c.Method, err}
	}
	return nil
}

// finalize sends the certificate request.
func (o *order) finalize(ctx context.Context, ready rfc8555.Order) error {
	key, err := o.m.keys.open(o.record.OrderKey)
	if err != nil {
		return err
	}
	csr, err := acmez.NewCSR(key, []string{o.record.Name})
	if err != nil {
		return err
	}
	o.record.Challenge = "" // it was met: a failure from here on is no reason to change the method
	if now, err := o.ca.FinalizeOrder(ctx, o.account, ready, csr.Raw); now.Status == rfc8555.StatusInvalid {
		return refusal("finalize the order", now.Error)
	} else if err != nil {
		return &stepError{"finalize the order", err}
	}
	return nil
}

// download fetches the certificate, and commits it in place of the order.
func (o *order) download(ctx context.Context, valid rfc8555.Order) error {
	c := &o.record
	offered, err := o.ca.fetchChain(ctx, o.account, valid.Certificate)
	if err != nil {
		return &stepError{"download the certificate", err}
	}
	key, err := o.m.keys.open(c.OrderKey)
	if err != nil {
		return err
	}
	der, leaf, err := checkChain(offered[0].ChainPEM, c.Name, key)
	if err != nil {
		return fmt.Errorf("the CA's certificate: %w", err)
	}
	now, info := time.Now(), offered[0].RenewalInfo
	*c = state.Certificate{
		Name:    c.Name,
		Version: c.Version,
		Method:  c.Method,
		TXT:     c.TXT,
		Chain:   der,
		Key:     c.OrderKey,
		Server:  o.ca.Directory,
		Issued:  state.At(now),
		Expires: state.At(leaf.NotAfter),
		Renew:   state.At(firstRenewalTime(leaf, info, now)),
	}
	if err := o.save(); err != nil {
		return err
	}
	o.m.nextInquiry.Store(c.Name, inquiryTime(info, now))
	o.m.Log.Info("new certificate", "name", c.Name, "expires", leaf.NotAfter, "renewal", c.Renew.Time())
	return nil
}

// checkChain converts a chain from PEM to DER, if it is one for that name and key.
func checkChain(text []byte, name string, key crypto.Signer) (der []byte, leaf *x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		der = append(der, block.Bytes...)
	}
	if len(der) > state.MaxChain {
		return nil, nil, fmt.Errorf("a chain of %d bytes is longer than %d", len(der), state.MaxChain)
	}
	chain, err := parseChain(der)
	if err != nil {
		return nil, nil, err
	}
	if public, ok := chain[0].PublicKey.(*ecdsa.PublicKey); !ok || !public.Equal(key.Public()) {
		return nil, nil, errors.New("it is for another key")
	}
	return der, chain[0], chain[0].VerifyHostname(name)
}

// parseChain returns at least one certificate, or an error.
func parseChain(der []byte) ([]*x509.Certificate, error) {
	if len(der) == 0 {
		return nil, errors.New("the chain is empty")
	}
	return x509.ParseCertificates(der)
}
