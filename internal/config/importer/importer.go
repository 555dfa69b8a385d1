package importer

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"

	"pen/internal/config"
	host "pen/internal/host/instance"
)

// Options are what the old files do not say.
type Options struct {
	// Peers are all nodes, which a file for multicast does not name.
	Peers []config.Peer
	// Own are the addresses of this machine. They show which node's file is read.
	Own []netip.Addr
	// Dir is the absolute directory for which the new files are made: one configuration for each
	// set of addresses that moves independently, and the scripts that they name. Without it there
	// is a single file, which has the scripts in comments.
	Dir string
	// Stored puts the shared settings of each configuration into a file for `penctl apply`. It
	// needs Dir.
	Stored bool

	lookup     func(string) (string, bool) // the variables that haproxy would find; nil: this process's
	scriptUser string                      // see defaultScriptUser
}

// A File is one result of an import.
type File struct {
	Path string // empty without Options.Dir
	Text []byte

	Key    string // the path of the cluster key that a configuration needs, if any
	Script bool   // it is to be executable
}

// maxParts bounds the instances of one import, each of which is a cluster with its own processes.
const maxParts = 64

// Import reads a file of haproxy, a file of keepalived, or both in either order, and returns the files
// for pen. The notes say what was not translated. It writes nothing.
func Import(o Options, names ...string) ([]File, *Notes, error) {
	var sources []*source
	for _, name := range names {
		s, err := readSource(name)
		if err != nil {
			return nil, nil, err
		}
		sources = append(sources, s)
	}
	o.lookup, o.scriptUser = os.LookupEnv, defaultScriptUser()
	return o.translate(sources...)
}

// importJob is the state of one import.
type importJob struct {
	Options
	at         config.Pos // the position for notes that concern no single line
	notes      *Notes
	haproxy    []*source
	keepalived *keepalivedFile
	parts      []*part
}

func (o Options) translate(sources ...*source) ([]File, *Notes, error) {
	j := importJob{Options: o, at: config.Pos{File: sources[0].name}, notes: &Notes{}}
	j.keepalived = newKeepalivedFile(j.notes)
	for _, s := range sources {
		switch {
		case s.isKeepalived():
			j.keepalived.parse(s)
		case s.isPen():
			return nil, nil, fmt.Errorf("%s: is already a pen configuration", s.name)
		case s.isNginx():
			return nil, nil, fmt.Errorf("%s: is a configuration of nginx, and the import reads only those of haproxy and keepalived", s.name)
		case s.isHaproxy():
			j.haproxy = append(j.haproxy, s)
		default:
			return nil, nil, fmt.Errorf("%s: is not a haproxy or keepalived configuration", s.name)
		}
	}
	j.parts = j.keepalived.parts()
	switch {
	case len(j.parts) == 0 && o.Peers != nil:
		return nil, nil, errors.New("--peers: no virtual address could be read, so there is no cluster; without --peers and --output the import reports each line")
	case len(j.parts) > maxParts && o.Dir != "":
		return nil, nil, fmt.Errorf("%d independent instances, at most %d: put those that may move together into a vrrp_sync_group", len(j.parts), maxParts)
	}
	var files []File
	if len(j.parts) > 1 && o.Dir != "" {
		common := len(j.notes.dangers)
		for i := range j.parts {
			j.notes.dangers = j.notes.dangers[:common]
			files = append(files, j.files(i)...)
		}
	} else {
		for _, p := range j.parts[min(1, len(j.parts)):] {
			j.notes.add(danger, p.blocks[0].at, p.blocks[0].subject(2), oneNode+", with the first instance's priority and the checks of all: "+
				"`--output DIR` writes an instance of pen for each, so that they move independently")
		}
		files = j.files(allParts)
	}
	j.keepalived.noteUnused()
	return files, j.notes, nil
}

const allParts = -1

// files returns the configuration for one of the parts, or for allParts, and its scripts.
func (j *importJob) files(index int) []File {
	to := &setup{peers: j.Peers, local: j.Own}
	k := keepalived{keepalivedFile: j.keepalived, to: to, haproxy: j.haproxy, scriptUser: j.scriptUser}
	var file File
	var name host.Name
	for i, p := range j.parts {
		if index != allParts && i != index {
			k.others = append(k.others, p.blocks...)
		}
	}
	k.translate()
	if len(j.haproxy) > 0 {
		h := newHaproxy(j.notes, j.lookup)
		for _, s := range j.haproxy {
			h.scan(s)
		}
		h.finish(to)
	}
	to.withoutItself(j.notes)
	switch {
	case len(to.services) > 0:
	case len(j.haproxy) > 0:
		j.notes.add(danger, j.at, "", "no usable listen address remains: add `listen` and `server`")
	case !to.clustered():
		j.notes.add(missing, j.at, "", "no services: import haproxy.cfg as well, or add `listen` and `server`")
	}
	if index != allParts {
		to.name, to.portOffset = j.parts[index].name, uint16(index+1)
		name = host.Name(to.name)
		to.keepOwnServices(index == 0, j.notes)
	}
	to.shareTables(j.notes)
	to.spareDataPorts(j.notes)
	to.reportDirectToNodes(j.notes)
	to.serveOnStandbys()

	k.tracks()
	w := writer{notes: j.notes}
	if j.Dir != "" {
		file.Path = name.File(j.Dir)
		w.dir = filepath.Dir(file.Path)
		if to.clustered() {
			file.Key = filepath.Join(w.dir, keyFile)
		}
	}
	w.setup(to)
	w.verify()
	file.Text = w.draft.withDangers(j.notes.dangers).text()
	if j.Stored {
		return append(w.scripts, file.split()...)
	}
	return append(w.scripts, file)
}

// split divides a configuration into the node's own file and the file for `penctl apply`.
func (f File) split() []File {
	own, shared := config.SplitShared(string(f.Text) + "stored_config\n")
	f.Text = []byte(own)
	return []File{f, {Path: filepath.Join(filepath.Dir(f.Path), host.SiteFile), Text: []byte(shared)}}
}
