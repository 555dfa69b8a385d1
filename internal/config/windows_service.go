package config

import (
	"slices"
	"strings"
)

// Installation is what -i and -u ask for on Windows.
type Installation struct {
	Name   string
	Remove bool
	// Args are all other words, as they were given and in their order: the service
	// starts with them. There may be none.
	Args []string
}

// serviceNameMax is the longest service name that Windows allows.
const serviceNameMax = 256

// installOption is -i.
func installOption(a *arguments, name string) {
	if !a.windows {
		a.fail("", "Windows only", "")
		return
	}
	a.setInstallation(Installation{Name: name})
}

// userOption is -u. On Windows, where a process can not change its user, -u has always removed a
// service.
func userOption(a *arguments, name string) {
	if !a.windows {
		textOption("user")(a, name)
		return
	}
	a.setInstallation(Installation{Name: name, Remove: true})
}

func (a *arguments) setInstallation(i Installation) {
	a.installSeen = true
	switch {
	case a.Install != nil:
		a.usageError("", "only one service is installed or removed at a time")
	case i.Name == "" || len(i.Name) > serviceNameMax || strings.ContainsAny(i.Name, `/\`) || !printableLine(i.Name):
		a.usageError("", "the name of a service has 1 to 256 characters, and none of them is / or \\")
	}
	a.Install = &i
}

// keepServiceArgs keeps the words that the service starts with: all but -i and its name.
func (a *arguments) keepServiceArgs(words []string) {
	if a.installSeen {
		words = nil
		if a.before != "" {
			words = []string{"-" + a.before}
		}
	}
	a.installSeen = false
	a.stored = append(a.stored, words...)
}

// installation rejects options that conflict with -i and -u.
func (a *arguments) installation() {
	if a.Install == nil {
		return
	}
	a.Install.Args = slices.Clip(a.stored)
	switch {
	case a.Install.Remove && len(a.stored) > 0:
		a.usageError("-u", "removes a service on Windows, and takes no other arguments; a process cannot become another user here")
	case a.Check || a.Help || a.Version || a.Genkey || a.Release || a.Completion != "":
		a.usageError("-i", "installs a service, and cannot be combined with an option that prints and exits")
	}
}
