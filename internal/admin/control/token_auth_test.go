package control

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

const someToken = "0123456789abcdef0123456789"

func TestSignatureIsGoodForOneCommandOnOneConnection(t *testing.T) {
	s := start(t, "127.0.0.1:0", Options{})
	key := sha256.Sum256([]byte(someToken))
	s.SetAccess(Access{Tokens: Tokens{{Name: "oncall", Level: Operate, sum: key}}})
	var first []byte
	for _, tt := range []struct {
		name, sent, want string
		replay           bool
	}{
		{"as signed", "pid", "<pid>", false},
		{"another command", "exit", errUnknownToken.Error(), false},
		{"sent again", "pid", errUnknownToken.Error(), true},
	} {
		c := dial(t, s)
		nonce, err := Client{}.challenge(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		signature := sign(key, nonce, "pid")
		if first == nil {
			first = signature
		} else if tt.replay {
			signature = first
		}
		fmt.Fprintf(c, "%s%s\n", signature, tt.sent)
		if got, err := io.ReadAll(c); !strings.Contains(string(got), tt.want) {
			t.Errorf("%s: %q, %v, want %q", tt.name, got, err, tt.want)
		}
		c.Close()
	}
	longest := strings.Repeat("x", MaxLine)
	if got, err := (Client{Addr: s.Addr(), Token: someToken}).Ask(t.Context(), longest); string(got) != "<"+longest+">\n" {
		t.Errorf("the longest command: %.60q, %v", got, err)
	}
}

func TestMistakesInTheFileOfTokens(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "tokens")
	for text, want := range map[string]string{
		"oncall operate":                               "line 1: expected NAME LEVEL TOKEN",
		"#\noncall root " + someToken:                  "line 2: expected read, operate or all",
		"# who\roncall operate " + someToken + "\r":    "line 1: a carriage return (CR) without a line feed",
		`oncall operate "` + someToken + `"`:           "line 1: the token is in quotes",
		"oncall operate “" + someToken + "”":           "line 1: the token is in quotes",
		"oncall operate " + someToken + "\u200b":       "line 1: the token has an invisible character",
		"oncall operate " + someToken + " Anna":        "line 1: expected NAME LEVEL TOKEN",
		"oncall operate 12345":                         "less than 20 characters",
		"a read " + someToken + "\nb all " + someToken: "line 2: an earlier line has the same token",
		strings.Repeat("# long\n", tokensSize):         "more than",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ReadTokens(file)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), someToken) {
			t.Errorf("%.30q: %v, want %q", text, err, want)
		}
	}
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := ReadTokens(file); !errors.Is(err, errPublicTokens) && runtime.GOOS != "windows" {
		t.Errorf("for all to read: %v", err)
	}
	if _, err := ReadTokens(dir); err == nil || !strings.Contains(err.Error(), "not a regular file") {
		t.Errorf("a directory: %v", err)
	}
}

func TestTokensAsEditorsSaveThem(t *testing.T) {
	for text, token := range map[string]string{
		"\ufeff# who\r\noncall operate " + someToken + "\r\n": someToken,
		"\ufeffoncall operate " + someToken:                   someToken,
		"oncall\toperate " + someToken + "  # Anna Lee\n":     someToken,
		"oncall operate #" + someToken + "\r\r\n":             "#" + someToken,
	} {
		all, err := parseTokens([]byte(text))
		if got := all.Find(token); err != nil || len(all) != 1 || got == nil || got.Name != "oncall" || got.Level != Operate {
			t.Errorf("%q: got %+v, %v, want the token of oncall", text, all, err)
		}
	}
}

func FuzzParseTokens(f *testing.F) {
	f.Add([]byte("# who\noncall operate " + someToken + "\r\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		all, _ := parseTokens(text)
		for _, token := range all {
			if token.Name == "" || token.Level < Read || token.Level > All {
				t.Errorf("%q gives %+v", text, token)
			}
		}
	})
}
