package firststart

import (
	"context"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// addRecommended adds what a new service should have, and is no default because it does not
// suit every server. A keyword that the command line mentions is left to it.
func addRecommended(ctx context.Context, draft *config.Draft, line *config.CommandLine) error {
	statements := line.With(nil)
	plan, _ := config.Planner{Resolve: config.NoLookup, AllowUnresolved: true}.Plan(ctx, statements)
	if plan == nil { // the check of the file reports the mistake
		return nil
	}
	for _, s := range plan.View.Services {
		for _, text := range recommended(s) {
			words := strings.Fields(text)
			if slices.ContainsFunc(statements, func(o config.Statement) bool { return o.Service == s.Name && o.Keyword.Name == words[0] }) {
				continue
			}
			if err := draft.Add(s.Name, words...); err != nil {
				return err
			}
		}
	}
	return nil
}

func recommended(s *state.Service) (lines []string) {
	if !s.HasServers() || config.Direct(s) {
		return nil
	}
	if check := safeCheck(s); check != "" {
		lines = append(lines, "health "+check)
	}
	if s.HTTP.Heads && s.Protocol == state.TCP {
		lines = append(lines, "response_timeout 60")
	}
	return lines
}

// safeCheck returns a health check that every working server of s passes; empty if there is none.
func safeCheck(s *state.Service) string {
	uses := func(port uint16) bool {
		return slices.ContainsFunc(s.Servers, func(v state.Server) bool { return v.Port == port })
	}
	switch {
	case s.Protocol == state.UDP, uses(33060):
		return ""
	case uses(3306): // MySQL blocks an address that keeps leaving before the login
		return "mysql"
	}
	return "tcp"
}
