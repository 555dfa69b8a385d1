package main

import (
	"context"
	"io"
	"maps"
	"slices"

	"pen/internal/admin/control"
	"pen/internal/config"
)

// dailyCommands is `help` on a terminal. It fits on 80 by 24 characters, with the next prompt.
const dailyCommands = `Look      status                    problems, servers and events; live: top
          servers, services         their state and traffic
          events -f                 follow what happens
Diagnose  doctor                    find problems, and show how to fix them
          client ADDRESS            its server, or why it is refused
          certificates              the state of the orders by ACME
Change    apply FILE [check]        give a file to all nodes, or preview that
          edit, rollback            edit the stored text; undo the last change
          replace FILE              renew a certificate or another stored file
          reload                    read this node's own file again
          config, diff              the settings; what commands have changed
Servers   machine NAME maint        take it out of all services; see help wait
          machine NAME ready        put it back
          server NAME weight N      change its share of the clients
Clients   ban ADDRESS MINUTES       shut a client out; also unban and bans
          [no] maintenance          show the maintenance page, or end that
Nodes     cluster                   the nodes, and which holds the address
          cluster transfer          move the address to another node
          cluster drain NODE        take a node out; back with cluster undrain

service NAME COMMAND is about one service. help WORD explains a command or a
keyword, and help all lists them.
`

// ownHelp explains the words that penctl carries out itself, and that pen therefore does not know.
var ownHelp = map[string]string{
	"top": `top
  show problems, servers and events every two seconds, until q is pressed
  into a pipe or a file, it prints them once
`,
	"bugreport": `bugreport [FILE [LOG...]]
  pack doctor's report, the settings and the log into a file, without secrets
`,
	"wait": `COMMAND wait SECONDS
  after server or machine: wait until the servers have no connections left
  with ready, enable or admit: wait until they have passed a health check
  after cluster drain NODE: wait until that node can be switched off
  if the time is up first, the exit status is 3, and nothing is undone

  Example: penctl machine web1 maint wait 600
`,
}

// localHelp returns the answer to a `help` that needs no pen, or "".
func localHelp(words []string, onTerminal bool) string {
	switch {
	case onTerminal && slices.Equal(words, []string{"help"}):
		return dailyCommands
	case len(words) == 2 && words[0] == "help":
		return ownHelp[words[1]]
	case onTerminal && len(words) == 2 && slices.Contains(uploadVerbs, words[0]) && isHelpOption(words[1]):
		return config.Help(words[0])
	}
	return ""
}

// helpOnTerminal prints the reply to `help WORD` or `help all`, and returns the exit status. A pen that
// can be reached answers, since its version may differ. Otherwise penctl prints its own entry.
func (r *request) helpOnTerminal(ctx context.Context, terminal io.Writer) int {
	word := r.words[1]
	if word == "all" {
		word = ""
		r.words = r.words[:1]
	}
	reply, err := r.Ask(ctx, r.words...)
	if err != nil {
		reply = []byte(config.Help(word))
	}
	_, _ = terminal.Write(reply) // the terminal may be gone
	if control.Refused(reply) {
		r.addHints(false, terminal)
		return refused
	}
	return done
}

func isHelpOption(word string) bool { return word == "--help" || word == "-h" }

// unknownCommand returns the message for a word that neither pen nor penctl knows.
func unknownCommand(word string) string {
	own := slices.DeleteFunc(slices.Sorted(maps.Keys(ownHelp)), func(w string) bool { return w == "wait" })
	return config.UnknownCommand(word, own) + "; see penctl help\n"
}
