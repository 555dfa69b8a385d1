//go:build linux

package process

import (
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// Radicale leaves the password to its proxy, and takes the user from X-Remote-User.
func TestRadicaleKnowsWhoHasSignedIn(t *testing.T) {
	t.Parallel()
	radicale, curl := tier.NeedProgram(t, "radicale"), tier.NeedProgram(t, "curl")
	d := place(t)
	at, listen := d.backendAddr(0), d.block.Listen()
	rig.Start(t, d.dir, radicale, "--config", "", "--server-hosts", at, "--auth-type", "http_x_remote_user",
		"--rights-type", "owner_only", "--storage-filesystem-folder", rig.Dir(t))
	poll.Until(t, 4*rig.Patience, func() bool {
		_, err := rig.Send(at, "GET / HTTP/1.0\r\n\r\n")
		return err == nil
	}, "Radicale does not answer")
	const secret = ":$apr1$salt$VEpBc9VHGUKwI9.yg13Iu0\n"
	users := rig.WriteFile(t, d.dir, "users", "ann"+secret+"bob"+secret)
	d.start("-F", rig.WriteFile(t, d.dir, "conf", "listen "+listen+"\nhttp\nserver a "+at+
		"\nauth basic "+users+" except /ann/exempt\nheader request set X-Remote-User $user\n"))

	for _, c := range []struct{ args, path, want string }{
		{"-u ann:secret -X MKCALENDAR", "/ann/work/", "201"}, // the password's first, slow check
		{"-u ann:secret -X MKCALENDAR", "/ann/exempt/", "403"},
		{"-u ann:secret", "/ann/work/", "200"},
		{"-u bob:secret -H X-Remote-User:ann", "/ann/work/", "403"},
		{"-u bob:secret -H X_Remote_User:ann", "/ann/work/", "403"},
		{"-H X-Remote-User:ann -X MKCALENDAR", "/ann/exempt/", "403"},
		{"-H X-Remote-User:ann", "/ann/work/", "401"},
	} {
		args := append(strings.Fields(c.args), "-sS", "-m", "60", "-o", "/dev/null", "-w", "%{http_code}", "http://"+listen+c.path)
		if got := output(t, curl, args...); got != c.want {
			t.Errorf("%s %s: got status %s, want %s", c.args, c.path, got, c.want)
		}
	}
}
