package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
)

// Draft returns a configuration file equivalent to the command line.
func (c *CommandLine) Draft() (*Draft, error) {
	all := slices.Concat(c.Statements, c.positional)
	slices.SortStableFunc(all, func(a, b Statement) int { return cmp.Compare(placeInFile(a), placeInFile(b)) })
	d := &Draft{}
	for _, s := range all {
		if s.Keyword.Name == "service" || s.Keyword.Name == "" {
			continue // statements carry their service; a rejected -O has no keyword
		}
		if s.Keyword.Name == editionKeyword.Name || s.UnusedDefaults != nil {
			continue // these come from an included file, and set nothing
		}
		words := append(strings.Fields(s.what()), s.ArgTexts(0)...)
		if s.spec != nil && s.Keyword.Name == "server" {
			words = append([]string{"server", c.draftName(s.Args[0].Int)}, s.spec.words(c)...)
		}
		service := ""
		if s.Keyword.PerService {
			service = s.Service
		}
		if err := d.Add(service, words...); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// placeInFile is a sort key that puts the cluster keywords first, in the order of the sample files.
func placeInFile(s Statement) int {
	first := []string{"cluster", "cluster_key", "peers", "vip"}
	if i := slices.Index(first, s.Keyword.Name); i >= 0 {
		return i
	}
	return len(first)
}

// draftName names a server of the command line, unless an option may refer to its number.
func (c *CommandLine) draftName(number int) string {
	if c.Sets("server") {
		return strconv.Itoa(number)
	}
	return "server" + strconv.Itoa(number+1)
}

// words returns what follows `server NAME` in a file.
func (s *ServerSpec) words(c *CommandLine) []string {
	port := ""
	switch {
	case s.Path():
	case s.Port != DefaultPort:
		port = strconv.Itoa(s.Port)
	default:
		port = c.Listen[strings.LastIndexByte(c.Listen, ':')+1:]
	}
	all := Endpoint(s.Host, port)
	for _, limit := range []struct {
		word string
		n    int
	}{{"max", s.Soft}, {"hard", s.Hard}, {"weight", s.Weight}, {"prio", s.Prio}} {
		if limit.n != 0 {
			all = append(all, limit.word, strconv.Itoa(limit.n))
		}
	}
	return all
}

// Sets reports whether an option sets the keyword.
func (c *CommandLine) Sets(word string) bool {
	return slices.ContainsFunc(c.Statements, func(s Statement) bool { return s.Keyword.Name == word && !s.No })
}
