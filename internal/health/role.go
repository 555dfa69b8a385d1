package health

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// A wrong role takes a server down without waiting for Fall: it is not transient, and clients'
// writes would fail meanwhile. These texts are replicated, also by nodes of other versions, so they
// must not change.
var (
	errStandby = failed("a standby, not the primary")
	errReplica = failed("a replica, not the primary")
)

// WrongRole reports whether reason, the text of a check's error, says that the server is sound but
// not the primary: a PostgreSQL standby or a Redis replica.
func WrongRole(reason string) bool {
	return reason == errStandby.Error() || reason == errReplica.Error()
}

// Why single_primary keeps out a server that passes its check. These texts are replicated too.
var (
	ErrMaybeSecondPrimary = failed("may be a second primary")
	ErrSecondPrimary      = failed("a second primary")
)

// Admitted is the reason of a server that is no longer kept out, until its next check.
const Admitted = "admitted, not checked yet"

// FailedSecondPrimary returns the error of a second primary whose check has failed with err.
func FailedSecondPrimary(err error) error { return fmt.Errorf("%w; %w", ErrSecondPrimary, err) }

// IsSecondPrimary reports whether reason says that a server is a second primary, whether or not the
// server passes its check at present.
func IsSecondPrimary(reason string) bool {
	verdict, _, _ := strings.Cut(reason, "; ")
	return verdict == ErrSecondPrimary.Error()
}

// IsKeptOut reports whether reason says that a server is, or may be, a second primary.
func IsKeptOut(reason string) bool {
	return IsSecondPrimary(reason) || reason == ErrMaybeSecondPrimary.Error()
}

// SameCause reports whether two reasons are of one kind: a wrong role, a failure, the failure of a
// second primary, or the same verdict of single_primary.
func SameCause(a, b string) bool {
	if isVerdict(a) || isVerdict(b) {
		return a == b
	}
	return WrongRole(a) == WrongRole(b) && IsSecondPrimary(a) == IsSecondPrimary(b)
}

func isVerdict(reason string) bool {
	return reason == ErrSecondPrimary.Error() || reason == ErrMaybeSecondPrimary.Error() || reason == Admitted
}

// MayBeReplica reports whether a sound replica could fail the check for that reason. Unless it is a
// WrongRole, the role is only inferred, and the server may as well be broken.
func (c *Check) MayBeReplica(reason string) bool {
	return WrongRole(reason) || (c.file != "" && saysNo(reason)) || strings.HasPrefix(reason, "HTTP ")
}

// ruleOutReplica returns the result of a check, err, unless that suggests a replica although the port
// of the clients accepts no connection. A program or an agent says no for a dead database too, so it
// then returns a failure that no replica has.
func (p *Plan) ruleOutReplica(ctx context.Context, err error) error {
	if err == nil || p.ProbeClientPort == nil || !p.Check.MayBeReplica(err.Error()) {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, p.Timeout)
	defer cancel()
	closed := p.ProbeClientPort(limited)
	switch {
	case ctx.Err() != nil:
		return ErrUnable
	case closed == nil, errors.Is(closed, ErrUnable):
		return err
	}
	return failed("%s at the clients' port; %s", explain(closed, nil, p.Timeout), err)
}

// saysNo reports whether a check's program has given a negative answer. One that was killed has given
// none, and status 69 (EX_UNAVAILABLE) says that it could not reach the server.
func saysNo(reason string) bool {
	var status int
	_, err := fmt.Sscanf(reason, "exit status %d", &status)
	return err == nil && status != 69
}

// ChecksRole reports whether a server that fails the check must get no clients under any
// circumstances, because it may have the wrong role.
func (c *Check) ChecksRole() bool {
	return c.talk == talker(postgres{primary: true}) || c.talk == talker(redis{primary: true})
}

// AsksForPrimary reports whether the check is known to be meant for a primary alone: it ChecksRole,
// or requests one of Patroni's paths for that.
func (c *Check) AsksForPrimary() bool {
	request, _ := c.talk.(httpRequest)
	return c.ChecksRole() || slices.Contains([]string{"/primary", "/master", "/leader", "/read-write"}, request.path)
}
