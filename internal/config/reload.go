package config

import (
	"bufio"
	"bytes"
	"strings"

	"pen/state"
)

// MergeFile takes over what two readings of a file ask for differently. What was changed
// by hand and is the same in both stays.
func (l *Local) MergeFile(before, want *Local) {
	mergeLines(&l.ASCII, before.ASCII, want.ASCII)
	mergeLines(&l.AbortOnError, before.AbortOnError, want.AbortOnError)
	mergeLines(&l.Debug, before.Debug, want.Debug)
	mergeLines(&l.WebStats, before.WebStats, want.WebStats)
	mergeLines(&l.Log, before.Log, want.Log)
	mergeLines(&l.AccessLog, before.AccessLog, want.AccessLog)
	mergeLines(&l.AccessJSON, before.AccessJSON, want.AccessJSON)
	l.Filed, l.Programs, l.PublicFiles = want.Filed, want.Programs, want.PublicFiles
}

func mergeLines[T comparable](now *T, before, want T) {
	if before != want {
		*now = want
	}
}

// NeedsRestart lists the words about this process, but for those of Membership, that count only
// when it starts and for which want says something else.
func (l *Local) NeedsRestart(want *Local) (words []string) {
	for _, d := range []struct {
		word string
		same bool
	}{
		{"control", l.Control == want.Control},
		{"metrics", l.Metrics == want.Metrics},
		{"web", l.Web == want.Web},
		{"web_certificate", l.WebCert == want.WebCert},
		{"control_tokens", l.Tokens == want.Tokens},
		{"user", l.User == want.User},
		{"chroot", l.Chroot == want.Chroot},
		{"pid_file", l.PidFile == want.PidFile},
		{"data_dir", l.DataDir == want.DataDir},
		{"foreground", l.Foreground == want.Foreground},
		{"allow_exit", l.AllowExit == want.AllowExit},
		{"notify_servers", l.NotifyServers == want.NotifyServers},
	} {
		if !d.same {
			words = append(words, d.word)
		}
	}
	return words
}

// LocalDifferences is Differences for the settings of a process, as far as they can
// change while it runs.
func LocalDifferences(first, second *Local) []Difference {
	return compare(nil, first.lines(), second.lines())
}

func (l *Local) lines() (all []settingLine) {
	var b bytes.Buffer
	w := writer{Writer: bufio.NewWriter(&b)}
	w.defaultService(serviceOr(state.New().View(), state.DefaultService), state.New().View(), l)
	w.text("peers", peersText(l.Peers))
	if l.Preempt > 0 {
		w.line("preempt %d", int(l.Preempt.Seconds()))
	} else {
		w.line("preempt never")
	}
	_ = w.Flush() // into memory
	for line := range strings.Lines(b.String()) {
		line = strings.TrimSuffix(line, "\n")
		word, _, _ := strings.Cut(strings.TrimPrefix(line, "no "), " ")
		all = append(all, settingLine{line, word})
	}
	return all
}
