//go:build linux

package main

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"pen/test/lib/lab"
	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

func TestMain(m *testing.M) {
	if os.Getenv("PEN_DEMO") != "" {
		main()
		return
	}
	os.Exit(rig.Main(m))
}

// program is the demonstration in a process of its own.
type program struct {
	*exec.Cmd
	in  io.Writer
	out *bufio.Reader
}

func start(t *testing.T, as *syscall.SysProcAttr, args ...string) program {
	t.Helper()
	rig.NeedRoot(t)
	t.Parallel()
	p := program{Cmd: exec.Command("/proc/self/exe", append([]string{"-bin", rig.Bin(t)}, args...)...)}
	p.Env = append(os.Environ(), "PEN_DEMO=1")
	p.Stderr, p.SysProcAttr, p.Dir = os.Stderr, as, "/"
	out, err := p.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	p.out = bufio.NewReader(out)
	if p.in, err = p.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	late := time.AfterFunc(2*time.Minute, func() { p.Process.Signal(os.Interrupt) })
	t.Cleanup(func() {
		late.Stop()
		p.Process.Kill() // if it has not ended
	})
	return p
}

// left is what it has left behind.
func (p program) left() (all []string) {
	for _, pattern := range []string{"/run/netns/pen%d-*", "/run/pen-lab/pen%d-*"} {
		some, _ := filepath.Glob(fmt.Sprintf(pattern, p.Process.Pid))
		all = append(all, some...)
	}
	return all
}

// until reads until a line that contains text.
func (p program) until(t *testing.T, text string) string {
	t.Helper()
	var all strings.Builder
	for !strings.Contains(all.String(), text) {
		line, err := p.out.ReadString('\n')
		all.WriteString(line)
		if err != nil {
			t.Fatalf("no %q in:\n%s", text, all.String())
		}
	}
	return all.String()
}

func (p program) end(t *testing.T) string {
	t.Helper()
	rest, _ := io.ReadAll(p.out)
	if err := p.Wait(); err != nil {
		t.Errorf("it ended with %v after:\n%s", err, rest)
	}
	if left := p.left(); len(left) > 0 {
		t.Errorf("it has left %q", left)
	}
	return string(rest)
}

func TestEndsByItself(t *testing.T) {
	text := start(t, nil).end(t)
	for _, want := range []string{
		"stored_config", "health http", "NODE", "The long connection has outlived pen",
		"is started again", "Everything is removed.",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	if strings.Contains(text, "warning") {
		t.Errorf("its files cause a warning:\n%s", text)
	}
	if strings.Contains(text, "no standby could") {
		t.Errorf("it seems to deny that the connection has survived:\n%s", text)
	}
	if strings.Contains(text, "APPLIED") {
		t.Errorf("the table of nodes has all its columns, and is too wide:\n%s", text)
	}
	checkQuotation(t, text)
}

// readmeBlock returns the first block of the README that begins with the given text.
func readmeBlock(t *testing.T, begin string) string {
	t.Helper()
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	m := regexp.MustCompile("(?s)```\\w+\n(" + begin + ".*?)```").FindSubmatch(readme)
	if m == nil {
		t.Fatalf("the README has no block that begins with %q", begin)
	}
	return string(m[1])
}

// checkQuotation looks for the lines that the README quotes. Times and node numbers differ by run.
func checkQuotation(t *testing.T, output string) {
	t.Helper()
	varying := regexp.MustCompile(`pen\d|\d+ ms`)
	rest := varying.ReplaceAllString(output, "_")
	for line := range strings.Lines(readmeBlock(t, "site.conf is in force")) {
		_, after, found := strings.Cut(rest, varying.ReplaceAllString(line, "_"))
		if !found {
			t.Fatalf("the README quotes %q, which is not at that place in:\n%s", line, output)
		}
		rest = after
	}
}

func TestFilesAreTheREADMEs(t *testing.T) {
	if want := readmeBlock(t, "cluster ") + "web 8080\n"; penConf != want {
		t.Errorf("got pen.conf\n%s\nwant\n%s", penConf, want)
	}
	_, site, _ := strings.Cut(readmeBlock(t, "acme_account "), "redirect https\n\n") // the demo has no HTTPS to redirect to
	plain := regexp.MustCompile(`(?m)^acme.*\n`).ReplaceAllString(site, "")
	if want := strings.Replace(plain, "listen 443", "listen 80", 1); siteConf != want {
		t.Errorf("got site.conf\n%s\nwant\n%s", siteConf, want)
	}
}

func TestOnlyAGoodTakeoverIsASuccess(t *testing.T) {
	good := lab.Report{Gap: 40 * time.Millisecond, Clients: 200, AnsweredBy: []string{"pen1", "pen2"}}
	text, err := takeoverResult(good)
	if err != nil || !regexp.MustCompile(`(?s)^pen2 .* 40 ms.*All 200 `).MatchString(text) {
		t.Errorf("got %q, %v, want pen2, 40 ms and 200 clients", text, err)
	}
	for name, spoil := range map[string]func(*lab.Report){
		"no clients":       func(r *lab.Report) { r.Clients = 0 },
		"a client moved":   func(r *lab.Report) { r.Moved = 1 },
		"two holders":      func(r *lab.Report) { r.Overlap = time.Millisecond },
		"observer gave up": func(r *lab.Report) { r.Err = io.EOF },
	} {
		r := good
		spoil(&r)
		if text, err := takeoverResult(r); err == nil {
			t.Errorf("%s: got %q, want an error", name, text)
		}
	}
}

// TestKeep follows the hints from outside the demo's namespaces.
func TestKeep(t *testing.T) {
	for name, as := range map[string]*syscall.SysProcAttr{
		"root":   nil,
		"nobody": {Credential: &syscall.Credential{Uid: 65534, Gid: 65534}},
	} {
		t.Run(name, func(t *testing.T) {
			p := start(t, as, "-keep")
			text := p.until(t, "until Ctrl-C")
			find := func(pattern string) string {
				m := regexp.MustCompile(pattern).FindStringSubmatch(text)
				if m == nil {
					t.Fatalf("no %q in:\n%s", pattern, text)
				}
				return m[1]
			}
			url, socket := find(`page is at (http://127\.0\.0\.1:\d+/)`), find(`PENCTL=(\S+)`)
			penctl := func(command string) {
				cmd := exec.Command(filepath.Join(rig.Bin(t), "penctl"), strings.Fields(command)...)
				cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "PENCTL=" + socket, "EDITOR=sed -i s/web2/web9/"}
				cmd.SysProcAttr = as
				cmd.Dir = "/"
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Fatalf("penctl %s: %v\n%s", command, err, out)
				}
			}
			awaitPage(t, url, "<title>")
			penctl("edit")
			awaitPage(t, url+"api/v1", `"web9"`)
			penctl(find(`penctl (service site rebalance)`))
			if as != nil {
				checkShellFindsPenctl(t, as, find(`(export PATH.*)`), find(`(nsenter .*)`))
			}
			penctl("rollback")
			awaitPage(t, url+"api/v1", `"web2"`)

			checkToken(t, url, find(`the token (\S+)`))
			fmt.Fprintln(p.in, find(`(stop web\d)`))
			awaitPage(t, url+"api/v1", `"server_down"`)
			fmt.Fprintln(p.in, find(`(start web\d)`))
			fmt.Fprintln(p.in, find(`(unplug pen\d)`))
			awaitPage(t, url+"api/v1", `"last_move":{"from":"`+find(`unplug (pen\d)`))
			penctl("service site rebalance") // it needs a quorum
			fmt.Fprintln(p.in, find(`: (plug pen\d)`))

			// The relay has led to this node so far.
			pid, _ := strconv.Atoi(find(find(`socket of (pen\d)`) + `: (\d+)`))
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
				t.Fatal(err)
			}
			poll.Until(t, patience, func() bool { return syscall.Kill(pid, 0) != nil }, "the node still runs")
			awaitPage(t, url+"api/v1", `"web2"`)
			awaitPage(t, url+"api/v1", `"node_down","severe":false,"node":"`+find(`socket of (pen\d)`))
			fmt.Fprintln(p.in, "start", find(`socket of (pen\d)`))
			awaitPage(t, url+"api/v1", "3 of 3 alive")

			// An open page must not keep the demo from ending.
			live, err := http.Get(url + "live")
			if err != nil {
				t.Fatal(err)
			}
			defer live.Body.Close()
			p.Process.Signal(syscall.SIGINT)
			p.end(t)
		})
	}
}

func checkToken(t *testing.T, url, token string) {
	t.Helper()
	r, err := http.NewRequest(http.MethodPost, url+"api/v1/token", nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	reply, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		t.Errorf("signing in: %s", reply.Status)
	}
}

// checkShellFindsPenctl types two of the hints, and looks for penctl in the shell that the second starts.
func checkShellFindsPenctl(t *testing.T, as *syscall.SysProcAttr, export, enter string) {
	t.Helper()
	cmd := exec.Command("sh", "-c", export+"; "+enter)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "SHELL=/bin/sh"}
	cmd.Stdin = strings.NewReader("command -v penctl\n")
	cmd.SysProcAttr = as
	cmd.Dir = "/"
	out, err := cmd.CombinedOutput()
	if got, want := strings.TrimSpace(string(out)), filepath.Join(rig.Bin(t), "penctl"); got != want {
		t.Errorf("after %s: got %q and %v, want %q", enter, got, err, want)
	}
}

func awaitPage(t *testing.T, url, want string) {
	t.Helper()
	var got string
	contains := func() bool {
		response, err := http.Get(url)
		if err != nil {
			got = err.Error()
			return false
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body) // a part may suffice
		got = string(body)
		return strings.Contains(got, want)
	}
	poll.Until(t, patience, contains, func() string { return fmt.Sprintf("no %s at %s:\n%s", want, url, got) })
}

func TestWithoutRoot(t *testing.T) {
	for name, c := range map[string]struct {
		as   syscall.SysProcAttr
		want string
	}{
		"nobody": {
			syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}},
			"It cannot show.*site.conf is in force.*is killed now.*All 200 clients kept.*Everything is removed",
		},
		// The kernel refuses a further user namespace to a user who is not mapped in the present one.
		"no user namespaces": {
			syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER},
			"user namespaces are forbidden.*a single node instead.*Server 1 is stopped",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if text := start(t, &c.as).end(t); !regexp.MustCompile("(?s)" + c.want).MatchString(text) {
				t.Errorf("no %q in:\n%s", c.want, text)
			}
		})
	}
}

// Whatever goes on, Ctrl-C ends it and nothing is left.
func TestInterrupt(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	for name, at := range map[string]string{"during the start": "Three nodes", "during the fault": "is killed now", "at the end": "until Ctrl-C"} {
		t.Run(name, func(t *testing.T) {
			p := start(t, nil, "-keep")
			p.until(t, at)
			if len(p.left()) == 0 {
				t.Fatal("it has made no namespaces: nothing is tried")
			}
			p.Process.Signal(syscall.SIGINT)
			if rest := p.end(t); !strings.Contains(rest, "Everything is removed.") {
				t.Errorf("it ended with:\n%s", rest)
			}
		})
	}
}
