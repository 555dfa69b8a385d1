package config

import (
	"bufio"
	"bytes"
	"strings"

	"pen/state"
)

// MergeFile applies the process settings that changed between two reads of the file. A setting that
// is the same in both keeps its current value, even if it was changed at run time.
func (l *Local) MergeFile(before, want *Local) {
	applyIfChanged(&l.ASCII, before.ASCII, want.ASCII)
	applyIfChanged(&l.AbortOnError, before.AbortOnError, want.AbortOnError)
	applyIfChanged(&l.Debug, before.Debug, want.Debug)
	applyIfChanged(&l.WebStats, before.WebStats, want.WebStats)
	applyIfChanged(&l.Log, before.Log, want.Log)
	applyIfChanged(&l.AccessLog, before.AccessLog, want.AccessLog)
	applyIfChanged(&l.AccessJSON, before.AccessJSON, want.AccessJSON)
	l.StartLines = want.StartLines
	l.Programs = want.Programs
	l.PublicFiles = want.PublicFiles
	l.PasswordUses = want.PasswordUses
	l.StoredConfig = want.StoredConfig
	l.Allowed = want.Allowed
}

func applyIfChanged[T comparable](now *T, before, want T) {
	if before != want {
		*now = want
	}
}

// LocalDifferences is like Differences, but compares the process settings that can change at run time.
func LocalDifferences(first, second *Local) []Difference {
	return compare(nil, first.lines(), second.lines())
}

func (l *Local) lines() (all []settingLine) {
	var b bytes.Buffer
	w := writer{Writer: bufio.NewWriter(&b)}
	w.defaultService(ServiceOrEmpty(state.New().View(), state.DefaultService), state.New().View(), l)
	w.text("peers", peersText(l.Peers))
	if l.Preempt > 0 {
		w.line("preempt %d", int(l.Preempt.Seconds()))
	} else {
		w.line("preempt never")
	}
	_ = w.Flush() // into memory
	if l.StoredConfig {
		all = append(all, settingLine{"stored_config", "stored_config"})
	}
	for _, args := range l.Allowed {
		all = append(all, settingLine{"allow_local " + args, "allow_local " + args})
	}
	for _, line := range l.Tracking.Lines() {
		subject, _, _ := strings.Cut(line, " ")
		if subject == "track" {
			subject = line
		}
		all = append(all, settingLine{line, subject})
	}
	for line := range strings.Lines(b.String()) {
		line = strings.TrimSuffix(line, "\n")
		word, _, _ := strings.Cut(strings.TrimPrefix(line, "no "), " ")
		all = append(all, settingLine{line, word})
	}
	return all
}
