package policy_test

import (
	"testing"

	"pen/proxy/internal/policy"
	"pen/state"
)

func TestPensOwnChallengesPassEveryLine(t *testing.T) {
	s := emptySite(t)
	s.answerChallenges()
	const closed = "maintenance; path / deny; request_rate 1/3600; " + server
	s.configure(closed)
	for range 2 {
		equal(t, "body", s.expect("200 front", clerk, "GET "+ownChallenge).Response.Body, "proof")
	}
	s.expect("503 front", clerk, "POST "+ownChallenge)
	s.expect("403 front", stranger, "GET "+otherChallenge)

	equal(t, "over the rate", fates(s.connect(clerk), "GET /", "GET "+ownChallenge), "429 front, 200 front")

	s.configure("acme_dir /www; " + closed)
	s.expect("200 front", clerk, "GET "+ownChallenge)
	equal(t, "reason", s.expect("202 front", clerk, "GET "+otherChallenge).Reason, policy.ACMEChallenge)
	s.expect("503 front", local, "GET /")

	s.configure(server, state.Set{Service: "front", Option: state.OptHTTP, Value: state.Bool(false)})
	equal(t, "a service without http inspects requests", s.services["front"].Dispatches(), false)
}

func TestACMEDirAloneTakesChallenges(t *testing.T) {
	newSite(t, "acme_dir /www; "+server).expect("202 front", clerk, "GET "+otherChallenge)
}

func TestOnlyAnExactChallengePassesMaintenance(t *testing.T) {
	s := newSite(t, "maintenance; "+server)
	s.expect("front "+otherChallenge, clerk, "GET "+otherChallenge)
	for _, request := range []string{"POST " + otherChallenge, "GET " + otherChallenge + "?a", "GET " + otherChallenge + "/../a"} {
		s.expect("503 front", clerk, request)
	}
}

func TestOnlyARouteForChallengesLiftsTheEntrysLines(t *testing.T) {
	const (
		closed     = "path / deny; " + server + "; "
		challenges = "route */.well-known/acme-challenge app; "
	)
	for _, c := range []struct{ lines, request, want string }{
		{challenges + app, "GET " + otherChallenge, "app " + otherChallenge},
		{challenges + app, "POST " + otherChallenge, "403 front"},
		{challenges + app, "GET " + otherChallenge + "?a", "403 front"},
		{challenges + app, "GET " + otherChallenge + "/a", "403 front"},
		{challenges + app + "path / deny", "GET " + otherChallenge, "403 app"},
		{challenges + toApp + app, "GET " + otherChallenge, "403 front"},
		{"divert method GET app; " + app, "GET " + otherChallenge, "403 front"},
	} {
		newSite(t, closed+c.lines).expect(c.want, clerk, c.request)
	}
}
