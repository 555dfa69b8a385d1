package doctor

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"pen/proxy"
	"pen/state"
)

// enoughFiles is the lowest limit of open files that is not reported.
const enoughFiles = 4096

// fewOpenFiles finds a limit of open files (RLIMIT_NOFILE) that is too low or nearly reached.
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
