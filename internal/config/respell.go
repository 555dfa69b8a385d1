package config

import (
	"slices"
	"strings"
)

// Replies keep the classic spellings of settings, because scripts parse them. Output for people is
// rewritten with the spellings that the manual teaches.

// RespellChanges rewrites the + and - lines of a reply with `sticky`, `balance` and `server NAME
// HOST:PORT`. Other lines stay as they are.
func RespellChanges(reply string) string {
	var lines []string
	for line := range strings.SplitSeq(reply, "\n") {
		sign, rest, _ := strings.Cut(line, " ")
		setting, _, _ := strings.Cut(rest, authorMark)
		author := rest[len(setting):]
		if (sign != "+" && sign != "-") || setting == "" {
			lines = append(lines, line)
		} else if respelled := respell(setting); respelled != "" {
			lines = append(lines, sign+" "+respelled+author)
		} else if len(lines) > 0 { // the line is dropped, so its author goes to the line above, which it turned off
			lines[len(lines)-1] += author
		}
	}
	return strings.Join(lines, "\n")
}

// authorMark precedes the time and the author of a change in the reply of `diff`.
const authorMark = "  # "

// respell returns a line of Write in the manual's spelling. It returns nothing for a switch of `sticky`
// or `balance` that is off, since a file has no line for that.
func respell(line string) string {
	words, service := strings.Fields(line), ""
	if len(words) > 2 && words[0] == "service" {
		words, service = words[2:], "service "+words[1]+" "
	}
	switch setting := strings.Join(words, " "); {
	case len(words) == 0:
	case words[0] == "no" && slices.Contains(slices.Concat(stickyKeyword.StandsFor, balanceKeyword.StandsFor), keywordOf(setting)):
		return ""
	case setting == "roundrobin":
		return service + "sticky off"
	case words[0] == "cookie":
		return service + "sticky " + setting
	case setting == "weighted_roundrobin": // kept, since it stands for both a `balance` and a `sticky` line
	case slices.Contains(balanceKeyword.StandsFor, words[0]):
		return service + "balance " + strings.TrimSuffix(setting, " sticky")
	case words[0] == "server" && len(words)%2 == 0:
		return service + namedServer(briefServer(setting))
	}
	return line
}

// namedServer returns `server N KEY VALUE ...` as `server NAME HOST:PORT ...`, if it has a name and an
// address.
func namedServer(line string) string {
	var name, host, port string
	var others []string
	for pair := range slices.Chunk(strings.Fields(line)[2:], 2) {
		switch pair[0] {
		case "name":
			name = pair[1]
		case "address":
			host = pair[1]
		case "port":
			port = strings.TrimPrefix(pair[1], "0")
		case "backup":
			others = append(others, strings.TrimSuffix("backup "+pair[1], " on"))
		default:
			others = append(others, pair...)
		}
	}
	if name == "" || host == "" {
		return line
	}
	if strings.HasPrefix(host, "/") {
		port = ""
	}
	return strings.Join(slices.Concat([]string{"server", name}, Endpoint(host, port), others), " ")
}
