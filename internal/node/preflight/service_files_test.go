package preflight

import (
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestServicesShareTheFaultsOfTheSameCertificatesOnly(t *testing.T) {
	_, plan, _ := planOf(t, "service a / ssl_certificate /nonexist/one.pem / service b / ssl_certificate /nonexist/two.pem / "+
		"service c / ssl_certificate /nonexist/one.pem")
	for _, check := range []func(*subject, *state.Service) []config.Problem{inspectFiles, tlsProblems} {
		var got []string
		for _, p := range eachService(check)(&subject{local: &plan.Local, view: plan.View}) {
			_, file, _ := strings.Cut(p.Err.Error(), "nonexist")
			got = append(got, p.Service+" "+file[1:4])
		}
		if want := []string{"a one", "b two", "c one"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
