package acme

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"time"

	rfc8555 "github.com/mholt/acmez/v3/acme"

	"pen/state"
)

// backoff is the pause after the first failure, the second, and so on; the last one repeats. No hour
// has five attempts: Let's Encrypt refuses a name after five failed validations in an hour.
var backoff = [...]time.Duration{10 * time.Second, 2 * time.Minute, 10 * time.Minute, 50 * time.Minute, 2 * time.Hour, 4 * time.Hour}

// pauseAfter returns the backoff after the given number of consecutive failures.
func pauseAfter(failures int) time.Duration { return backoff[min(max(failures, 1), len(backoff))-1] }

// A name that the CA still refuses after a week of backoff is tried daily. Let's Encrypt suspends a
// name after 1,152 failed validations in a row, and forgives one a day.
const (
	failuresInAWeek  = 47
	longRefusalPause = 24 * time.Hour
)

// Bounds of a pause that the CA asks for. A rate limit may be about one name or about the account,
// and only its text says which. So it slows the other names down, but does not stop them.
const (
	maxRetryAfter     = 24 * time.Hour // for the name that was refused
	maxOutagePause    = time.Hour      // for all names, after status 503
	maxRateLimitPause = time.Minute    // for all names, after status 429
)

// Intervals of the requests for renewal information (ARI, RFC 9773). The CA may choose within the
// bounds.
const (
	minInquiryPause     = time.Hour
	defaultInquiryPause = 6 * time.Hour
	inquiryTimeout      = 30 * time.Second
)

// fingerprint identifies the settings of an attempt. Once they are corrected, the backoff and the
// order from before do not count.
func fingerprint(s state.ACME) string {
	text := fmt.Appendf(nil, "%q %q %q", s.Directory(), s.Account, s.CAFile)
	// The sum is stored, so optional settings must not change it while they are unset.
	if s.DNS != (state.DNSProvider{}) || s.EABFile != "" {
		text = fmt.Appendf(text, " %q %q %q %d %q", s.DNS, s.DNSKeyFile, s.DNSDomains, s.DNSDelay, s.EABFile)
	}
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8])
}

// nextAttempt returns when a certificate is to be ordered, or its order continued.
func (m *Manager) nextAttempt(v *state.View, c state.Certificate) time.Time {
	var at state.Time
	if c.Server == v.Global.ACME.Directory() && m.keys.canOpen(c.Key) {
		at = c.Renew
	}
	if c.Settings == fingerprint(v.Global.ACME) {
		if c.Order != "" {
			at = 0
		}
		at = max(at, c.Retry)
	}
	return max(at, pausedUntil(v)).Time()
}

// pausedUntil returns the end of the pause for all names, which the account's record has; or 0.
func pausedUntil(v *state.View) state.Time {
	if account := v.Certificate(state.ACMEAccount); account.Settings == fingerprint(v.Global.ACME) {
		return account.Retry
	}
	return 0
}

// retryTime returns when to try again after the failures of c. asked is the CA's Retry-After, or 0.
// Around the expiry the pauses are shorter: a CA that is away is asked often, but one that refuses no
// more often than its limit on failed validations allows.
func retryTime(c state.Certificate, transient bool, asked time.Duration, now time.Time) time.Time {
	shortest, longest := backoff[3], pauseAfter(c.Failures)
	if transient {
		shortest = backoff[0]
	} else if c.Failures >= failuresInAWeek {
		longest = longRefusalPause
	}
	pause := min(longest, max(c.Expires.Time().Sub(now).Abs()/2, shortest))
	return now.Add(max(pause, min(asked, maxRetryAfter)))
}

// renewalTime returns when to renew: at the time that was drawn from the CA's window, but with a
// tenth of the lifetime left for failures. Without a window a third is left.
func renewalTime(leaf *x509.Certificate, info *rfc8555.RenewalInfo) time.Time {
	lifetime := leaf.NotAfter.Sub(leaf.NotBefore)
	if info == nil || !info.HasWindow() {
		return leaf.NotAfter.Add(-lifetime / 3)
	}
	if last := leaf.NotAfter.Add(-lifetime / 10); info.SelectedTime.After(last) {
		return last
	}
	return info.SelectedTime
}

// firstRenewalTime is renewalTime for a certificate that was just issued. It is never due at once,
// or a wrong clock, here or at the CA, would cause one order after the other.
func firstRenewalTime(leaf *x509.Certificate, info *rfc8555.RenewalInfo, now time.Time) time.Time {
	at, earliest := renewalTime(leaf, info), now.Add(max(leaf.NotAfter.Sub(leaf.NotBefore)/10, checkEvery))
	if at.Before(earliest) {
		return earliest
	}
	return at
}

func inquiryTime(info *rfc8555.RenewalInfo, now time.Time) time.Time {
	if info == nil || info.RetryAfter == nil {
		return now.Add(defaultInquiryPause)
	}
	return now.Add(min(max(info.RetryAfter.Sub(now), minInquiryPause), maxRetryAfter))
}

func (m *Manager) isInquiryDue(v *state.View, c state.Certificate, now time.Time) bool {
	stored, _ := m.nextInquiry.Load(c.Name)
	at, _ := stored.(time.Time)
	return c.Failures == 0 && !at.After(now) && pausedUntil(v) <= state.At(now)
}

// inquire asks the CA when to renew a certificate. It moves the window ahead of a revocation.
func (m *Manager) inquire(ctx context.Context, v *state.View, c state.Certificate) error {
	now := time.Now()
	m.nextInquiry.Store(c.Name, now.Add(minInquiryPause))
	leaf, info, err := m.renewalInfo(ctx, v, c)
	if err != nil {
		if ctx.Err() == nil && !errors.Is(err, rfc8555.ErrUnsupported) {
			m.Log.Info("no renewal information from the CA: the planned time stays", "name", c.Name, "err", errorText(err))
		}
		return nil
	}
	m.nextInquiry.Store(c.Name, inquiryTime(&info, now))
	planned, window := c.Renew.Time(), info.SuggestedWindow
	if (!planned.Before(window.Start) && !planned.After(window.End)) || now.After(leaf.NotAfter) {
		return nil
	}
	at := state.At(renewalTime(leaf, &info))
	if at == c.Renew {
		return nil
	}
	c.Renew = at
	m.Log.Info("the CA has moved the renewal of a certificate", "name", c.Name, "renewal", at.Time())
	return m.put(ctx, &c)
}

func (m *Manager) renewalInfo(ctx context.Context, v *state.View, c state.Certificate) (leaf *x509.Certificate, info rfc8555.RenewalInfo, err error) {
	ctx, cancel := context.WithTimeout(ctx, inquiryTimeout)
	defer cancel()
	chain, err := parseChain(c.Chain)
	if err != nil {
		return nil, info, err
	}
	ca, err := m.connect(v.Global.ACME)
	if err != nil {
		return nil, info, err
	}
	defer ca.close()
	info, err = ca.GetRenewalInfo(ctx, chain[0])
	return chain[0], info, err
}
