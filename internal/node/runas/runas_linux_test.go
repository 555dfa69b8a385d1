package runas

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pen/internal/config"
	"pen/internal/host/program"
	"pen/internal/node/notify"
	"pen/test/lib/tier"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == HelperFlag {
		_ = RunHelper(os.Args[2:])
		return
	}
	m.Run()
}

// site is a directory of root with pen.conf, which includes sub/more.conf, which names sub/run.
type site struct {
	*testing.T
	*Client
	dir   string
	local *config.Local
}

func newSite(t *testing.T, script, more string) *site {
	tier.NeedRoot(t)
	t.Parallel()
	s := &site{T: t, dir: t.TempDir()}
	s.shell(`chmod 755 . ..; mkdir sub; printf '#!/bin/sh\n%s\n' "$1" >sub/run; chmod 755 sub/run
printf '%s\n' 'cluster shop' 'include sub/more.conf' "$2" >pen.conf
printf '%s\n' "track exec $PWD/sub/run a\x20b" 'track_run_as root' "notify $PWD/sub/run" 'notify_run_as nobody' >sub/more.conf`, script, more)
	s.local = &config.Local{File: filepath.Join(s.dir, "pen.conf")}
	statements, err := config.ParseFile(s.local.File)
	wants(t, err, "")
	for i := range statements {
		statements[i].Set(s.local)
	}
	s.Client = New(s.local)
	t.Cleanup(s.Close)
	return s
}

const patient = "track_timeout 600"

func (s *site) shell(script string, args ...string) {
	s.Helper()
	cmd := exec.Command("sh", append([]string{"-ec", "umask 022; " + script, "sh"}, args...)...)
	cmd.Dir = s.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		s.Fatalf("%s: %v: %s", script, err, out)
	}
}

func (s *site) track(out io.Writer) error {
	line := s.local.Tracking.Tracks[0]
	return s.Track(s.local)(s.Context(), &program.Command{File: line.Program(), Args: line.Args, Env: []string{"EXTRA=1"}, Output: out})
}

// wants fails the test unless err contains want; "" stands for no error.
func wants(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("got %v, want %q", err, want)
	}
}

func TestProgramsGetTheirUserAndOnlyValidValues(t *testing.T) {
	s := newSite(t, `echo "$(id -un) $USER $PWD $PEN_CLUSTER $# $* [$EXTRA$PEN_REASON]"; exit 3`, patient)
	var out strings.Builder
	if exit, ok := errors.AsType[program.ExitError](s.track(&out)); !ok || exit.ExitCode() != 3 {
		t.Errorf("got %v, want status 3", exit)
	}
	wants(t, s.Notify(s.local)(t.Context(), notify.Change{State: "fault", Term: 7, Reason: "a: \"$(b)\";\n*"}, &out), "exit status 3")
	wants(t, s.Notify(s.local)(t.Context(), notify.Change{State: "--help"}, &out), "unknown role")
	if got, want := out.String(), "root root / shop 1 a b []\nnobody nobody / shop 3 fault shop 7 [a: b]\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyRootMayBeAbleToWrite(t *testing.T) {
	for i, c := range []struct{ change, want string }{
		{"mv sub real; ln -s real/../real sub", ""},
		{"mv sub/run .; ln -s $PWD/run sub/run", ""},
		{"chmod g+w pen.conf", "chmod go-w"},
		{"chmod o+w sub/more.conf", "chmod go-w"},
		{"chmod 1757 sub/run", "chmod go-w"},
		{"chmod o+w ..", "chmod go-w"},
		{"chmod 1777 sub", "move it"},
		{"chown nobody sub/run", "belongs to user"},
		{"chown nobody sub", "belongs to user"},
		{": >empty; chown nobody empty; echo include empty >>pen.conf", "belongs to user"},
		{"mkdir -m 777 open; mv sub/run .; ln -s ../run open/run; ln -s ../open/run sub/run", "chmod go-w"},
		{"rm sub/run; ln -s run sub/run", "too many levels"},
		{"chmod a-x sub/run", "may not be run"},
		{"sed -i s/x20b/x20c/ sub/more.conf", "does not name this program"},
		{"sed -i /track_run_as/d sub/more.conf", "does not name this program"},
		{"echo secret >>pen.conf", "see pen --check"},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			s := newSite(t, "true", patient)
			s.shell(c.change)
			t.Log(c.change)
			wants(t, s.track(io.Discard), c.want)
			wants(t, s.Prepare(t.Context(), s.local), c.want)
			wants(t, append(Check(s.local), config.Problem{})[0].Err, c.want)
		})
	}
}

func TestScriptOfAnInterpreterIsChecked(t *testing.T) {
	s := newSite(t, "true", patient)
	s.shell("cp sub/run sh; : >script")
	e := entry{user: "root", file: s.dir + "/sh", args: []string{"-e", s.dir + "/script", "/dev/null"}}
	_, err := e.command()
	wants(t, err, "")
	s.shell("chmod o+w script")
	_, err = e.command()
	wants(t, err, "chmod go-w "+s.dir+"/script")
}

func TestEntriesLastUntilAReload(t *testing.T) {
	s := newSite(t, "true", patient)
	wants(t, s.Prepare(t.Context(), s.local), "")
	s.shell(": >sub/more.conf")
	wants(t, s.check(t.Context(), request{Check: numbers(s.local)[:1], Only: true}), "")
	wants(t, s.Notify(s.local)(t.Context(), notify.Change{State: "holder"}, io.Discard), "does not name this program")
	wants(t, s.track(io.Discard), "")
	s.shell("chmod o+w sub/run")
	wants(t, s.track(io.Discard), "chmod go-w")
}

func TestHelperReadsOnlyItsFiles(t *testing.T) {
	h := &helper{files: []string{t.TempDir() + "/*/pen.conf"}}
	for _, name := range []string{"..", "a/b"} {
		_, err := h.find(strings.Replace(h.files[0], "*", name, 1), 1)
		wants(t, err, "reads only")
	}
}

func TestOutputIsBounded(t *testing.T) {
	var out strings.Builder
	if err := newSite(t, "head -c 1000000 /dev/zero", patient).track(&out); err != nil || out.Len() != maxOutput {
		t.Errorf("got %d bytes and %v, want %d", out.Len(), err, maxOutput)
	}
}

func TestHelperKillsAtItsOwnLimit(t *testing.T) {
	err := newSite(t, "sleep 600", "track_timeout 0.2").track(io.Discard)
	if !strings.Contains(fmt.Sprint(err), context.DeadlineExceeded.Error()) { // on a stalled machine it never starts
		wants(t, err, "killed")
	}
}

func TestProgramEndsWithEitherProcess(t *testing.T) {
	s := newSite(t, `exec 3>"${0%/*}/fifo"; echo $PPID >&3; exec sleep 600`, patient)
	s.shell("mkfifo sub/fifo")
	for _, end := range []func(helper int){func(helper int) { syscall.Kill(helper, syscall.SIGKILL) }, func(int) { s.Close() }} {
		results := make(chan error, 3)
		for range 3 {
			go func() { results <- s.track(io.Discard) }()
		}
		if err := <-results; !errors.Is(err, syscall.EAGAIN) {
			t.Fatalf("the third of three runs got %v, want EAGAIN", err)
		}
		fifo, err := os.Open(filepath.Join(s.dir, "sub/fifo"))
		wants(t, err, "")
		var helper int
		_, err = fmt.Fscan(fifo, &helper)
		wants(t, err, "")
		end(helper)
		wants(t, <-results, "has ended")
		wants(t, <-results, "has ended")
		io.Copy(io.Discard, fifo) // until the program has gone
		fifo.Close()
	}
}

func FuzzHelperRunsNothingWithoutAFile(f *testing.F) {
	f.Add(`{"ID":1,"File":"a","Run":2,"Change":{"State":"holder"}}` + "\n" + `{"Check":[1],"Only":true}`)
	f.Fuzz(func(t *testing.T, requests string) {
		var out strings.Builder
		_ = serve(struct {
			io.ReadCloser
			io.Writer
		}{io.NopCloser(strings.NewReader(requests)), &out}, nil)
		for line := range strings.Lines(out.String()) {
			if !strings.Contains(line, `"Output":null,"Err":""`) && !strings.Contains(line, "reads only") {
				t.Errorf("got %s", line)
			}
		}
	})
}
