package config

import (
	"fmt"
	"strings"

	"pen/internal/base/textfmt"
)

// Help is the text of `help`, which lists the words, or of `help WORD`.
func Help(word string) string {
	if word == "" {
		return list()
	}
	rows := byName[word]
	if len(rows) == 0 || rows[0].isRetired {
		text := fmt.Sprintf("help: unknown keyword %q", word)
		if near := nearest(word, newParser(AnyContext).names(false)); near != "" {
			text += fmt.Sprintf(", did you mean %q", near)
		}
		return errorMark + text + "\n"
	}
	var b strings.Builder
	for i, k := range rows {
		if i > 0 {
			b.WriteString("\n")
		}
		for _, usage := range k.usages() {
			b.WriteString(usage + "\n")
		}
		fmt.Fprintf(&b, "  %s\n", k.Help)
		for _, form := range k.otherForms() {
			fmt.Fprintf(&b, "  %s\n", form)
		}
		if fields := k.fieldsBelowUsage("  "); fields != "" {
			b.WriteString("\n" + fields)
		}
		b.WriteString(k.textNotes())
	}
	return b.String()
}

// textNotes returns the keyword's notes for a terminal.
func (k *Keyword) textNotes() string {
	var b strings.Builder
	t, n := k.note()
	lines := plainLines(n.text)
	if t.intro != "" && t.name != classicTopic && !k.isCommand {
		lines = append(lines, plainLines(headingMark+t.title+" in general\n\n"+t.intro)...)
	}
	for i, line := range lines {
		isItem := strings.HasPrefix(line, itemMark)
		if i == 0 || !isItem {
			b.WriteString("\n")
		}
		switch heading, isHeading := strings.CutPrefix(line, headingMark); {
		case isHeading:
			b.WriteString(heading + ":\n")
		case isItem:
			b.WriteString(wrap("  "+line, "    "))
		default:
			b.WriteString(wrap("  "+line, "  "))
		}
	}
	return b.String()
}

func list() string {
	var b strings.Builder
	for _, k := range table {
		if k.Kind == KindUnavailable || k.Kind == KindIgnored {
			continue
		}
		fmt.Fprintf(&b, "%-32s %s\n", k.short(), k.Help)
	}
	b.WriteString("help WORD explains a keyword; service NAME WORD ... applies it to that service\n")
	return b.String()
}

// usages returns the keyword's usage, and that of its `no` form if it has one.
func (k *Keyword) usages() []string {
	if k.Negatable {
		return []string{k.Usage(), k.NoUsage()}
	}
	return []string{k.Usage()}
}

// short returns the usage for the list of keywords. If it exceeds 32 bytes, "..." replaces the
// arguments.
func (k *Keyword) short() string {
	text := k.Usage()
	if k.Negatable {
		text = "[no] " + text
	}
	if len(text) > 32 {
		text = k.Name + " ..."
		if k.Negatable {
			text = "[no] " + text
		}
	}
	return text
}

// otherForms says whether the keyword is also a query or an option.
func (k *Keyword) otherForms() (forms []string) {
	if k.Kind == KindUnavailable || k.Kind == KindIgnored {
		return nil
	}
	if k.reply != nil && k.Kind != KindRead && k.Contexts&InControl != 0 {
		forms = append(forms, "without a value, it prints the current one")
	}
	switch {
	case k.Contexts == InControl:
		forms = append(forms, "only on the control port")
	case k.Contexts&InArgs != 0 && !k.fileOnly && k.Name != "service":
		forms = append(forms, "also as the option --"+dashed(k.Name))
	}
	return forms
}

func dashed(word string) string { return strings.ReplaceAll(word, "_", "-") }

// Usage is the usage text of the program. It fits into 80 columns.
func Usage() string {
	var b strings.Builder
	b.WriteString(`usage: pen [option ...] [[HOST:]PORT|PATH] [SERVER ...]
       pen --init [--stored-config] [--peers LIST --vip ADDR/LEN] [option ...]
                  [[HOST:]PORT|PATH] [SERVER ...]
       pen --check [--offline] [--json] [option ...] ...
       pen --import FILE [FILE] [--peers LIST] [--output DIR [--stored-config]]

A SERVER is HOST[:PORT[:SOFT[:HARD[:WEIGHT[:PRIO]]]]], with IPv6 addresses in
brackets, or the path of a Unix socket.

  --init                 write the first configuration and a cluster key from
                         the other arguments; ask for what is missing
  --peers LIST           addresses of all nodes, separated by commas
  --vip ADDR/LEN         virtual address, held by one node of the cluster
  --stored-config        keep the services in the cluster, for penctl apply
  --WORD VALUE           any keyword of the file, such as --drain-timeout 30
  --no-WORD              turn that keyword off
  --check                report errors in the configuration, and start nothing
  --offline              with --check: use no key, certificate, interface or
                         name server
  --json                 with --check or --version: for programs
  --completion SHELL     print a completion script for ` + textfmt.Or(shells) + `
  --instance NAME        use the file, state and socket of the unit pen@NAME
  --import FILE [FILE]   translate haproxy.cfg, keepalived.conf or both
  --output DIR           with --import: write all files and keys into DIR
  --genkey               print a new cluster key
  --release              remove the addresses that a killed pen has left behind
  --takeover SOCKET      replace the pen on this socket; see penctl help upgrade
  --help, --version
`)
	var effective, obsolete strings.Builder
	for _, o := range shortFlags {
		line := fmt.Sprintf("  %-22s %s\n", strings.TrimSpace(fmt.Sprintf("-%c %s", o.letter, o.arg)), o.help)
		switch {
		case strings.HasSuffix(o.help, noEffectAnyMore):
			obsolete.WriteString(line)
		case o.help != "":
			effective.WriteString(line)
		}
	}
	b.WriteString("\nShort options:\n" + effective.String())
	b.WriteString("\nAccepted for compatibility:\n" + obsolete.String())
	b.WriteString("\nexample: pen 80 www1:8000:10 www2:80:10 www3\n")
	return b.String()
}
