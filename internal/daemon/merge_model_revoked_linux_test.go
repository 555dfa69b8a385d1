package daemon

import (
	"crypto/tls"
	"io"
	"strings"
	"time"

	"pgregory.net/rapid"

	"pen/test/lib/rig"
)

// The model of revocations: while the service exists, it refuses exactly the clients in the newest lists
// that pen has been given.

const staffSite = "service staff / listen 127.0.0.2:$PORT1 / http / respond 200 / ssl_certificate a.pem / " +
	"ssl_client_certificate require / ssl_ca_file clients.pem / ssl_crl_file revoked.pem"

// admits reports whether the service of staffSite answers a client.
func (w *world) admits(client *tls.Config) bool {
	c, err := tls.Dial("tcp", w.expand("127.0.0.2:$PORT1"), client)
	if err != nil {
		w.t.Fatal(err) // with TLS 1.3 a refusal comes later
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(rig.Patience))
	io.WriteString(c, "GET / HTTP/1.0\r\n\r\n")
	n, _ := c.Read(make([]byte, 1))
	return n > 0
}

// A modelList is the newest list of one CA and distribution point, which has one client.
type modelList struct {
	ca      *rig.Authority
	point   string
	number  int
	client  *tls.Config
	revoked bool
	text    string // empty: the CA has none yet
}

func (l *modelList) issue(revoked bool) {
	l.number, l.revoked = l.number+1, revoked
	if l.text = l.ca.CRL(l.point, l.number); revoked {
		l.text = l.ca.CRL(l.point, l.number, l.client)
	}
}

type modelLists []*modelList

// newModelLists returns two partitions with their own numbers, and the list of a second CA.
func newModelLists(w *world) modelLists {
	a, b := rig.NewAuthority(w.t, "a"), rig.NewAuthority(w.t, "b")
	w.put("clients.pem", a.PEM()+b.PEM())
	return modelLists{{ca: a, point: "1", number: 1 << 20}, {ca: a, point: "2"}, {ca: b}}
}

func (all modelLists) file() string {
	var text strings.Builder
	for _, l := range all {
		text.WriteString(l.text)
	}
	return text.String()
}

// beginLists gives each list a new client, and writes a local file without the last list.
func (r *ruleTrial) beginLists() {
	for _, l := range r.lists {
		l.client = l.ca.Client()
		l.issue(false)
	}
	r.lists[len(r.lists)-1].text, r.staff = "", true
	r.w.put("revoked.pem", r.lists.file())
}

// revoke revokes a client by replace, or releases it again.
func (r *ruleTrial) revoke() {
	l := r.lists[rapid.IntRange(0, len(r.lists)-1).Draw(r.t, "list")]
	if r.current().staff {
		l.issue(!l.revoked)
		r.touched = append(r.touched, l)
		r.check("renew", r.current(), r.w.onSocket("replace -", oneFile(0, "revoked.pem", r.lists.file())))
	}
}

func (r *ruleTrial) checkClients() {
	for _, l := range r.touched {
		if r.w.admits(l.client) == l.revoked {
			r.t.Fatalf("the client of list %q is admitted: %t, and revoked: %[2]t", l.point, l.revoked)
		}
	}
}
