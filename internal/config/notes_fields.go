package config

import (
	"fmt"
	"maps"
	"strings"
)

// The fields that begin an entry. docs/reference/README.md explains their values.
const (
	fieldSyntax    = "Syntax"
	fieldDefault   = "Default"
	fieldScope     = "Scope"
	fieldAppliedBy = "Applied by"
	fieldExample   = "Example"
)

var fieldLabels = []string{fieldSyntax, fieldDefault, fieldScope, fieldAppliedBy, fieldExample}

// fields returns the lines of each field, by label. Syntax, Scope and Applied by are derived from the
// keyword, unless its note overrides them. Default and Example come from the note.
func (k *Keyword) fields() map[string][]string {
	fields := map[string][]string{fieldSyntax: k.syntax()}
	isSetting := !k.isCommand && k.Kind != KindIgnored && k.Kind != KindUnavailable
	if isSetting || k.PerService {
		fields[fieldScope] = []string{k.scope()}
	}
	if isSetting {
		fields[fieldAppliedBy] = []string{k.appliedBy()}
	}
	_, n := k.note()
	maps.Copy(fields, n.fields)
	return fields
}

// fieldText returns the fields with these labels as aligned lines.
func (k *Keyword) fieldText(indent string, labels []string) string {
	var b strings.Builder
	fields := k.fields()
	for _, label := range labels {
		shown := label + ":"
		for _, value := range fields[label] {
			fmt.Fprintf(&b, "%s%-11s %s\n", indent, shown, value)
			shown = ""
		}
	}
	return b.String()
}

// fieldsBelowUsage is fieldText for `help` and the manual pages, which print the syntax themselves.
// It also says what replaces `apply`, which the reference explains once, in its index.
func (k *Keyword) fieldsBelowUsage(indent string) string {
	const byApply = fieldAppliedBy + ": apply"
	text := k.fieldText(indent, fieldLabels[1:])
	return strings.Replace(text, byApply, byApply+" (without stored_config: reload)", 1)
}

// syntax is like usages, but has a second line only if the `no` form takes arguments.
func (k *Keyword) syntax() []string {
	if k.Negatable && len(k.NoArgs) == 0 {
		return []string{"[no] " + k.Usage()}
	}
	return k.usages()
}

func (k *Keyword) scope() string {
	switch {
	case k.PerService:
		return "service"
	case k.Kind == KindLocal:
		return "node"
	}
	return "global"
}

func (k *Keyword) appliedBy() string {
	switch {
	case k.Reloaded:
		return "reload"
	case k.StartOnly:
		return "restart"
	case k.Kind == KindLocal:
		return "reload, command"
	}
	return "apply, command"
}
