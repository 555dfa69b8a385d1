package importer

import (
	"path"
	"strconv"
	"strings"

	"pen/internal/base/ciphers"
	"pen/internal/config"
)

// globalWords are the words of the section global.
var globalWords = merged(
	map[string]treatment{"log": {translate: (*proxy).logTarget}},
	kept("ca-base", "crt-base", "ssl-default-bind-ciphers", "ssl-default-bind-options", "ssl-server-verify", "hard-stop-after", "maxconn"),
	unneeded("`conn_max` limits the connections of a service; without it the limit follows from the memory and open files of the node",
		"ulimit-n", "maxsslconn", "fd-hard-limit", "maxpipes"),
	unneeded(byUnit, "daemon", "user", "group", "uid", "gid", "chroot", "pidfile", "master-worker", "mworker-max-reloads", "setcap", "unix-bind", "wait-on-reload", "grace"),
	unneeded("`penctl` queries and changes a running pen", "stats"),
	unneeded(byItself, "nbproc", "nbthread", "cpu-map", "cpu-policy", "thread-groups", "thread-group", "noepoll", "nopoll", "nokqueue", "noevports", "nosplice", "noreuseport",
		"nogetaddrinfo", "spread-checks", "max-spread-checks", "busy-polling", "numa-cpu-mapping", "no-memory-trimming", "tune", "profiling.tasks", "profiling.memory",
		"server-state-base", "server-state-file", "strict-limits", "quiet", "debug", "zero-warning", "close-spread-time", "warn-blocked-traffic-after"),
	unneeded("pen offers TLS 1.2 and 1.3 with secure defaults", "ssl-default-bind-ciphersuites", "ssl-default-bind-curves", "ssl-dh-param-file", "ssl-default-server-ciphers",
		"ssl-default-server-ciphersuites", "ssl-default-server-options", "ssl-default-server-curves", "ssl-engine", "ssl-mode-async", "ssl-load-extra-files",
		"ssl-load-extra-del-ext", "ssl-skip-self-issued-ca", "issuers-chain-path", "ssl-security-level", "ssl-propquery", "ssl-provider", "ssl-provider-path",
		"ssl-default-bind-sigalgs", "ssl-default-bind-client-sigalgs"),
	unneeded(noLog, "log-send-hostname", "log-tag", "localpeer"),
	unneeded(notNeeded, "node", "description", "default-path", "external-check", "insecure-fork-wanted", "insecure-setuid-wanted", "expose-experimental-directives",
		"expose-deprecated-directives", "anonkey", "cluster-secret", "pp2-never-send-local", "presetenv", "setenv", "unsetenv", "resetenv", "harden.reject-privileged-ports.tcp",
		"harden.reject-privileged-ports.quic", "limited-quic", "no-quic", "prealloc-fd", "shm-stats-file"),
	lost(noChange, "lua-load", "lua-load-per-thread", "lua-prepend-path", "h1-case-adjust", "h1-case-adjust-file", "h1-accept-payload-with-any-method", "set-var", "set-var-fmt",
		"h1-do-not-close-on-insecure-transfer-encoding", "h2-workaround-bogus-websocket-clients", "httpclient", "51degrees-data-file", "deviceatlas-json-file", "wurfl-data-file"),
)

// globalWord takes a line of the section global over.
func (h *haproxy) globalWord(s *statement) {
	name := s.arg(0)
	if family, _, dotted := strings.Cut(name, "."); dotted && (family == "tune" || family == "httpclient") {
		name = family
	}
	t, ok := globalWords[name]
	switch {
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

// file is the name of a file as haproxy looks for it.
func (h *haproxy) file(base, name string) string {
	if s := h.global.get(base); s != nil && !path.IsAbs(name) {
		return path.Join(s.arg(1), name)
	}
	return name
}

// globalLines are the settings of the new file that belong to no service.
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

// tlsDefaults are what global says about the TLS of all listeners.
func (h *haproxy) tlsDefaults(lines []line) []line {
	says := func(word string) bool {
		for _, l := range lines {
			if l.words[0] == word {
				return true
			}
		}
		return false
	}
	if s := h.global.get("ssl-default-bind-ciphers"); s != nil && !says("ssl_ciphers") {
		lines = append(lines, h.ciphers(s.at, s.arg(1))...)
	}
	if s := h.global.get("ssl-default-bind-options"); s != nil && !says("ssl_option") {
		for i := 1; i < len(s.words); i++ {
			if versions := tlsVersions(s.arg(i), s.arg(i+1)); versions != "" {
				lines = append(lines, line{s.at, []string{"ssl_option", versions}})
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
