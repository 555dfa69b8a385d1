//go:build linux

package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/rig"
	"pen/test/lib/tier"
)

// crashingApp notes each request for /crash in orders.log, and kills its worker before it responds.
const crashingApp = `
import os, signal

def app(environ, start_response):
    if environ["PATH_INFO"] == "/crash":
        environ["wsgi.input"].read()
        with open("orders.log", "a") as log:
            print("order", file=log)
        os.kill(os.getpid(), signal.SIGKILL)
    start_response("200 OK", [("Content-Length", "0")])
    return []
`

// javaPost prints the status of a POST by HttpURLConnection, which repeats it after a close.
const javaPost = `
public class Post {
	public static void main(String[] args) throws Exception {
		var c = (java.net.HttpURLConnection) new java.net.URI(args[0]).toURL().openConnection();
		c.setDoOutput(true);
		c.getOutputStream().write('x');
		System.out.print(c.getResponseCode());
	}
}`

const pythonPost = `
import http.client, sys, urllib.parse
url = urllib.parse.urlsplit(sys.argv[1])
c = http.client.HTTPConnection(url.netloc)
c.request("POST", url.path, "x")
print(c.getresponse().status, end="")
`

func TestRealClientsGetAStatusWhenGunicornFails(t *testing.T) {
	d := place(t)
	rig.WriteFile(t, d.dir, "app.py", crashingApp)
	server := rig.Start(t, d.dir, tier.NeedProgram(t, "gunicorn"), "--bind", d.backendAddr(0), "app:app")
	dialAsCDN(t, d.backendAddr(0)).send("/", "").receive()
	site := fmt.Sprintf("listen %s\nhttp\ntimeout 1\nserver app %s\n", d.block.Listen(), d.backendAddr(0))
	d.start("-F", rig.WriteFile(t, d.dir, "pen.conf", site))

	curl := []string{tier.NeedProgram(t, "curl"), "-s", "-o", os.DevNull, "-w", "%{http_code}", "-d", "x"}
	clients := map[string][]string{
		"curl":         curl,
		"curl, HTTP/2": append([]string{curl[0], "--http2-prior-knowledge"}, curl[1:]...),
		"Python":       {tier.NeedProgram(t, "python3"), "-c", pythonPost},
		"Java":         {tier.NeedProgram(t, "java"), "-XX:TieredStopAtLevel=1", rig.WriteFile(t, d.dir, "Post.java", javaPost)},
	}
	expect := func(want string) {
		t.Helper()
		for name, argv := range clients {
			client := exec.Command(argv[0], argv[1:]...)
			client.Args = append(client.Args, "http://"+d.block.Listen()+"/crash")
			if got, err := client.CombinedOutput(); string(got) != want {
				t.Errorf("%s: got %q, %v, want status %s", name, got, err, want)
			}
		}
	}

	expect("502")
	orders, err := os.ReadFile(filepath.Join(d.dir, "orders.log"))
	if got := strings.Count(string(orders), "order"); got != len(clients) {
		t.Errorf("got %d orders, %v, want one from each of %d clients", got, err, len(clients))
	}

	server.Signal(syscall.SIGTERM)
	server.Wait(rig.Patience)
	expect("503")
}
