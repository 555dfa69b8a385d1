package config

import (
	"fmt"
	"slices"

	"pen/internal/health"
	"pen/state"
)

// Only the node's own file and its command line may name a program to run, or a file that is served to
// clients. On the control port, such a line is refused by its keyword's check, or because the keyword
// is StartOnly. In a file included through that port, refuseOwnFileOnly refuses it. The exception is
// `notify`: that line has no effect on the running process, but `write` saves it.

// allowProgram adds a check program named by this node's file or command line to Local.Programs.
// The replicated state is not trusted for that, since any node can change it.
func allowProgram(s *Statement, l *Local) {
	if s.No || len(s.Args) == 0 || s.Context == InControl {
		return
	}
	if c, err := health.Parse(s.ArgTexts(0)); err == nil &&
		c.Program() != "" &&
		!slices.Contains(l.Programs, c.Program()) {
		l.Programs = append(l.Programs[:len(l.Programs):len(l.Programs)], c.Program())
	}
}

// namesProgram reports whether a statement names a program that would be run for servers, addresses
// or certificates.
func (s *Statement) namesProgram() bool {
	var l Local
	s.Set(&l)
	return len(l.Programs) > 0 || l.NotifyServers != "" || l.Announce.Program != ""
}

// publicFileKeyword builds a keyword for a file or directory that is served to clients. The control
// port may not set it, or its users could read any file. The path is the last argument.
func publicFileKeyword(o state.Option, arg, help string, before ...Arg) Keyword {
	k := fileKeyword(o, arg, help)
	k.Args = slices.Concat(before, k.Args)
	k.check = func(s *Statement) *Error {
		if s.Context == InControl && len(s.Args) > 0 {
			return &Error{Pos: s.Pos, What: o.String() + " can only be set in the configuration file: edit it and reload"}
		}
		return nil
	}
	k.set = func(s *Statement, l *Local) {
		if len(s.Args) > 0 && !slices.Contains(l.PublicFiles, s.file()) {
			l.PublicFiles = append(slices.Clip(l.PublicFiles), s.file())
		}
	}
	return k
}

// namesPublicFile reports whether a statement names a file or directory that clients would get to
// read.
func (s *Statement) namesPublicFile() bool {
	var l Local
	s.Set(&l)
	return len(l.PublicFiles) > 0
}

// refuseOwnFileOnly returns an error if s may not stand in a file that the control port includes.
func (s *Statement) refuseOwnFileOnly() error {
	switch {
	case s.namesPublicFile(), s.Keyword.ownFileOnly:
		return fmt.Errorf("%s: %s can only be set in this node's own file, or on its command line", s.Pos, s.Keyword.Name)
	case s.namesProgram():
		return fmt.Errorf("%s: %s can name a program only in this node's own file, or on its command line", s.Pos, s.Keyword.Name)
	}
	return nil
}
