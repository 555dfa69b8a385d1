package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pen/state"
)

// Saved reports whether the statements include a file that `write` has saved. Such a file stands
// for all settings, since only defaults are omitted from it. The original's files begin with the
// same header but lack every newer setting; they are recognized by having no `listen`.
func Saved(file []Statement) bool {
	return slices.ContainsFunc(file, func(s Statement) bool { return s.Generated && s.Keyword.Name == "listen" })
}

// WithSavedDefaults completes a saved file with the lines that Write has omitted, so that applying
// it to running settings restores the saved ones. A setting that the command line names is left
// alone. So is a list that the file leaves empty, while a service of now that the file lacks uses it.
// clustered decides the default hash. Other files are returned unchanged.
func (c *CommandLine) WithSavedDefaults(file []Statement, now *state.View, clustered bool) ([]Statement, error) {
	if !Saved(file) {
		return file, nil
	}
	all := c.With(file)
	mentioned, hash := MentionedIn(all), newDefaultHash(clustered, all)
	var text strings.Builder
	text.WriteString(generated + "\n")
	for i := range state.ACLs {
		if !mentioned.subjects[subjectOfList(strconv.Itoa(i))] {
			fmt.Fprintf(&text, "no acl %d\n", i)
		}
	}
	for _, name := range savedServices(file) {
		fmt.Fprintf(&text, "service %s\n", name)
		for _, line := range append(defaultLines(name, hash.of(name)), "no http_connect") {
			if !mentioned.subjects[subjectOf(name, keywordOf(line))] {
				fmt.Fprintln(&text, line)
			}
		}
	}
	defaults, err := ParseReader("defaults of a saved file", strings.NewReader(text.String()))
	for i := range defaults {
		defaults[i].Omitted = true
	}
	return withoutClearing(slices.Concat(file, defaults), listsOfOtherServices(file, now)), err
}

// listsOfOtherServices returns the lists in use by those services of v that a saved file lacks, and that
// therefore stay.
func listsOfOtherServices(file []Statement, v *state.View) map[state.List]bool {
	lists, saved := map[state.List]bool{}, savedServices(file)
	for _, s := range v.Services {
		if slices.Contains(saved, s.Name) {
			continue
		}
		for _, l := range s.Lists() {
			lists[l] = true
		}
	}
	return lists
}

// withoutClearing removes the saved lines that would leave one of the lists empty, which admits everybody.
func withoutClearing(statements []Statement, lists map[state.List]bool) []Statement {
	refilled := map[state.List]bool{}
	for i := range statements {
		if s := &statements[i]; s.Keyword.Name == "acl" && !s.No {
			refilled[s.List()] = true
		}
	}
	return slices.DeleteFunc(statements, func(s Statement) bool {
		return s.Keyword.Name == "acl" && s.Generated && lists[s.List()] && !refilled[s.List()]
	})
}

// savedServices returns the names of the default service and of the services that have a block in a
// saved file.
func savedServices(file []Statement) []string {
	all := []string{state.DefaultService}
	for i := range file {
		switch s := &file[i]; {
		case s.Keyword.Name != "service":
		case s.No:
			all = slices.DeleteFunc(all, func(name string) bool { return name == s.Args[0].Text })
		case s.Generated && !slices.Contains(all, s.Service):
			all = append(all, s.Service)
		}
	}
	return all
}
