package importer

import (
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pen/internal/base/ciphers"
	"pen/internal/config"
)

// globalWords are the words of the section global.
var globalWords = merged(
	map[string]treatment{"log": {translate: (*proxy).logTarget}},
	kept("chroot", "ca-base", "crt-base", "ssl-default-bind-ciphers", "ssl-default-bind-options", "ssl-server-verify", "hard-stop-after", "maxconn"),
	unneeded("`conn_max` limits the connections of a service; without it the limit follows from the memory and open files of the node",
		"ulimit-n", "fd-hard-limit", "maxpipes"),
	unneeded(byUnit, "daemon", "user", "group", "uid", "gid", "pidfile", "master-worker", "setcap"),
	unneeded("`penctl` queries and changes a running pen", "stats"),
	unneeded(byItself, "nbproc", "nbthread", "cpu-map", "cpu-policy", "thread-groups", "thread-group", "noepoll", "nopoll", "nokqueue", "noevports", "nosplice", "noreuseport",
		"nogetaddrinfo", "spread-checks", "max-spread-checks", "busy-polling", "numa-cpu-mapping", "no-memory-trimming", "profiling.tasks", "profiling.memory",
		"server-state-base", "server-state-file", "strict-limits", "quiet", "debug", "zero-warning", "warn-blocked-traffic-after", "tune.maxaccept", "tune.maxpollevents", "tune.pipesize", "tune.ssl.cachesize"),
	lost(noEqual, "maxsslconn", "mworker-max-reloads", "close-spread-time"),
	lost(ownTLS, "ssl-default-bind-ciphersuites", "ssl-default-server-ciphers", "ssl-default-server-ciphersuites"),
	unneeded("pen exchanges keys by ECDHE, not DHE", "ssl-dh-param-file", "tune.ssl.default-dh-param"),
	lost("a request head may have 64 KiB", "tune.bufsize", "tune.maxrewrite", "tune.http.maxhdr"),
	unneeded(noLog, "log-send-hostname", "log-tag", "localpeer"),
	unneeded(notNeeded, "node", "description", "external-check", "insecure-fork-wanted", "expose-experimental-directives", "presetenv", "setenv"),
	dangerous("pen sends the chain that is in a certificate's file: append the intermediate certificates to it", "issuers-chain-path"),
	protective(ownSocket, "unix-bind"),
)

// tls13Suite matches each of the three suites that pen offers with TLS 1.3.
var tls13Suite = regexp.MustCompile(`TLS_(AES_128_GCM|AES_256_GCM|CHACHA20_POLY1305)_`)

// globalWord translates or reports a line of the `global` section.
func (h *haproxy) globalWord(s *statement) {
	name := s.arg(0)
	t, ok := globalWords[name]
	switch {
	case strings.HasSuffix(name, "-ciphersuites") && len(tls13Suite.FindAllString(s.arg(1), -1)) == 3:
		h.notes.add(needless, s.at, name, byItself)
	case !ok:
		h.notes.add(missing, s.at, s.subject(1), unknownWord)
	case name == "setenv", name == "presetenv":
		if _, known := h.env.value(s.arg(1)); !known || name == "setenv" {
			h.env.set[s.arg(1)] = s.arg(2)
		}
		h.markTranslated(s.at)
	case t.translate != nil:
		t.translate(h.global, s)
	default:
		h.notes.add(t.severity, s.at, s.subject(1), t.text)
	}
}

// file returns the path at which haproxy looks for a file. base is the global setting, such as
// crt-base, that has the directory for relative names.
func (h *haproxy) file(base, name string) string {
	if s := h.global.get(base); s != nil && !path.IsAbs(name) {
		return path.Join(s.arg(1), name)
	}
	return name
}

// globalLines writes `drain_timeout`, from hard-stop-after or as the default for a cluster.
func (h *haproxy) globalLines(to *setup) {
	if s := h.global.get("hard-stop-after"); s != nil {
		if seconds, err := parseDuration(s.arg(1)); err != nil {
			h.notes.mistake(s.pos(1), "hard-stop-after %v", err)
		} else {
			to.head = append(to.head, line{s.at, []string{"drain_timeout", strconv.Itoa(seconds)}})
		}
	} else if to.clustered() { // as --init does, so that a planned move cuts no requests
		to.head = append(to.head, line{to.at, []string{"drain_timeout", "30"}})
	}
}

// tlsDefaults returns a listener's lines with the TLS defaults of the `global` section, where the bind
// line does not override them.
func (h *haproxy) tlsDefaults(bind *statement, lines []line) []line {
	says := (&service{lines: lines}).hasKeyword
	if s := h.global.get("ssl-default-bind-ciphers"); s != nil && !says("ssl_ciphers") {
		lines = append(lines, h.ciphers(s.at, s.arg(1))...)
	}
	if s := h.global.get("ssl-default-bind-options"); s != nil {
		for i, option := range s.args(0) {
			if _, ok := bindTreatments[option]; ok {
				h.treat(bindTreatments, s, option)
			} else if !says("ssl_option") && !slices.Contains(bind.args(2), option) {
				lines = append(lines, h.tlsVersions(s.at, option, s.arg(i+1))...)
			}
		}
	}
	return lines
}

// ciphers translates a cipher list. pen does not start with one that selects none of its suites.
func (h *haproxy) ciphers(at config.Pos, list string) []line {
	if strings.HasPrefix(list, "PROFILE=") {
		h.notes.add(needless, at, list, "pen does not read the system's crypto policy: it offers TLS 1.2 and 1.3 with secure ciphers")
		return nil
	}
	if _, err := ciphers.Parse(list); err != nil {
		h.notes.add(missing, at, "ciphers", "pen supports none of these ciphers, and offers its own for TLS 1.2: clients need ECDHE with AES or ChaCha20")
		return nil
	}
	return []line{{at, []string{"ssl_ciphers", list}}}
}
