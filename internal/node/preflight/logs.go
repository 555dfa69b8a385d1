package preflight

import (
	"context"
	"fmt"
	"path/filepath"

	"pen/internal/config"
	"pen/internal/node/logs"
)

// logProblems returns the logs that could not be opened. A running process checks only new ones, and
// is in its chroot already, if there is one.
func logProblems(s *subject) []config.Problem {
	if s.running == nil {
		return checkLogTargets(s.local)
	}
	now, fresh := s.running.Local, config.Local{}
	if s.local.Log != now.Log {
		fresh.Log = s.local.Log
	}
	if s.local.AccessLog != now.AccessLog {
		fresh.AccessLog = s.local.AccessLog
	}
	return checkLogTargets(&fresh)
}

// checkLogTargets returns the logs that a start could not open. File names are relative to the
// chroot.
func checkLogTargets(l *config.Local) (all []config.Problem) {
	who, _ := targetUser(l)
	addProblem := func(word, target string) {
		var err error
		if word == "log" && config.NetworkLog(target) {
			err = logs.CheckLogHost(context.Background(), target)
		} else {
			err = who.CheckWritable(filepath.Join(l.Chroot, target), true)
		}
		if err != nil {
			all = append(all, config.Problem{Keyword: word, Err: fmt.Errorf("%s: %w", word, err)})
		}
	}
	if l.Log != "" {
		addProblem("log", l.Log)
	}
	if l.AccessLog != "" && l.AccessLog != config.LogToStderr && l.AccessLog != config.LogToSyslog {
		addProblem("access_log", l.AccessLog)
	}
	return all
}
