package self

import (
	"os"
	"slices"
	"strings"
)

// HostNames returns the host name of this machine, first, and its short and fully qualified forms.
// These come from the machine's own files; no name server is asked.
func HostNames() []string {
	hosts, _ := os.ReadFile("/etc/hosts") // a missing file adds no names
	resolvConf, _ := os.ReadFile("/etc/resolv.conf")
	return hostNames(Name(), string(hosts), string(resolvConf))
}

func hostNames(name, hosts, resolvConf string) []string {
	short, _, qualified := strings.Cut(name, ".")
	if qualified {
		return []string{name, short}
	}
	all := []string{name}
	for line := range strings.Lines(hosts) {
		// The first name of a line is the canonical one, which `hostname -f` prints.
		if words := wordsOf(line); len(words) > 2 && slices.Contains(words[2:], name) {
			all = append(all, words[1])
		}
	}
	for line := range strings.Lines(resolvConf) {
		if words := wordsOf(line); len(words) > 1 && (words[0] == "search" || words[0] == "domain") {
			for _, domain := range words[1:] {
				all = append(all, strings.TrimRight(name+"."+domain, "."))
			}
		}
	}
	return all
}

// wordsOf splits a line of the hosts file or resolv.conf, without its comment.
func wordsOf(line string) []string {
	if i := strings.IndexAny(line, "#;"); i >= 0 {
		line = line[:i]
	}
	return strings.Fields(line)
}
