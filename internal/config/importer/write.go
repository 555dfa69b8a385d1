package importer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// writer writes a setup as a configuration of pen. A line that pen would refuse is left out, and gets
// a note.
type writer struct {
	draft outline
	notes *Notes

	dir     string // the new file's directory; empty: scripts are written as comments
	scripts []File
}

func (w *writer) setup(s *setup) {
	notes := w.notes
	if s.clustered() {
		w.cluster(s)
	}
	for _, l := range s.head {
		w.add("", l)
	}
	s.answerInRoutes()
	names := map[string]bool{}
	for _, service := range s.services {
		service.name = unique(names, config.PlainServiceName(service.name))
	}
	if len(s.services) == state.MaxServices && !names[state.DefaultService] {
		first := s.services[0]
		notes.add(needless, first.at, first.name, fmt.Sprintf("pen has at most %d services, including default, so this one gets that name", state.MaxServices))
		first.name = state.DefaultService
	}
	for _, service := range s.services {
		w.service(service, s.clustered())
		for _, r := range service.routes {
			if r.to == nil {
				w.add(service.name, line{r.at, strings.Fields("route " + r.pattern + " " + r.answer)})
			} else if slices.Contains(s.services, r.to) {
				words := []string{"route", r.pattern, r.to.name}
				if r.passthrough {
					words = append(words, "passthrough")
				}
				if r.strip {
					words = append(words, strings.Fields("strip "+r.prefix)...)
				}
				w.add(service.name, line{r.at, words})
			} else {
				notes.add(blocking, r.at, "", "the service for this rule is not in the new file, so its clients take another route")
			}
		}
	}
	w.notifyServers(s.services)
}

// unique returns the name, with a number appended if it is taken, and adds the result to taken.
func unique(taken map[string]bool, name string) string {
	free := name
	for i := 2; taken[free]; i++ {
		free = name[:min(len(name), 58)] + "-" + strconv.Itoa(i)
	}
	taken[free] = true
	return free
}

func (w *writer) add(service string, l line) {
	if err := new(config.Draft).Add(service, l.words...); err != nil {
		text, _, _ := strings.Cut(err.Error(), "\n")
		w.leaveOut(l, text)
		return
	}
	w.draft = append(w.draft, entry{line: l, service: service})
}

// leaveOut reports a line that pen refuses.
func (w *writer) leaveOut(l line, why string) {
	severity := blocking
	switch l.words[0] {
	case "web", "ssl_alpn":
		severity = missing
	case "serve_standby", "server", "listen":
		severity = danger
	}
	w.notes.add(severity, l.at, "", fmt.Sprintf("%q is left out, because pen refuses it: %s", strings.Join(l.words, " "), why))
}

func (w *writer) service(s *service, clustered bool) {
	if s.udp {
		w.add(s.name, line{s.at, []string{"protocol", "udp"}})
	}
	listen := s.listen
	if port, bare := isBare(listen); bare && !clustered && !strings.HasPrefix(listen, "::") {
		listen = port // in a cluster, a bare port would listen only on the virtual addresses
	}
	if listen != "" {
		w.add(s.name, line{s.at, append([]string{"listen", listen}, s.further.Words()...)})
	}
	for _, l := range s.lines {
		w.add(s.name, l)
	}
	if s.follows != nil {
		w.add(s.name, line{s.at, []string{"follow", s.follows.name}})
	}
	names := map[string]bool{}
	for i := 0; i < len(s.servers); i++ {
		server := &s.servers[i]
		if server.discovered {
			i += w.discovery(s, i) - 1
			continue
		}
		if server.name != "" {
			if names[server.name] || config.CheckServerName(server.name) != nil {
				w.notes.add(needless, server.at, server.name, "a server's name begins with a letter, has letters, digits, '-', '_' and '.', and is not a keyword: this server has only its number")
				server.name = ""
			}
		} else if name := config.PlainServiceName("host-" + server.address); !names[name] { // the same in all services
			server.name = name
		}
		names[server.name] = true
		w.add(s.name, line{server.at, server.words(i)})
	}
	if s.backup != nil {
		w.add(s.name, line{s.backup.at, []string{"emergency", s.backup.spec()}})
	}
}
