package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pen/internal/admin/control"
	"pen/internal/config"
)

// answerAsReviewer refuses a text that ends with "typo", and without the word anyway any other request but
// a text that ends with "good". Otherwise it repeats the command and the files.
func answerAsReviewer(ctx context.Context, from control.Peer, line string, w io.Writer) {
	if strings.HasPrefix(line, "revisions") {
		answer(ctx, from, line, w)
		return
	}
	var u config.Upload
	if strings.Contains(line, " -") {
		json.NewDecoder(control.Input(w)).Decode(&u)
	}
	switch text := string(u.Files["site.conf"]); {
	case strings.HasSuffix(text, "typo\n"):
		fmt.Fprintln(w, "error: a fault")
	case strings.HasSuffix(text, "good\n"), strings.HasSuffix(line, " anyway"):
		fmt.Fprintf(w, "made %s %q\n", line, u.Files)
	default:
		fmt.Fprintf(w, "error: one reason\nanother\n%spenctl ... anyway\n", control.WayOut)
	}
}

func TestTheWordAnyway(t *testing.T) {
	t.Chdir(t.TempDir())
	serveWith(t, "./ctl", answerAsReviewer)
	for _, name := range []string{"a.conf", "anyway", "it's"} {
		os.WriteFile(name, nil, 0o600)
	}
	const refusal = "error: one reason\nanother\nnothing was changed; if you mean it, run: penctl "
	for _, c := range []struct {
		words, want string
		status      int
	}{
		{"apply a.conf", refusal + "apply a.conf anyway\n", refused},
		{"apply a.conf check", refusal + "apply a.conf check anyway\n", refused},
		{"-t 5 ./ctl cluster force reload", refusal + "-t 5 ./ctl cluster force reload anyway\n", refused},
		{"replace keys=it's", refusal + `replace 'keys=it'\''s' anyway` + "\n", refused},
		{"-o json reload", `\nnothing was changed; if you mean it, run: penctl -o json reload anyway"}`, refused},
		{"apply a.conf check anyway", `made apply - check anyway map["a.conf":""]`, done},
		{"replace ./anyway anyway", `made replace - anyway map["anyway":""]`, done},
		{"apply ./anyway", refusal + "apply ./anyway anyway\n", refused},
		{"apply anyway", "a file named anyway is ./anyway", unreachable},
		{"replace anyway a.conf", "anyway must be the last word", unreachable},
	} {
		var out strings.Builder
		if status := run(t.Context(), strings.Fields(c.words), "./ctl", &out, &out); status != c.status || !strings.Contains(out.String(), c.want) {
			t.Errorf("%s: got %d, %q; want %d, %q", c.words, status, &out, c.status, c.want)
		}
	}
}

func TestEditAsksAtATerminal(t *testing.T) {
	const withAnyway, without = "go on anyway (a), or stop (s)? ", "Edit again (e), or stop (s)? "
	for _, c := range []struct {
		name, typed string // the editor appends one typed line to the text
		want        []string
		questions   int
	}{
		{"no refusal", "good\n", []string{"made edit - map"}, 0},
		{"a fault", "typo\n", []string{"a fault", "your text is in"}, 0},
		{"stop", "bad\ns\n", []string{"another\r\n", withAnyway, "your text is in"}, 1},
		{"end of input", "bad\n\x04", []string{"your text is in"}, 1},
		{"anyway", "bad\n\ny\na\n", []string{"made edit - anyway", `\nbad\n"`}, 3},
		{"again", "bad\ne\ngood\n", []string{"made edit - map", `\nbad\ngood\n"`}, 1},
		{"a fault is not overridden", "bad\ne\ntypo\na\ns\n", []string{without, "your text is in"}, 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			screen, terminal := openTerminal(t)
			dir := t.TempDir()
			cmd := exec.CommandContext(t.Context(), "penctl", serveWith(t, filepath.Join(dir, "ctl"), answerAsReviewer), "edit")
			cmd.Env = append(os.Environ(), "TMPDIR="+dir, `VISUAL=read line; echo "$line" >>`)
			cmd.Stdin, cmd.Stdout, cmd.Stderr = terminal, terminal, terminal
			io.WriteString(screen, c.typed)
			err := cmd.Run()
			terminal.Close()
			shown, _ := io.ReadAll(screen) // it ends with EIO
			for _, want := range c.want {
				if !strings.Contains(string(shown), want) {
					t.Errorf("got %q, want %q in it", shown, want)
				}
			}
			if got := strings.Count(string(shown), "stop (s)? "); got != c.questions || strings.Contains(string(shown), "if you mean it") {
				t.Errorf("got %q, want %d questions, and no command to run", shown, c.questions)
			}
			saved := regexp.MustCompile(`your text is in (\S+)`).FindSubmatch(shown)
			if (saved != nil) != (err != nil) {
				t.Fatalf("got %q and the status %v", shown, err)
			}
			if saved != nil {
				first, _, _ := strings.Cut(c.typed, "\n")
				if text, _ := os.ReadFile(string(saved[1])); !strings.Contains(string(text), first) {
					t.Errorf("got the saved text %q, want %q in it", text, first)
				}
			}
		})
	}
}
