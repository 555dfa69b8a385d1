//go:build linux

package process

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// lenientServers keep their connections, ignore the method, and leave request bodies unread. As far as
// each can, it takes its status from X-Status and its body from the hexadecimal X-Body, states no
// length if the request has X-Stream, and miscounts it as X-Length says. With X-Pause it pauses before
// the body, and with status 401 it asks for an NTLM login. Each appends every request's X-Forwarded-For
// to dir/clients.log.
var lenientServers = map[string]func(t *testing.T, dir, addr string){
	"nginx": func(t *testing.T, dir, addr string) {
		startNginxWith(t, dir, `log_format clients $http_x_forwarded_for;
			server {
				listen `+addr+`;
				access_log clients.log clients;
				error_page 405 =200 /;
				if ($http_x_status = 101) { return 101; }
				if ($http_x_status = 204) { return 204; }
				if ($http_x_status = 403) { return 403; }
				return 200 page;
			}`)
	},
	"Apache": func(t *testing.T, dir, addr string) {
		must(t, os.Chmod(dir, 0o755))
		must(t, os.Mkdir(filepath.Join(dir, "ROOT"), 0o755))
		startApacheWith(t, dir, addr, `LoadModule alias_module /usr/lib/apache2/modules/mod_alias.so
			LoadModule cgi_module /usr/lib/apache2/modules/mod_cgi.so
			LoadModule http2_module /usr/lib/apache2/modules/mod_http2.so
			Protocols h2c http/1.1
			CustomLog clients.log %{X-Forwarded-For}i
			ScriptAliasMatch .* `+copyApp(t, dir, "app.cgi"))
	},
	"Go": func(t *testing.T, dir, addr string) {
		listener, err := net.Listen("tcp", addr)
		must(t, err)
		log, err := os.OpenFile(filepath.Join(dir, "clients.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
		must(t, err)
		t.Cleanup(func() { log.Close() })
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: lenientHandler(log)}}
		server.Start()
		t.Cleanup(server.Close)
	},
	"Node": func(t *testing.T, dir, addr string) {
		rig.Start(t, dir, tier.NeedProgram(t, "node"), copyApp(t, dir, "app.js"), addr)
	},
	"gunicorn": func(t *testing.T, dir, addr string) {
		copyApp(t, dir, "app.py")
		rig.Start(t, dir, tier.NeedProgram(t, "gunicorn"), "--threads", "8", "--keep-alive", "30", "--bind", addr, "app:app")
	},
}

// copyApp copies a program of testdata/lenient to dir, where every user may run it.
func copyApp(t *testing.T, dir, name string) (path string) {
	text, err := os.ReadFile(filepath.Join("testdata", "lenient", name))
	must(t, err)
	path = rig.WriteFile(t, dir, name, string(text))
	must(t, os.Chmod(path, 0o755))
	return path
}

func lenientHandler(log io.Writer) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintln(log, r.Header.Get("X-Forwarded-For"))
		status, _ := strconv.Atoi(r.Header.Get("X-Status"))
		w.WriteHeader(cmp.Or(status, http.StatusOK))
		if r.Header.Get("X-Stream") != "" {
			_ = http.NewResponseController(w).Flush() // the client may have gone
		}
		body, _ := hex.DecodeString(r.Header.Get("X-Body"))
		w.Write(body)
	}
}

// lures returns requests that try to make pen pass a client's next bytes on unparsed. "|" ends a line,
// and LENGTH stands for the length of those next bytes.
func lures() []string {
	const (
		connect = "CONNECT a:80 HTTP/1.1|Host: a:80|"
		offer   = "Connection: Upgrade|Upgrade: websocket|"
		upgrade = "GET / HTTP/1.1|Host: a|" + offer
		h2c     = "GET / HTTP/1.1|Host: a|Connection: Upgrade, HTTP2-Settings|HTTP2-Settings: AAMAAABk|Upgrade: "
		body    = "Content-Length: LENGTH||"
	)
	// pageAfter completes a request for a page that looks like a response, as an uploaded file may.
	pageAfter := func(request, page string) string {
		page = strings.ReplaceAll(page, "|", "\r\n")
		return request + " / HTTP/1.1|Host: a|X-Body: " + hex.EncodeToString([]byte(page)) + "|"
	}
	const (
		accepted = "HTTP/1.1 200 OK||"
		switched = "HTTP/1.1 101 Switching Protocols|Connection: Upgrade|Upgrade: websocket||"
	)
	return []string{
		// A successful response to CONNECT.
		connect + "|",
		connect + "X-Body: 41||",
		connect + "X-Stream: 1||",
		connect + "X-Status: 204||",
		connect + "X-Status: 205|X-Stream: 1||",
		"CONNECT / HTTP/1.1|Host: a||",
		"CONNECT / HTTP/1.1|Host: a|X-Stream: 1||",
		"CONNECT / HTTP/1.0|Host: a|Connection: keep-alive||",
		"CONNECT / HTTP/1.0|Host: a|Connection: keep-alive|X-Stream: 1||",

		// Status 101.
		upgrade + "|",
		upgrade + "X-Status: 403||",
		upgrade + "X-Status: 101||",
		upgrade + "X-Status: 101|X-Stream: 1||",
		h2c + "h2c||",
		h2c + "websocket, h2c||",
		h2c + "websocket|Upgrade: H2C||",

		// Bytes that pass for either of these responses.
		pageAfter("HEAD", accepted) + "|" + connect + "|",
		pageAfter("HEAD", switched) + "|" + upgrade + "|",
		pageAfter("HEAD", accepted) + "Authorization: NTLM AAAA||" + connect + "|",
		pageAfter("GET", accepted) + "X-Status: 304||" + connect + "|",
		pageAfter("GET", switched) + "X-Status: 204||" + upgrade + "|",
		pageAfter("GET", switched) + "X-Length: 0||" + upgrade + "|",
		pageAfter("GET", switched) + "X-Status: 103|" + offer + "|",
		upgrade + "X-Status: 401||" + pageAfter("HEAD", switched) + "X-Pause: 1|" + offer + "|" + upgrade + "|",

		// A body that the server leaves unread.
		"GET / HTTP/1.1|Host: a|" + body,
		"HEAD / HTTP/1.1|Host: a|" + body,
		"OPTIONS * HTTP/1.1|Host: a|" + body,
		"TRACE / HTTP/1.1|Host: a|" + body,
		"POST / HTTP/1.1|Host: a|X-Status: 403|" + body,
		"POST / HTTP/1.1|Host: a|X-Status: 403|Expect: 100-continue|" + body,
		"POST / HTTP/1.1|Host: a|Expect: other|" + body,
		"POST / HTTP/1.1|Host: a|Sec-WebSocket-Key1: 1|" + body,
		"POST / HTTP/1.0|Host: a|Connection: keep-alive|" + body,
		upgrade + body,
		connect + body,
	}
}

// forge sends a lure, and then a request that claims to come from client. With pipelined, it does not
// wait for a response in between. It returns all that it has received.
func forge(addr, lure, client string, pipelined bool) ([]byte, error) {
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	forged := "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\nX-Forwarded-For: " + client + "\r\n\r\n"
	lure = strings.NewReplacer("|", "\r\n", "LENGTH", strconv.Itoa(len(forged))).Replace(lure)
	var received bytes.Buffer
	sendAndListen := func(text string) {
		io.WriteString(conn, text)
		conn.SetReadDeadline(time.Now().Add(time.Second))
		_, _ = received.ReadFrom(conn) // a reset and the deadline both end the exchange
	}
	if pipelined {
		sendAndListen(lure + forged)
	} else {
		sendAndListen(lure)
		sendAndListen(forged)
	}
	return received.Bytes(), nil
}

func TestNoWebServerTakesRequestsThatPenHasNotRead(t *testing.T) {
	for name, start := range lenientServers {
		for _, settings := range []string{"", "http_reuse"} {
			t.Run(strings.TrimSpace(name+" "+settings), func(t *testing.T) {
				t.Parallel()
				dir, server := rig.Dir(t), rig.NewBlock(t).Listen()
				start(t, dir, server)
				_, front := startBehindCDN(t, server, "http_connect\n"+settings+"\n") // without it, no CONNECT gets that far
				dialAsCDN(t, server).send("/", "").receive()
				if got, _ := dialAsCDN(t, front).send("/", "").receive(); got != http.StatusOK {
					t.Fatalf("got status %d for an ordinary request, want 200", got)
				}
				claims := tryLures(t, front)
				log := awaitLogged(t, dir, server)
				for client, lure := range claims {
					if strings.Contains(log, client+"\n") {
						t.Errorf("the server got the client's own X-Forwarded-For after %s", lure)
					}
				}
			})
		}
	}
}

// tryLures sends every lure to addr, and returns their descriptions by the client that each has claimed
// to be.
func tryLures(t *testing.T, addr string) (claims map[string]string) {
	claims = map[string]string{}
	var clients sync.WaitGroup
	for _, lure := range lures() {
		for _, pipelined := range []bool{false, true} {
			client := fmt.Sprintf("192.0.2.%d", len(claims)+1)
			claims[client] = fmt.Sprintf("%q (pipelined: %t)", lure, pipelined)
			clients.Go(func() {
				got, err := forge(addr, lure, client, pipelined)
				switched := bytes.HasPrefix(got, []byte("HTTP/1.1 101")) && bytes.Contains(got, []byte("Upgrade: h2c\r\n"))
				if err != nil || switched {
					t.Errorf("%q: got %q, %v, want no switch to HTTP/2", lure, got, err)
				}
			})
		}
	}
	clients.Wait()
	return claims
}

// awaitLogged returns a server's log, once it has shown that it would list a forged address.
func awaitLogged(t *testing.T, dir, server string) (log string) {
	const direct = "198.51.100.1"
	dialAsCDN(t, server).send("/", "X-Forwarded-For: "+direct+"\r\n").receive()
	poll.Until(t, rig.Patience, func() bool {
		text, _ := os.ReadFile(filepath.Join(dir, "clients.log"))
		log = string(text)
		return strings.Contains(log, direct+"\n")
	}, func() string { return "the log lacks a request that went around pen: " + log })
	return log
}
