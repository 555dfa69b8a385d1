package importer

import (
	"fmt"
	"io"
	"os"

	"pen/internal/config"
)

// Import reads one file or two, those of haproxy and of keepalived in either order, and writes
// a configuration of pen. The notes say what is not in it. An error means that a file can not be
// read; nothing has been written then.
func Import(out io.Writer, names ...string) (*Notes, error) {
	var sources []*source
	for _, name := range names {
		s, err := readSource(name)
		if err != nil {
			return nil, err
		}
		sources = append(sources, s)
	}
	return translate(out, os.LookupEnv, sources...)
}

// translate is Import of texts, with the variables that haproxy would find.
func translate(out io.Writer, lookup func(string) (string, bool), sources ...*source) (*Notes, error) {
	notes := &Notes{}
	var forHaproxy []*source
	to := &setup{}
	for _, s := range sources {
		switch {
		case s.isKeepalived():
			readKeepalived(s, to, notes)
		case s.isPen():
			return nil, fmt.Errorf("%s: is a configuration of pen already", s.name)
		case s.isHaproxy():
			forHaproxy = append(forHaproxy, s)
		default:
			return nil, fmt.Errorf("%s: neither a configuration of haproxy nor one of keepalived", s.name)
		}
	}
	if len(forHaproxy) > 0 {
		h := newHaproxy(notes, lookup)
		for _, s := range forHaproxy {
			h.scan(s)
		}
		h.finish(to)
	}
	to.withoutItself(notes)
	to.shareTables(notes)
	if at := (config.Pos{File: sources[0].name}); len(to.services) == 0 && len(forHaproxy) == 0 {
		notes.add(missing, at, "", "no services: import haproxy.cfg as well, or add `listen` and `server`")
	} else if len(to.services) == 0 {
		notes.add(missing, at, "", "nothing is left on which pen could listen: add `listen` and `server`")
	}
	return notes, to.write(out, notes)
}
