//go:build linux

package deploy

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/textproto"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/rig"
)

// An ftpUser has its own address, and a file that says whose it is and on which server.
type ftpUser struct {
	s       *site
	number  int
	control *textproto.Conn
	server  string // that has sent its last file
}

func (u *ftpUser) dial(port int) (net.Conn, error) {
	c, err := u.s.ClientHost().DialFrom(u.s.t.Context(), "tcp", lab.ClientAddr(u.number), netip.AddrPortFrom(lab.VIP, uint16(port)))
	if err == nil {
		c.SetDeadline(time.Now().Add(6 * patience))
		u.s.t.Cleanup(func() { c.Close() })
	}
	return c, err
}

func (u *ftpUser) command(text string, code int) string {
	u.s.t.Helper()
	if text != "" {
		must(u.s.t, u.control.PrintfLine("%s", text))
	}
	_, reply, err := u.control.ReadResponse(code)
	must(u.s.t, err)
	return reply
}

func (u *ftpUser) logIn() {
	u.s.t.Helper()
	c, err := u.dial(21)
	must(u.s.t, err)
	u.control = textproto.NewConn(c)
	u.command("", 220)
	u.command("USER anonymous", 230)
}

// startTLS opens a control connection with TLS. The result resumes its session.
func (u *ftpUser) startTLS() *tls.Config {
	u.s.t.Helper()
	c, err := u.dial(21)
	must(u.s.t, err)
	u.control = textproto.NewConn(c)
	u.command("", 220)
	u.command("AUTH TLS", 234)
	config := &tls.Config{ServerName: "localhost", InsecureSkipVerify: true, ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	u.control = textproto.NewConn(tls.Client(c, config))
	return config
}

// passive makes the server wait at a data port, and returns that.
func (u *ftpUser) passive() int {
	u.s.t.Helper()
	reply := u.command("PASV", 227)
	var high, low int
	if _, err := fmt.Sscanf(reply, "Entering Passive Mode (10,0,0,10,%d,%d)", &high, &low); err != nil {
		u.s.t.Fatalf("%s: %v", reply, err)
	}
	return high<<8 | low
}

// fetchTogether lets all servers wait for their users before the first one connects, so a user on the
// wrong server would meet another's transfer.
func fetchTogether(t *testing.T, users []*ftpUser) {
	t.Helper()
	ports := map[*ftpUser]int{}
	for _, u := range users {
		ports[u] = u.passive()
		must(t, u.control.PrintfLine("RETR %d", u.number))
	}
	for _, u := range users {
		data, err := u.dial(ports[u])
		must(t, err)
		text, err := io.ReadAll(data)
		data.Close()
		server, own := strings.CutPrefix(string(text), fmt.Sprintf("user %d on ", u.number))
		if err != nil || !own || u.server != "" && u.server != server {
			t.Fatalf("user %d of %s got %q, %v", u.number, u.server, text, err)
		}
		u.server = server
		u.command("", 150)
		u.command("", 226)
	}
}

func TestRecipeForPassiveFTP(t *testing.T) {
	s := newRecipeSite(t, "Passive FTP", "vsftpd")
	// Against the recipe, both servers use the same few data ports at once, so that any move shows.
	settings := strings.Replace(first(t, "(?ms)^## Passive FTP$.*?^```ini\n(.*?)^```$", docsPage(t, "recipes.md")), "21049", "21009", 1)
	settings = strings.Replace(settings, "/etc/vsftpd.pem", rig.WriteFile(t, s.Dir, "vsftpd.pem", rig.Certificate(t)), 1)
	noTickets := rig.WriteFile(t, s.Dir, "openssl.cnf", first(t, "(?ms)^## Passive FTP$.*?^```text\n(.*?)^```$", docsPage(t, "recipes.md")))
	var users []*ftpUser
	for n := range 10 {
		users = append(users, &ftpUser{s: s, number: n + 1})
	}
	for _, host := range []string{"10.0.1.1", "10.0.1.2"} {
		root := filepath.Join(s.Dir, host)
		must(t, os.Mkdir(root, 0o755))
		for _, u := range users {
			must(t, os.WriteFile(filepath.Join(root, fmt.Sprint(u.number)), fmt.Appendf(nil, "user %d on %s", u.number, host), 0o644))
		}
		s.startServer("env", "OPENSSL_CONF="+noTickets, "vsftpd", rig.WriteFile(t, s.Dir, host+".conf", settings+fmt.Sprintf(
			"listen=YES\nlisten_address=%s\nanonymous_enable=YES\nno_anon_password=YES\nanon_root=%s\nsecure_chroot_dir=%[2]s\n"+
				"ftp_username=daemon\nseccomp_sandbox=NO\nisolate=NO\nisolate_network=NO\nport_enable=NO\nallow_anon_ssl=YES\n", host, root)))
	}
	s.rewrite("21000-21100", "21000-21009")
	s.startWithoutWarnings()

	round := func() {
		t.Helper()
		for port := 21000; port <= 21009; port++ { // a scanner finds the data ports closed
			if c, err := (&ftpUser{s: s, number: 50 + port%4}).dial(port); err == nil {
				io.Copy(io.Discard, c)
			}
		}
		fetchTogether(t, users)
	}
	for _, u := range users {
		u.logIn()
	}
	round()
	onFirst := 0
	for _, u := range users {
		onFirst += strings.Count(u.server, "10.0.1.1")
	}
	if onFirst == 0 || onFirst == len(users) {
		t.Fatalf("%d of %d users are on the first server", onFirst, len(users))
	}

	s.rewrite("21000-21009", "21000-21100")
	s.applyWithoutWarnings()
	round() // on the same control connections
	holder := s.holder(s.nodes...)
	holder.says("further_ports 21000-21100", "services")
	holder.says("further_port_failures 20\n", "counters")
	holder.says("nothing to mend", "doctor")

	holder.says("", "cluster", "transfer")
	holder = s.holder(s.others(holder)...)
	round() // the old holder still has the control connections

	must(t, holder.PowerOff())
	s.holder(s.others(holder)...)
	for i := range users { // in another order, which would give them other servers
		users[(i+1)%len(users)].logIn()
	}
	round()
	s.clientGets([]string{"curl", "-sS", "ftp://10.0.0.10/1"}, "user 1 on")
	s.clientGets([]string{"curl", "-sSk", "--ssl-reqd", "ftp://10.0.0.10/1"}, "user 1 on")
	wantNoStolenTransfer(t, s)
}

// wantNoStolenTransfer lets a stranger, who has a TLS session of his own, connect to a user's data port.
func wantNoStolenTransfer(t *testing.T, s *site) {
	t.Helper()
	user, stranger := &ftpUser{s: s, number: 1}, &ftpUser{s: s, number: 1} // one address, for one server
	user.startTLS()
	user.command("USER anonymous", 230)
	user.command("PBSZ 0", 200)
	user.command("PROT P", 200)
	session := stranger.startTLS()
	stranger.command("FEAT", 211) // the ticket arrives before the reply
	data, err := stranger.dial(user.passive())
	must(t, err)
	user.command("RETR 1", 150)
	transfer := tls.Client(data, session)
	if text, _ := io.ReadAll(transfer); len(text) > 0 {
		t.Errorf("the stranger got %q", text)
	}
	transfer.Close() // vsftpd waits for that
	user.command("", 522)
}
