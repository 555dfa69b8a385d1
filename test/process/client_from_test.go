//go:build linux

package process

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// startRealIP starts an nginx that answers with the client that real_ip_recursive finds, and at /told
// with the X-Forwarded-For that it got. It returns the address.
func startRealIP(t testing.TB) string {
	dir, addr := rig.Dir(t), rig.NewBlock(t).Listen()
	rig.Start(t, dir, tier.NeedProgram(t, "nginx"), "-p", dir, "-e", "stderr", "-c", rig.WriteFile(t, dir, "nginx.conf", `
daemon off; master_process off; pid nginx.pid; events {}
http {
	access_log off; keepalive_requests 100000000;
	client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
	set_real_ip_from 127.0.0.0/8; set_real_ip_from fd00::/8;
	real_ip_header X-Forwarded-For; real_ip_recursive on;
	server {
		listen `+addr+`;
		location / { return 200 $remote_addr; }
		location /told { return 200 $http_x_forwarded_for; }
	}
}`))
	dialAsCDN(t, addr).Close()
	return addr
}

// startBehindCDN starts a pen whose list cdn has the proxies that startRealIP trusts.
func startBehindCDN(t testing.TB, server, settings string) (_ *rig.Process, addr string) {
	dir, addr := rig.Dir(t), rig.NewBlock(t).Listen()
	text := fmt.Sprintf("acl cdn permit 127.0.0.0/8\nacl cdn permit fd00::/8\nlisten %s\nhttp\nserver web %s\n%s", addr, server, settings)
	return rig.Start(t, dir, rig.Pen(t), rig.AsRoot("-f", "-F", rig.WriteFile(t, dir, "pen.conf", text))...), addr
}

// cdnConn is a kept connection that carries the requests of many clients.
type cdnConn struct {
	net.Conn
	t  testing.TB
	in *bufio.Reader
}

func dialAsCDN(t testing.TB, addr string) *cdnConn {
	var conn net.Conn
	var err error
	poll.Until(t, time.Minute, func() bool { conn, err = net.Dial("tcp", addr); return err == nil }, func() string {
		return fmt.Sprint(err)
	})
	t.Cleanup(func() { conn.Close() })
	return &cdnConn{conn, t, bufio.NewReader(conn)}
}

func (c *cdnConn) send(path, fields string) *cdnConn {
	c.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprintf(c, "GET %s HTTP/1.1\r\nHost: a\r\n%s\r\n", path, fields)
	return c
}

func (c *cdnConn) receive() (status int, body string) {
	r, err := http.ReadResponse(c.in, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	return r.StatusCode, string(text)
}

// entryForms are the entries of X-Forwarded-For by their kind. N stands for a number. Only nginx
// accepts IPv4 in brackets or with leading zeros, so these are left out.
var entryForms = map[string][]string{
	"proxy":  {"127.0.1.N", "127.0.1.N:443", "fd00::N", "[FD00::N]:1", "::ffff:127.0.1.N"},
	"client": {"192.0.2.N", "192.0.2.N:65535", "2001:db8::N", "2001:0DB8:0:0:0:0:N:80", "[2001:db8::N]:80", "[::ffff:192.0.2.N]:80"},
	"junk":   {"unknown", "_N", "192.0.N", "192.0.256.N", "192.0.2.N:", "192.0.2.N:0", "192.0.2.N:65536", `"192.0.2.N"`, "192.0.2.N/24", "fe80::N%eth0", "[::N", "::N::"},
}

// drawForwardedFor returns header lines, and the kind of the entry that decides.
func drawForwardedFor(r *rand.Rand) (fields, decides string) {
	pick := func(from ...string) string { return from[r.IntN(len(from))] }
	decides = "none"
	for range r.IntN(4) {
		list := ""
		for range 1 + r.IntN(3) {
			kind := pick("proxy", "proxy", "proxy", "client", "client", "junk")
			if kind != "proxy" || decides == "none" {
				decides = kind
			}
			list += strings.ReplaceAll(pick(entryForms[kind]...), "N", fmt.Sprint(1+r.IntN(250))) + pick(", ", ", ", ",", " ", " ,, ")
		}
		fields += pick("X-Forwarded-For: ", "x-forwarded-for:") + pick(list, strings.TrimRight(list, ", ")) + "\r\n" + pick("", "X_Forwarded_For: 6.6.6.6\r\n")
	}
	return fields, decides
}

// Where junk decides, nginx takes the proxy after it for the client, and pen refuses the request.
func TestClientFromAgreesWithNginx(t *testing.T) {
	t.Parallel()
	server := startRealIP(t)
	_, addr := startBehindCDN(t, server, "client_from X-Forwarded-For cdn\n")
	nginx, pen, outcomes := dialAsCDN(t, server), dialAsCDN(t, addr), map[string]int{}
	for seed := range uint64(2000) {
		fields, decides := drawForwardedFor(rand.New(rand.NewPCG(seed, 0)))
		_, want := nginx.send("/", fields).receive()
		want = strings.TrimPrefix(want, "::ffff:")
		status, got := pen.send("/told", fields).receive()
		agrees := status == http.StatusOK && got == want
		if outcomes[decides]++; decides == "junk" {
			agrees = status == http.StatusBadRequest && (strings.HasPrefix(want, "127.") || strings.HasPrefix(want, "fd00:"))
		}
		if !agrees {
			t.Fatalf("%q: got %d %q, and nginx finds %s", fields, status, got, want)
		}
	}
	if t.Log(outcomes); len(outcomes) != len(entryForms)+1 {
		t.Error("some kind of entry has never decided")
	}
}

// BenchmarkClientFrom compares pen's CPU time for a request with and without client_from and
// request_rate. Two processes take turns, so that both meet the same noise. One operation is a turn of
// each, and the results are medians.
func BenchmarkClientFrom(b *testing.B) {
	const conns, rounds, clients = 32, 50, 1000
	for _, reuse := range []string{"http_reuse", "no http_reuse"} {
		b.Run(reuse, func(b *testing.B) {
			server := startRealIP(b)
			start := func(settings string) (turn func() float64) {
				p, addr := startBehindCDN(b, server, reuse+"\n"+settings)
				all := make([]*cdnConn, conns)
				for i := range all {
					all[i] = dialAsCDN(b, addr)
				}
				return func() float64 {
					before := cpuTimeOf(b, p)
					for range rounds {
						for _, c := range all {
							n := rand.IntN(clients)
							c.send("/", fmt.Sprintf("User-Agent: bench\r\nAccept: */*\r\nX-Forwarded-For: 198.18.%d.%d\r\n", n/256, n%256))
						}
						for _, c := range all {
							if status, body := c.receive(); status != http.StatusOK {
								b.Fatal(status, body)
							}
						}
					}
					return float64(cpuTimeOf(b, p)-before) / (conns * rounds)
				}
			}
			off, on := start(""), start("client_from X-Forwarded-For cdn\nrequest_rate 100000/1\n")
			results := map[string][]float64{}
			for b.Loop() {
				without, with := off(), on()
				for unit, value := range map[string]float64{"off-ns/request": without, "on-ns/request": with, "on/off": with / without} {
					results[unit] = append(results[unit], value)
				}
			}
			for unit, values := range results {
				slices.Sort(values)
				b.ReportMetric(values[len(values)/2], unit)
			}
		})
	}
}

func cpuTimeOf(t testing.TB, p *rig.Process) time.Duration {
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^p.Pid()<<3|2), &used); err != nil { // as clock_getcpuclockid names it
		t.Fatal(err)
	}
	return time.Duration(used.Nano())
}
