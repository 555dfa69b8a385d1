//go:build linux

package imported

import (
	"bufio"
	"crypto/tls"
	"encoding/binary"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// A reply is what a server does with each connection.
type reply func(net.Conn)

// turns sends the first text at once, and each other one after the client has sent something.
func turns(texts ...string) reply {
	return func(c net.Conn) {
		for i, text := range texts {
			if i > 0 {
				c.Read(make([]byte, 4096))
			}
			io.WriteString(c, text)
		}
	}
}

func httpReply(status int) reply {
	return turns("", fmt.Sprintf("HTTP/1.0 %d Status\r\nContent-Length: 0\r\n\r\n", status))
}

// needsHeader answers with status 403 unless the request has that header.
func needsHeader(name, value string) reply {
	return func(c net.Conn) {
		status := 403
		if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil && slices.Equal(r.Header[name], []string{value}) {
			status = 200
		}
		fmt.Fprintf(c, "HTTP/1.0 %d Status\r\nContent-Length: 0\r\n\r\n", status)
	}
}

func overTLS(config *tls.Config, inner reply) reply {
	return func(c net.Conn) {
		if secured := tls.Server(c, config); secured.Handshake() == nil {
			inner(secured)
		}
	}
}

func mysqlPacket(number byte, data string) string {
	return string([]byte{byte(len(data)), 0, 0, number}) + data
}

// mysqlReply greets, and gives one answer to the login and to a query.
func mysqlReply(answer string) reply {
	const greeting = "\x0a8.0.36\x00\x01\x00\x00\x00abcdefgh\x00\xff\xf7\x21\x02\x00\xff\x81\x15" +
		"\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00ijklmnopqrst\x00mysql_native_password\x00"
	return turns(mysqlPacket(0, greeting), mysqlPacket(2, answer), mysqlPacket(1, answer))
}

// postgresReply declines TLS, and answers the startup message with one message.
func postgresReply(kind byte, data string) reply {
	const tlsRequest = "\x00\x00\x00\x08\x04\xd2\x16\x2f"
	return func(c net.Conn) {
		got := make([]byte, 4096)
		if n, _ := c.Read(got); string(got[:n]) == tlsRequest {
			io.WriteString(c, "N")
			c.Read(got)
		}
		head := binary.BigEndian.AppendUint32([]byte{kind}, uint32(4+len(data)))
		io.WriteString(c, string(head)+data)
	}
}

func ldapReply(result byte) reply {
	return turns("", "\x30\x0c\x02\x01\x01\x61\x07\x0a\x01"+string([]byte{result})+"\x04\x00\x04\x00")
}

// A protocol has the replies of a server that works, of one that refuses the check, and of one that
// can serve nobody.
type protocol struct{ success, refusal, failure reply }

// servers adds a TLS alert and another protocol, and names the replies.
func (p protocol) servers() map[string]reply {
	return map[string]reply{
		"success": p.success,
		"refusal": p.refusal,
		"failure": p.failure,
		"alert":   turns("\x15\x03\x03\x00\x02\x02\x28"),
		"other":   turns("SSH-2.0-server\r\n"),
	}
}

// A checkCase is a check of haproxy, with the servers that pass it and its import, in alphabetical order.
type checkCase struct {
	name          string
	lines         string // with "; " between them
	protocol      protocol
	haproxy, ours string
}

func checkCases() []checkCase {
	pair := certificateFor("server.test")
	anyName := &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(pair, pair))}}
	noName := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return nil, errors.New("unknown name") }}
	var (
		web   = protocol{httpReply(200), httpReply(403), httpReply(503)}
		https = protocol{overTLS(anyName, web.success), overTLS(noName, web.success), turns()}
		picky = protocol{needsHeader("Accept", "a/b, c/d"), needsHeader("Accept", "*/*"), web.failure}
		mysql = protocol{
			mysqlReply("\x00\x00\x00\x02\x00\x00\x00"),
			mysqlReply("\xff\x15\x04#28000Access denied"),
			turns(mysqlPacket(0, "\xff\x10\x04Too many connections")),
		}
		postgres = protocol{
			postgresReply('R', "\x00\x00\x00\x05salt"),
			postgresReply('E', "SFATAL\x00C28000\x00Mpg_hba.conf rejects the user\x00\x00"),
			postgresReply('E', "SFATAL\x00C57P03\x00Mstarting up\x00\x00"),
		}
		redis = protocol{turns("", "+PONG\r\n"), turns("", "-NOAUTH log in\r\n"), turns("", "-LOADING wait\r\n")}
		smtp  = protocol{turns("220 a\r\n", "250 a\r\n", "221 bye\r\n"), turns("220 a\r\n", "550 not you\r\n"), turns("421 busy\r\n")}
		ldap  = protocol{ldapReply(0), ldapReply(48), ldapReply(52)}
		text  = protocol{turns("", "ready\n"), turns("", "denied\n"), turns()}
	)
	const (
		all     = "alert failure other refusal success"
		lenient = "refusal success"
		strict  = "success"
		withTLS = "default-server check-ssl verify none; "
	)
	return []checkCase{
		{"connect", "", text, all, all},
		{"handshake", withTLS, https, strict, strict},
		{"httpchk", "option httpchk GET /", web, strict, strict},
		{"httpchk with a header", `option httpchk; http-check send hdr Accept "a/b, c/d"`, picky, strict, strict},
		{"httpchk over TLS", withTLS + "option httpchk GET /", https, strict, strict},
		{"ssl-hello-chk", "option ssl-hello-chk", https, "alert refusal success", all},
		{"ssl-hello-chk with a stray rule", "option ssl-hello-chk; tcp-check expect string SSH-", https, "alert refusal success", all},
		{"mysql-check", "option mysql-check", mysql, lenient, lenient},
		{"mysql-check with a user", "option mysql-check user probe", mysql, strict, lenient},
		{"pgsql-check", "option pgsql-check user probe", postgres, strict, lenient},
		{"redis-check", "option redis-check", redis, strict, strict},
		{"smtpchk", "option smtpchk", smtp, strict, strict},
		{"ldap-check", "option ldap-check", ldap, strict, lenient},
		{"tcp-check without rules", "option tcp-check", text, all, all},
		{"tcp-check with texts", `option tcp-check; tcp-check send state\n; tcp-check expect string ready`, text, strict, strict},
		{"tcp-check of HTTP", `option tcp-check; tcp-check send GET\ /\ HTTP/1.0\r\n\r\n; tcp-check expect rstring ^HTTP/1..\ 200`, web, strict, strict},
		{"tcp-check of Redis", `option tcp-check; tcp-check send PING\r\n; tcp-check expect string +PONG`, redis, strict, strict},
		{"external-check", "option external-check; external-check command /bin/false", text, "", all},
	}
}

const checksFile = `listen checked
mode tcp
timeout connect 5s
timeout client 40s
timeout server 40s
timeout check 5s
bind %s
default-server check inter 200ms rise 1 fall 1
%s
`

func TestHaproxyChecksAgreeOrTheImportWarns(t *testing.T) {
	haproxy := tier.NeedProgram(t, "haproxy")
	for _, c := range checkCases() {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			c.run(t, haproxy)
		})
	}
}

func (c checkCase) run(t *testing.T, haproxy string) {
	dir, block := rig.Dir(t), rig.NewBlock(t)
	lines, servers := strings.Split(c.lines, "; "), c.protocol.servers()
	for i, name := range slices.Sorted(maps.Keys(servers)) {
		addr := block.Addr(11+i, serverPort)
		servers[name].listen(t, addr)
		lines = append(lines, "server "+name+" "+addr)
	}
	file := func(front int) string {
		return fmt.Sprintf(checksFile, block.Addr(front, rig.ListenPort), strings.Join(lines, "\n"))
	}

	rig.WriteFile(t, dir, "old.cfg", file(2))
	imported, report := runPen(t, dir, 1, "--import", "old.cfg")
	warns := strings.Contains(report, ": warning: option ") || strings.Contains(report, ": danger: option ")
	if c.haproxy != c.ours && !warns {
		t.Errorf("%q pass haproxy's check and %q the imported one, but the import does not warn:\n%s", c.haproxy, c.ours, report)
	}

	statistics, metrics := block.Addr(1, rig.ControlPort), block.Addr(2, rig.ControlPort)
	rig.WriteFile(t, dir, "haproxy.cfg", "global\nnbthread 1\nmaxconn 200\nexternal-check\ninsecure-fork-wanted\nstats socket "+statistics+"\n"+file(1))
	rig.WriteFile(t, dir, "pen.conf", "metrics "+metrics+"\n"+unresolvedLine.ReplaceAllString(imported, ""))
	old := rig.Start(t, dir, haproxy, "-db", "-f", "haproxy.cfg")
	ours := rig.Start(t, dir, pen(t), rig.AsRoot("-f", "-F", "pen.conf")...)
	await := func(p *rig.Process, want string, verdicts func() map[string]bool) {
		var got map[string]bool
		agrees := func() bool {
			got = verdicts()
			return len(got) == len(servers) && passing(got) == want
		}
		poll.Expect(t, patience, agrees, func() string {
			return fmt.Sprintf("%s: got the verdicts %v, want only %q to pass\n%s\n%s", p.Cmd.Path, got, want, imported, p.Stderr())
		})
	}
	await(old, c.haproxy, func() map[string]bool { return verdictsOfHaproxy(statistics) })
	await(ours, c.ours, func() map[string]bool { return verdictsOfPen(metrics, strings.Contains(imported, "\nhealth ")) })
}

func (r reply) listen(t *testing.T, addr string) {
	l := must(net.Listen("tcp", addr))
	t.Cleanup(func() { l.Close() })
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go r.serve(c.(*net.TCPConn))
		}
	}()
}

func (r reply) serve(c *net.TCPConn) {
	defer c.Close()
	c.SetDeadline(time.Now().Add(patience))
	r(c)
	c.CloseWrite()
	io.Copy(io.Discard, c) // a close with unread data is a reset, which could overtake the reply
}

func passing(verdicts map[string]bool) string {
	names := slices.Sorted(maps.Keys(verdicts))
	return strings.Join(slices.DeleteFunc(names, func(name string) bool { return !verdicts[name] }), " ")
}

// verdictsOfHaproxy says whether each server has passed its last check. It omits those without a
// result, and those whose check has timed out, which only a stall of the machine can cause.
func verdictsOfHaproxy(statistics string) map[string]bool {
	table, _ := rig.Ask(statistics, "show stat")
	rows, _ := csv.NewReader(strings.NewReader(table)).ReadAll()
	verdicts := map[string]bool{}
	for _, row := range rows {
		name := row[slices.Index(rows[0], "svname")]
		switch strings.TrimPrefix(row[slices.Index(rows[0], "check_status")], "* ") {
		case "L4OK", "L6OK", "L7OK":
			verdicts[name] = true
		case "L6RSP", "L7RSP", "L7STS", "PROCERR":
			verdicts[name] = false
		}
	}
	return verdicts
}

// verdictsOfPen says whether each server is up. If the service has a check, it omits the servers
// whose first result may not have been applied.
func verdictsOfPen(metrics string, hasCheck bool) map[string]bool {
	page, _ := rig.Send(metrics, "GET /metrics HTTP/1.0\r\n\r\n")
	checks := map[string]int{}
	for _, m := range checkCount.FindAllStringSubmatch(page, -1) {
		checks[m[1]] = must(strconv.Atoi(m[2]))
	}
	verdicts := map[string]bool{}
	for _, m := range serverInfo.FindAllStringSubmatch(page, -1) {
		name, labels := m[1], m[2]
		down := regexp.MustCompile(`(?m)^pen_server_down\{` + regexp.QuoteMeta(labels) + `.*\} 1$`)
		if !hasCheck || checks[labels] >= 2 {
			verdicts[name] = !down.MatchString(page)
		}
	}
	return verdicts
}
