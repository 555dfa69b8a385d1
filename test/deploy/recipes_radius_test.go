//go:build linux

package deploy

import (
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/rig"
)

// radiusConfig admits ann, and names the server in each reply.
const radiusConfig = `
libdir = /usr/lib/freeradius
security {
	status_server = yes
}
client nodes {
	ipaddr = 10.0.1.0/24
	secret = another-secret
}
modules {
	always ok {
		rcode = ok
	}
}
server default {
	listen {
		type = auth
		ipaddr = HOST
		port = 1812
	}
	listen {
		type = acct
		ipaddr = HOST
		port = 1813
	}
	authorize {
		if (&User-Name == "ann" && &User-Password == "hers") {
			update {
				&control:Auth-Type := Accept
				&reply:Reply-Message := "from HOST"
			}
		}
	}
	accounting {
		update reply {
			&Reply-Message := "from HOST"
		}
		ok
	}
}
`

func TestRecipeForRADIUS(t *testing.T) {
	s := newRecipeSite(t, "RADIUS", "freeradius", "radclient", "openssl")
	signature := func(secret string) string {
		out, err := s.RunClient(t.Context(), "sh", "-ec", strings.Replace(recipeCommands(t, "RADIUS"), "SECRET", secret, 1))
		must(t, err)
		return strings.TrimSpace(out)
	}
	s.rewrite(signature("SECRET"), signature("another-secret"))
	servers := map[string]*rig.Process{}
	for _, host := range []string{"10.0.1.1", "10.0.1.2"} {
		rig.WriteFile(t, s.Dir, host+".conf", strings.ReplaceAll(radiusConfig, "HOST", host))
		servers[host] = s.startServer("freeradius", "-f", "-s", "-l", "/dev/stderr", "-d", s.Dir, "-n", host)
	}
	s.startWithoutWarnings()

	request := rig.WriteFile(t, s.Dir, "request", "User-Name = ann, User-Password = hers\n")
	record := rig.WriteFile(t, s.Dir, "record", "User-Name = ann, Acct-Status-Type = Start\n")
	login := []string{"radclient", "-x", "-r", "1", "-f", request, "10.0.0.10", "auth", "another-secret"}
	accounting := []string{"radclient", "-x", "-r", "1", "-f", record, "10.0.0.10", "acct", "another-secret"}
	ask := func(argv []string) (server string) {
		t.Helper()
		var out string
		s.nodes[0].until("from 10.0.1.", func() (_ string, err error) {
			out, err = s.RunClient(t.Context(), argv...)
			return out, err
		})
		return first(t, `"from (\S+)"`, []byte(out))
	}
	chosen := ask(login)
	for _, argv := range [][]string{accounting, accounting, login} { // each comes from a new port
		if got := ask(argv); got != chosen {
			t.Errorf("%q reaches %s, but the first login reached %s", argv, got, chosen)
		}
	}

	// A frozen server causes no ICMP error, so only the check can notice it.
	servers[chosen].Signal(syscall.SIGSTOP)
	s.holder(s.nodes...).says("state failed", "server", "radius"+strings.TrimPrefix(chosen, "10.0.1."))
	for _, argv := range [][]string{login, accounting} {
		if ask(argv) == chosen {
			t.Errorf("%q reaches the frozen server", argv)
		}
	}
}
