package acme

import (
	"fmt"
	"slices"

	rfc8555 "github.com/mholt/acmez/v3/acme"

	"pen/internal/base/textfmt"
	"pen/state"
)

// The types of challenges, and the ports at which a CA looks for their responses.
const (
	http01    = rfc8555.ChallengeTypeHTTP01
	tlsALPN01 = rfc8555.ChallengeTypeTLSALPN01
	dns01     = rfc8555.ChallengeTypeDNS01

	httpPort = 80
	tlsPort  = 443
)

func otherMethod(method string) string {
	if method == http01 {
		return tlsALPN01
	}
	return http01
}

// methods returns the types of challenges that the services can answer for a name, the most
// promising first: the one that has worked or not yet failed, else the one on its standard port.
// Other ports count too, since a router may translate them. A name that uses DNS tries nothing else:
// the failure of another challenge would hide what is wrong.
func methods(v *state.View, c state.Certificate) []string {
	if v.Global.ACME.UsesDNS(c.Name) {
		return []string{dns01}
	}
	var plain, onHTTPPort, onTLSPort bool
	for _, s := range v.Services {
		switch {
		case slices.Contains(s.ACMENames(), c.Name):
			onTLSPort = onTLSPort || s.HasPort(tlsPort)
		case s.Listen.Text != "" && s.HTTP.Heads && !s.TLS.Enabled() && s.Engine() == state.EngineStreams:
			plain, onHTTPPort = true, onHTTPPort || s.HasPort(httpPort)
		}
	}
	switch {
	case !plain:
		return []string{tlsALPN01}
	case c.Method == tlsALPN01, c.Method != http01 && onTLSPort && !onHTTPPort:
		return []string{tlsALPN01, http01}
	}
	return []string{http01, tlsALPN01}
}

// chooseChallenge returns the challenge of the first method that the CA offers.
func chooseChallenge(offered []rfc8555.Challenge, methods []string) (rfc8555.Challenge, error) {
	for _, method := range methods {
		for _, c := range offered {
			if c.Type == method && c.Token != "" && len(c.KeyAuthorization) <= state.MaxText {
				return c, nil
			}
		}
	}
	advice := "http-01 needs a service with http and without TLS"
	if methods[0] == dns01 {
		advice = "see acme_dns_domains"
	}
	return rfc8555.Challenge{}, fmt.Errorf("the CA offers no challenge of type %s; %s", textfmt.Or(methods), advice)
}
