package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"pen/internal/privileges"
	"pen/proxy"
	"pen/state"
)

// missingRights finds capabilities that the settings need and the process does not have.
func missingRights(m *machine) (all []Finding, err error) {
	for _, c := range privileges.Missing(m.local, m.view) {
		all = append(all, Finding{
			What: fmt.Sprintf("pen lacks the capability %s, which %s needs", c.Name, c.Word),
			Why:  c.Word + " does not work from the next change on",
			Mend: "systemctl edit pen, with AmbientCapabilities=" + c.Name + " in [Service]; then systemctl restart pen",
		})
	}
	return all, nil
}

// unreadableFiles finds what pen has read as root and can not read again.
func unreadableFiles(m *machine) (all []Finding, err error) {
	look := func(name, what string) {
		if name == "" {
			return
		}
		f, err := os.Open(name)
		if err == nil {
			f.Close()
			return
		}
		if errors.Is(err, fs.ErrPermission) {
			all = append(all, Finding{
				What: fmt.Sprintf("pen can not read %s any more", name), Why: what + " counts after a restart only",
				Mend: fmt.Sprintf("chgrp %d %s && chmod g+r %[2]s", os.Getegid(), name),
			})
		}
	}
	look(m.local.File, "a change in the file")
	if m.local.Web != "" {
		look(m.local.WebCert, "a renewed certificate")
	}
	look(m.local.Tokens, "a new or removed token")
	for _, s := range m.view.Services {
		look(s.TLS.Certificate, "a renewed certificate")
		look(s.TLS.Key, "a renewed certificate")
	}
	return all, nil
}

// enoughFiles is what nobody complains about.
const enoughFiles = 4096

// fewOpenFiles finds a limit that connections will meet, or have met.
func fewOpenFiles(m *machine) ([]Finding, error) {
	limit, err := m.openFilesLimit()
	if err != nil {
		return nil, err
	}
	open, err := os.ReadDir(m.proc + "/self/fd")
	if err != nil {
		return nil, err
	}
	const mend = "systemctl edit pen, with LimitNOFILE=1048576 in [Service] (without systemd: ulimit -n 1048576 before the start); then systemctl restart pen"
	wanted := 0
	for _, s := range m.view.Services {
		wanted += proxy.FilesPerConn * max(s.ConnMax, state.Defaults().ConnMax)
	}
	switch {
	case isNearLimit(len(open), limit):
		return []Finding{{
			What: fmt.Sprintf("%d of %d files and connections are open", len(open), limit),
			Why:  "when all are, new clients wait", Mend: mend,
		}}, nil
	case limit < enoughFiles || limit < wanted:
		return []Finding{{
			What: fmt.Sprintf("pen may open %d files, which is enough for %d connections", limit, limit/proxy.FilesPerConn),
			Why:  "more clients than that wait", Mend: mend,
		}}, nil
	}
	return nil, nil
}

func (m *machine) openFilesLimit() (int, error) {
	text, err := m.read("self/limits")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, "Max open files"); ok {
			return strconv.Atoi(strings.Fields(rest)[0])
		}
	}
	return 0, errors.New("no limit of open files in /proc/self/limits")
}

// isNearLimit reports whether less than a fifth is left.
func isNearLimit(used, limit int) bool { return limit > 0 && used > limit-limit/5 }
