package proxy

import (
	"slices"
	"strings"

	"pen/proxy/internal/certs/certtest"
	"pen/state"
)

// userScenarios are the rows of httpScenarios for $user.
var userScenarios = []httpScenario{
	{name: "$user is the user of a password, at its first check and later", run: func(s *httpRig) {
		s.askPasswords("", "/fields/User")
		s.rule("", "request set User $user", "request add User +", "request set Mail $user@a.test", "request add Via pen")
		forged := []string{"User", "root", "Mail", "root@a.test", "Via", "cdn"}
		for _, name := range []string{"ann", "ann", "bob", "ann"} {
			got := s.do("POST", "/fields/User/Mail/Via", strings.NewReader("body"), slices.Concat(basicAuth(name+":secret"), forged)...)
			s.want(got, "200 ["+name+" +]["+name+"@a.test][cdn pen]")
		}
		// No line covers this path, so the password is not checked.
		s.want(s.do("GET", "/fields/Mail/User", nil, slices.Concat(basicAuth("ann:secret"), forged)...), "200 [][+]")
	}},
	{name: "$user is the name of a key", run: func(s *httpRig) {
		keys := certtest.WriteFile(s.t, s.t.TempDir(), "keys", []byte("shop 0123456789abcdef\n"))
		s.restrict("", state.Restriction{Kind: state.RestrictBearer, Value: keys})
		s.rule("", "request set User $user")
		s.want(s.do("GET", "/fields/User", nil, "Authorization", "Bearer 0123456789abcdef", "User", "root"), "200 [shop]")
	}},
	{name: "$user is not the user of a gateway", run: func(s *httpRig) {
		s.askSite("/gateway")
		s.rule("", "request set User $user")
		s.want(s.do("GET", "/fields/Remote-User/User", nil, "Session", "ann", "User", "root"), "200 [ann][]")
	}},
}
