package bugreport

import (
	"bytes"
	"regexp"
	"strconv"
	"strings"

	"pen/internal/config"
)

// A report has only the public words of settings, see config.Public. A log may be from a version that hid
// fewer, so it is filtered again.

// settingLine matches a line of a configuration file, or of `diff`. Its groups are the sign or the comment
// mark in front, the statement, and the author that `diff` adds.
var settingLine = regexp.MustCompile(`(?m)^([ \t]*(?:[+-] |#(?: no effect:)? *)?)(\S.*?)((?:  # \d{4}-.*)?\r?)$`)

// publicSettings returns a text with only the public words of those lines that are statements, and these
// statements as they were.
func publicSettings(text []byte) (public []byte, statements []string) {
	public = settingLine.ReplaceAllFunc(text, func(line []byte) []byte {
		parts := settingLine.FindSubmatch(line)
		statement := string(parts[2])
		if !config.IsStatement(statement) {
			return line
		}
		statements = append(statements, statement)
		return []byte(string(parts[1]) + config.Public(statement) + string(parts[3]))
	})
	return public, statements
}

// loggedSettings matches an attribute of the log that has statements, with "; " between them.
var loggedSettings = regexp.MustCompile(`\b(?:change|command|line|what)="(?:[^"\\\n]|\\.)*"`)

// longOption matches a keyword on a command line, and the rest of that line.
var longOption = regexp.MustCompile(` --[a-z].*`)

// publicLog returns a text with only the public words of the statements in its log lines and command lines.
func publicLog(text []byte) []byte {
	text = loggedSettings.ReplaceAllFunc(text, func(attribute []byte) []byte {
		key, quoted, _ := bytes.Cut(attribute, []byte("="))
		value, _ := strconv.Unquote(string(quoted)) // a garbled one is left out
		parts := strings.Split(value, "; ")
		for i, part := range parts {
			statement := strings.TrimLeft(part, "+- ")
			parts[i] = part[:len(part)-len(statement)] + config.Public(statement)
		}
		return strconv.AppendQuote([]byte(string(key)+"="), strings.Join(parts, "; "))
	})
	return publicOptions(text)
}

// publicOptions cuts each command line after the public words of the first option that has others. Nothing
// marks where the value of an option ends.
func publicOptions(text []byte) []byte {
	return longOption.ReplaceAllFunc(text, func(line []byte) []byte {
		options := strings.Split(string(line), " --")
		for i, option := range options {
			name, value, _ := strings.Cut(strings.Replace(option, "=", " ", 1), " ")
			statement := strings.ReplaceAll(name, "-", "_") + " " + strings.TrimLeft(value, `"'`)
			if len(config.SecretsOf(nil, statement)) > 0 {
				return []byte(strings.Join(append(options[:i], config.Public(statement)), " --"))
			}
		}
		return line
	})
}

// withoutSecretsOf returns a replacer that removes the secrets of these statements, wherever they stand.
func withoutSecretsOf(statements []string) *strings.Replacer {
	var pairs []string
	for _, text := range config.SecretsOf(nil, statements...).Texts() {
		pairs = append(pairs, text, removed)
	}
	return strings.NewReplacer(pairs...)
}
