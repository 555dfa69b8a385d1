package main

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pen/internal/config"
)

// typed returns what a command shows on a terminal of 80 columns, and its exit status.
func typed(t *testing.T, at, command string) (string, int) {
	t.Helper()
	screen, terminal := openTerminal(t)
	if err := unix.IoctlSetWinsize(int(terminal.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Row: 24, Col: 80}); err != nil {
		t.Fatal(err)
	}
	shown := make(chan []byte)
	go func() { // a long reply does not fit into the terminal's buffer
		text, _ := io.ReadAll(screen) // it ends with EIO
		shown <- text
	}()
	status := run(t.Context(), strings.Fields(command), at, terminal, terminal)
	terminal.Close()
	return strings.ReplaceAll(string(<-shown), "\r\n", "\n"), status
}

const nodeTable = `cluster shop, seen from pen1: quorum, 2 of 2 alive

NODE   ROLE   STATE           ADDRESS         PRIO  APPLIED  LAG  ELIGIBLE           VERSION  FILE
pen1*  voter  HOLDER(quorum)  10.0.0.11:7950  0     42       0    yes                1.8.0    same
pen2   voter  standby         10.0.0.12:7950  0     42       0    no: it is drained  1.8.0    same
warning: w
`

func TestOnlyANarrowTerminalChangesTheTableOfNodes(t *testing.T) {
	for _, width := range []int{0, 98} {
		if got := narrowCluster(nodeTable, width); got != nodeTable {
			t.Errorf("%d columns: got\n%s", width, got)
		}
	}
	if got := narrowCluster(nodeTable, 60); !strings.Contains(got, "\npen1*  voter  HOLDER(quorum)  0    yes       1.8.0    same\n") {
		t.Errorf("60 columns: got\n%s", got)
	}
}

func TestHintsGoOnlyToATerminal(t *testing.T) {
	answers := map[string]string{"status": "<html>\n", "diff main.go": "error: no member\n", "diff pen9": "error: no member\n"}
	at := answerer(t, answers)
	for command, want := range map[string]string{
		"status":       "hint: in a pipe, status prints HTML; for text, use penctl top\r\n",
		"diff main.go": "hint: diff takes the name of a node; to preview a file, run `penctl apply main.go check`\r\n",
		"diff pen9":    "",
	} {
		var piped, logged strings.Builder
		screen, terminal := openTerminal(t)
		run(t.Context(), strings.Fields(command), at, &piped, terminal)
		terminal.Close()
		shown, _ := io.ReadAll(screen) // it ends with EIO
		run(t.Context(), strings.Fields(command), at, io.Discard, &logged)
		if string(shown) != want || piped.String() != answers[command] || logged.Len() > 0 {
			t.Errorf("%s: the terminal shows %q, want %q; the pipe gets %q, and a log %q", command, shown, want, &piped, &logged)
		}
	}
}

func TestDiffOfAFileDoesNotAdviseJoiningACluster(t *testing.T) {
	const alone = "error: this node stands alone: set cluster\n"
	at := answerer(t, map[string]string{"diff main.go": alone, "diff pen9": alone, "diff top.go": "error: no answer\n"})
	for command, want := range map[string]string{
		"diff main.go":         "error: main.go is a file\nhint: ",
		"-o text diff main.go": alone,
		"diff pen9":            alone,
		"diff top.go":          "error: no answer\n",
	} {
		if got, status := typed(t, at, command); !strings.HasPrefix(got, want) || status != refused {
			t.Errorf("%s: got status %d and %q, want %q", command, status, got, want)
		}
	}
}

func TestApplyTakesNoOptionForAFile(t *testing.T) {
	if got, status := typed(t, "/nonexistent", "apply --help"); got != config.Help("apply") || status != done {
		t.Errorf("on a terminal: got status %d and %q", status, got)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("--file", []byte("listen 80\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		command, want string
		status        int
	}{
		{"apply --help", "usage: penctl apply FILE [check]", refused},
		{"apply --check site.conf", "no option --check; usage: penctl apply FILE [check]", refused},
		{"apply --file", "pen is not running", unreachable},
	} {
		var stdout, stderr strings.Builder
		status := run(t.Context(), strings.Fields(c.command), "/nonexistent", &stdout, &stderr)
		if status != c.status || stdout.Len() > 0 || !strings.Contains(stderr.String(), c.want) {
			t.Errorf("%s: got %d, %q and %q; want %d and %q", c.command, status, &stdout, &stderr, c.status, c.want)
		}
	}
}

func TestOnlyATerminalGetsRewordedReplies(t *testing.T) {
	answers := map[string]string{
		"help":         "abort_on_error\n",
		"status":       "<html>\n",
		"doctr":        "do_cmd: ignoring command starting with 'doctr'\n",
		"tpo":          "do_cmd: ignoring command starting with 'tpo'\n",
		"bans":         "do_cmd: ignoring command starting with 'bans'\n",
		"reload check": "- no roundrobin\n+ roundrobin\nnothing was done\n",
		"servers":      "0 addr 10.0.0.1 port 80 conn 0 max 0 hard 0 weight 0 prio 0 sx 0 rx 0 state up\nfigures of pen2, which stands by; pen1 holds the address\n",
		"facts": `{"node":"pen2","figures_of":"pen1","services":[{"name":"default","servers":[{"number":0,"text":"up","check":"none","connections":7},
{"number":1,"condition":{"state":"failed"},"text":"failed 3 s ago: ` + strings.Repeat("a long reason, ", 6) + `and its end"}]}]}`,
	}
	answers["cluster restore b"] = "restored what a node that stood alone was after 42 changes, 2027-01-02 10:00:00: 1 settings changed\n"
	answers["cluster transfer"] = ""
	answers["cluster transfer x"] = "error: no member is called x\n"
	answers["cluster"] = nodeTable
	at := answerer(t, answers)
	for command, want := range map[string]string{
		"cluster restore b": `^restored the backup of a standalone node \(42 changes\), 2027`,

		"cluster transfer":   `^done; `,
		"cluster transfer x": `^error: no member is called x\n$`,
		"cluster":            `\npen2 .* no +1.8.0 +same\n    eligible no: it is drained\n\(no room for APPLIED; .*\nwarning: w\n$`,

		"help":         `^Look +status `,
		"status":       `(?s)up \(no check\) +7 .*\n    failed 3 s ago: .*\n      .*and its end\n`,
		"doctr":        `^error: unknown command "doctr", did you mean "doctor"`,
		"tpo":          `did you mean "top"`,
		"bans":         `^do_cmd: `, // the original pen
		"reload check": `^\+ sticky off\nnothing was done\n$`,
		"servers":      `(?s)up \(no check\) +7 .*figures of pen1, which holds`,
	} {
		var piped strings.Builder
		wantStatus := run(t.Context(), strings.Fields(command), at, &piped, io.Discard)
		if text, _ := typed(t, at, "-o text "+command); piped.String() != answers[command] || text != answers[command] {
			t.Errorf("%s: a pipe gets %q, and -o text %q; want %q", command, &piped, text, answers[command])
		}
		if got, status := typed(t, at, command); !regexp.MustCompile(want).MatchString(got) || status != wantStatus {
			t.Errorf("%s: got status %d and\n%s\nwant %d and %s", command, status, got, wantStatus, want)
		}
	}
	if got, _ := typed(t, at, "help all"); got != answers["help"] {
		t.Errorf("help all: got %q, want %q", got, answers["help"])
	}
}

func TestHelpFitsOnAScreenAndItsCommandsExist(t *testing.T) {
	help, _ := typed(t, "", "help")
	if help != dailyCommands || string(fit(help, screen{80, 23})) != help {
		t.Fatalf("want the daily commands on one screen, got\n%s", help)
	}
	if string(fit(usage, screen{columns: 80})) != usage {
		t.Errorf("the usage is wider than 80 columns:\n%s", usage)
	}
	table, _, _ := strings.Cut(help, "\n\n")
	values := strings.NewReplacer("NAME", "web1", "ADDRESS", "10.0.0.1", "NODE", "10.0.0.1", "MINUTES", "5", "N ", "2 ", "[", "", "]", "", " -f", "")
	for line := range strings.Lines(table) {
		for command := range strings.SplitSeq(values.Replace(line[10:36]), ",") {
			if _, refusal := config.ParseControl(command); refusal != nil {
				t.Errorf("%s: %s", command, refusal.Text)
			}
		}
	}
}
