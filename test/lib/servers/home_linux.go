package servers

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"pen/test/lib/rig"
)

// A Home is a directory for a server, which runs as nobody: some refuse to be root.
type Home struct {
	testing.TB
	Dir string
}

// NewHome returns a Home that is removed when the test ends. The test needs the program.
func NewHome(t testing.TB, program string) *Home {
	t.Helper()
	rig.Need(t, find(program) != "", program+" (.ci/peers installs it)")
	dir, err := os.MkdirTemp("", "health")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	h := &Home{t, dir}
	h.Own(dir)
	return h
}

// find returns the path of a program, "" if it is not installed.
func find(program string) string {
	if path, err := exec.LookPath(program); err == nil {
		return path
	}
	// Debian keeps these out of the path, since there may be several versions.
	if all, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + program); len(all) > 0 {
		return all[len(all)-1]
	}
	return ""
}

// Own gives a file to the user that the server runs as.
func (h *Home) Own(name string) {
	h.Helper()
	if os.Geteuid() == 0 {
		if err := os.Chown(name, nobody, nobody); err != nil {
			h.Fatal(err)
		}
	}
}

const nobody = 65534

// File writes a file and returns its path; {dir} in the text is the directory. The braces keep it from
// occurring in the base64 of a random certificate.
func (h *Home) File(name, text string) string {
	h.Helper()
	name = filepath.Join(h.Dir, name)
	if err := os.WriteFile(name, []byte(h.expand(text)), 0o700); err != nil {
		h.Fatal(err)
	}
	h.Own(name)
	return name
}

func (h *Home) expand(text string) string { return strings.ReplaceAll(text, "{dir}", h.Dir) }

// Command returns a command that runs there, as that user; {dir} in args is the directory.
func (h *Home) Command(program string, args ...string) *exec.Cmd {
	for i := range args {
		args[i] = h.expand(args[i])
	}
	cmd := exec.Command(find(program), args...)
	cmd.Dir = h.Dir
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + h.Dir, "LC_ALL=C"}
	if os.Geteuid() == 0 {
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	return cmd
}

// Run runs a program to its end, and returns its output.
func (h *Home) Run(program string, args ...string) string {
	h.Helper()
	out, err := h.Command(program, args...).CombinedOutput()
	if err != nil {
		h.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

// Start runs a server until the test ends, or until it is killed.
func (h *Home) Start(program string, args ...string) *rig.Process {
	h.Helper()
	p := rig.StartCmd(h, h.Dir, h.Command(program, args...))
	h.Cleanup(func() {
		if h.Failed() {
			h.Logf("%s: %s%s", program, p.Stdout(), p.Stderr())
		}
	})
	return p
}
