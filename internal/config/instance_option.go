package config

import (
	"cmp"
	"slices"

	"pen/internal/host/instance"
)

// setInstance reads the value of --instance.
func (a *arguments) setInstance(value string) {
	name, err := instance.Parse(value)
	if err != nil {
		a.fail("--instance", err.Error(), "")
	}
	a.Local.Instance = name
}

// instancePaths adds the options that --instance stands for, unless they were given.
func (a *arguments) instancePaths() {
	name := a.Local.Instance
	if name == "" || a.Import != nil {
		return
	}
	a.Local.File = cmp.Or(a.Local.File, name.File(instance.ConfigDir))
	if a.Init { // --init would write the implied options into the file
		return
	}
	imply := func(word, path string) {
		if !a.Sets(word) {
			s := a.newStatement(word, false, Value{Text: path})
			s.typedOption = "--instance " + string(name)
			a.Statements = slices.Insert(a.Statements, 0, s)
		}
	}
	imply("data_dir", name.DataDir())
	if !a.Check { // the socket's directory exists only while the unit runs
		imply("control", name.Socket())
	}
}

// SetPeerPort gives a port to the peers of the command line that were written without one.
func (c *CommandLine) SetPeerPort(port uint16) {
	for _, s := range c.Statements {
		if s.Keyword.Name != "peers" {
			continue
		}
		for i, v := range s.Args {
			if p, err := splitPeer(v.Text); err == nil && p.port == 0 {
				p.port = int(port)
				p.Addr = p.addr()
				s.Args[i].Text = p.Peer.String()
			}
		}
	}
}
