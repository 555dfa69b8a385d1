package commands

import (
	"errors"
	"strings"
)

var errNoForce = errors.New("only what the control port sets for the whole cluster can be forced, such as: cluster force server 0 max 100")

// forcedCommand strips the prefix `cluster force` from a line. If no command follows it, the line
// is returned unchanged.
func forcedCommand(line string) (command string, force bool) {
	rest, ok := line, true
	for _, word := range []string{"cluster", "force"} {
		var first string
		first, rest, _ = strings.Cut(strings.TrimLeft(rest, " "), " ")
		ok = ok && first == word
	}
	if rest = strings.TrimLeft(rest, " "); !ok || strings.TrimRight(rest, " \r\n\x00") == "" {
		return line, false
	}
	return rest, true
}
