package firststart

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strings"

	"pen/internal/base/textfmt"
	"pen/internal/config"
	"pen/internal/host/instance"
	"pen/internal/host/program"
)

// serviceUser is who the unit runs pen as.
const serviceUser = "pen"

// printNextSteps prints what to type now: here, and for the other nodes.
func (d *dialog) printNextSteps(f *files, peers []config.Peer) {
	if d.lines != nil && f.start.oldState != "" {
		fmt.Fprintf(d.out, "\nwarning: %s has the state of an earlier pen, whose services can stay in force.\n", f.start.oldState)
		fmt.Fprintln(d.out, "If you no longer need that pen, stop it and empty that directory first.")
	}
	fmt.Fprintf(d.out, "\nWritten: %s. Start pen:\n\n  %s\n", textfmt.And(f.made), f.start.command)
	dir, names := filepath.Dir(f.path), []string{filepath.Base(f.path), f.key}
	if filepath.IsAbs(f.key) {
		dir, names = "/", []string{strings.TrimPrefix(f.path, "/"), strings.TrimPrefix(f.key, "/")}
	}
	dir = program.CommandLine(dir)
	there := program.CommandLine(fmt.Sprintf("mkdir -p %s && tar -C %[1]s -x && %s", dir, f.start.command))
	others := 0
	for _, p := range peers {
		if d.isOwn(p.Addr.Addr()) {
			continue
		}
		others++
		if others == 1 {
			fmt.Fprintf(d.out, "\nThe other nodes need %s and the key. Install pen there, then type here (whoever\n", filepath.Base(f.path))
			fmt.Fprint(d.out, "has the key can join, so copy it only over ssh):\n\n")
		}
		fmt.Fprintf(d.out, "  tar -C %s -c %s | ssh %s%s %s\n", dir, program.CommandLine(names...), f.start.login, p.Addr.Addr(), there)
	}
	if f.site != "" {
		fmt.Fprintf(d.out, "\nApply the services, now and after each change:\n\n  penctl %s apply %s\n", f.start.control, program.CommandLine(filepath.Join(filepath.Dir(f.path), siteName)))
	}
	what := "servers"
	if f.key != "" {
		what = "cluster"
	}
	fmt.Fprintf(d.out, "\nCheck the status:\n\n  penctl %s %s\n", f.start.control, what)
	if d.lines != nil && !f.start.bySystemd {
		fmt.Fprintf(d.out, "\npen runs in the background. To stop it: kill $(penctl %s pid)\n", f.start.control)
	}
}

// A start is how to start pen on the new file, and to reach it.
type start struct {
	command string // for a shell
	control string // the arguments of penctl
	login   string // what precedes the host in ssh's destination
	dataDir string // the data_dir beside the file, if command names one

	oldState  string // the instance's usual data_dir, if this start may use it and it is not empty
	bySystemd bool
}

// planStart returns the start through systemd if possible. With stored, it has the Unix socket and
// the data_dir that `penctl apply` needs. l has the settings of the file.
func planStart(inst instance.Name, file string, stored bool, l config.Local) start {
	s := start{control: inst.Socket(), login: "root@"}
	options := "-C " + inst.Socket()
	if inst != "" {
		s.control = "-i " + string(inst)
		options = "--instance " + string(inst)
	}
	isUnitsFile := file == inst.File(instance.ConfigDir)
	isRoot := os.Geteuid() == 0
	_, err := os.Stat("/run/systemd/system") // as sd_booted(3)
	switch {
	case err == nil && isUnitsFile:
		s.command = "systemctl enable --now " + inst.Unit()
		s.bySystemd = true
		s.oldState = oldState(inst)
	case isRoot && !isUnitsFile && isSetUp(inst): // or `apply` and `kill` would reach that pen
		// A start by root gives the data_dir to pen's user, so its name must be nobody else's.
		s.placeBeside(file, filepath.Base(file)+".", l, "-u", unprivilegedUser())
	case isRoot:
		s.oldState = oldState(inst)
		if stored && inst == "" && len(l.Peers) == 0 && l.DataDir == "" { // instances and clusters have a default
			options += " --data-dir " + inst.DataDir()
		}
		s.command = fmt.Sprintf("mkdir -p %s && pen -u %s %s -F %s", inst.RunDir(), unprivilegedUser(), options, program.CommandLine(file))
	case stored || inst != "": // a fixed port or state directory would be the same for all instances
		s.placeBeside(file, "", l)
		if stored {
			s.login = "" // as root, pen would refuse to open the control port
		}
	default:
		s.command = "pen -C 8888 -F " + program.CommandLine(file)
		s.control = "localhost:8888"
	}
	return s
}

// isSetUp reports whether the instance has a file, a socket or a state on this machine.
func isSetUp(inst instance.Name) bool {
	_, noFile := os.Lstat(inst.File(instance.ConfigDir))
	_, noSocket := os.Lstat(inst.Socket())
	return noFile == nil || noSocket == nil || oldState(inst) != ""
}

// oldState returns the instance's usual data_dir if there is anything in it, and otherwise "".
func oldState(inst instance.Name) string {
	if entries, _ := os.ReadDir(inst.DataDir()); len(entries) == 0 {
		return ""
	}
	return inst.DataDir()
}

// placeBeside plans a start with these options, and with the control socket in the directory of the
// file. The data_dir is there too, unless the settings l name one. Both names begin with prefix.
func (s *start) placeBeside(file, prefix string, l config.Local, options ...string) {
	socket := filepath.Join(filepath.Dir(file), prefix+"ctl")
	words := slices.Concat([]string{"pen"}, options, []string{"-C", socket})
	if l.DataDir == "" {
		s.dataDir = filepath.Join(filepath.Dir(file), prefix+"state")
		words = append(words, "--data-dir", s.dataDir)
	}
	s.command = program.CommandLine(append(words, "-F", file)...)
	s.control = program.CommandLine(socket)
}

// unprivilegedUser returns the user that a pen started by root should become.
func unprivilegedUser() string {
	if _, err := user.Lookup(serviceUser); err != nil {
		return "nobody"
	}
	return serviceUser
}
