package config

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"pen/state"
)

func TestPublic(t *testing.T) {
	for line, want := range map[string]string{
		"auth bearer /etc/keys unless method OPTIONS except /hook/S /b": "auth bearer /etc/keys unless method OPTIONS except (hidden)",
		"service a path /hooks deny except /hooks/S":                    "service a path /hooks deny except (hidden)",
		"auth forward sso /check?key=S host X-User":                     "auth forward sso /check?(hidden) host X-User",
		"path /a auth forward sso /check unless client office":          "path /a auth forward sso /check unless client office",
		"path / deny if header User-Agent S S":                          "path / deny if header User-Agent (hidden)",
		"no path / deny if header User-Agent S":                         "no path / deny if header User-Agent (hidden)",
		"health http /p?k=S\u00a0S":                                     "health http (hidden)",
		"header request set K\u00a0S":                                   "header request set (hidden)",
		"path / deny if header User-Agent in /etc/bots":                 "path / deny if header User-Agent in /etc/bots",
		"path /api request_rate 10/1 count":                             "path /api request_rate 10/1 count",
		"header response replace Location S S":                          "header response replace Location (hidden)",
		"header request set X-Real-IP $client":                          "header request set X-Real-IP $client",
		"header request add Cookie $host=S":                             "header request add Cookie (hidden)",
		"no header request Cookie":                                      "no header request Cookie",
		"health_header Key S":                                           "health_header Key (hidden)",
		"divert header X-Canary S canary":                               "divert header X-Canary (hidden) canary",
		"divert header X-Canary canary":                                 "divert header X-Canary canary",
		"no divert header X-Canary S":                                   "no divert header X-Canary (hidden)",
		"divert method PUT POST writer":                                 "divert method PUT POST writer",
		"health udp S S":                                                "health udp (hidden)",
		"health http GET /up?k=S 200 body S":                            "health http GET /up?(hidden) 200 body (hidden)",
		"health postgres primary":                                       "health postgres primary",
		"track 6379 redis primary":                                      "track 6379 redis primary",
		"health_user S":                                                 "health_user (hidden)",
		"track exec /bin/check S":                                       "track exec /bin/check (hidden)",
		"track 1812 udp S S":                                            "track 1812 udp (hidden)",
		"respond 200 S S":                                               "respond 200 (hidden)",
		"redirect to https://example.com/a?S 302":                       "redirect to https://example.com/a?(hidden) 302",
		"redirect to https://S@example.com/":                            "redirect to https://(hidden)",
		"server web1 10.0.0.1:80 weight 2":                              "server web1 10.0.0.1:80 weight 2",
		"acl office permit 10.0.0.0/8":                                  "acl office permit 10.0.0.0/8",
		"cluster transfer pen2":                                         "cluster transfer pen2",

		// Mistyped lines are logged too.
		"":                              "",
		"heder request set Key S":       "(hidden)",
		"header request Key S":          "header request Key (hidden)",
		"header set Key S":              "header set (hidden)",
		"header request set Key:S":      "header request set Key:(hidden)",
		"path /a deny excpt /S":         "path /a deny excpt (hidden)",
		"path /a denny S":               "path /a (hidden)",
		"path / deny if heder Key S":    "path / deny if (hidden)",
		"health redis S":                "health redis (hidden)",
		"health postgres S primary":     "health postgres (hidden)",
		"health https://u:S@a.test/":    "health https://(hidden)",
		"health tpc S S":                "health tpc (hidden)",
		"auth basic /etc/users /hook/S": "auth basic /etc/users (hidden)",
	} {
		if got := Public(line); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
		if again := Public(want); strings.Contains(again, "S") != strings.Contains(want, "S") {
			t.Errorf("%q becomes %q", want, again)
		}
	}
}

// The rule fails safely, so the list here is of the keywords that hide something without saying what. A
// new keyword with free text either declares it, or joins this list.
func TestFreeTextIsHiddenUnlessItsKeywordDeclaresIt(t *testing.T) {
	var got []string
	for _, k := range table {
		if !k.isCommand && k.public == nil && slices.ContainsFunc(k.Args, Arg.isHidden) {
			got = append(got, k.Name)
		}
	}
	if want := []string{"acme_account", "health_user", "respond", "track_user"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	undeclared := Keyword{Args: []Arg{seconds(0), {Name: "TEXT"}, seconds(0)}}
	if got, want := undeclared.publicArgs([]string{"1", "a", "2"}, false), []string{"1", hidden, hidden}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestEveryOptionIsNamedInItsOperation(t *testing.T) {
	for _, o := range state.Options() {
		if got := PublicOp(state.Set{Option: o, Value: state.Int(1)}); !strings.HasPrefix(got, o.String()) && strings.Contains(got, hidden) {
			t.Errorf("%v: got %q", o, got)
		}
	}
}

func TestAMessageLosesTheSecretsOfItsLines(t *testing.T) {
	long := strings.Repeat("Token-", 30)
	secrets := SecretsOf(nil, "path / deny if header Key Open Sesame", `health tcp AUTH\x20pw1 ok`, "path /a deny except /"+long, "respond 503 no such service")
	for message, want := range map[string]string{
		"path / deny if header key open sesame has no effect": "path / deny if header key (hidden) (hidden) has no effect",
		`"AUTH\\x20pw1" is too short`:                         `"(hidden)" is too short`,
		`except "/` + long[:70] + `" is not below /a`:         `except "(hidden)" is not below /a`,
		`unexpected argument "ok"`:                            `unexpected argument "(hidden)"`,
		"service a: the port is open, and ok":                 "service a: the port is open, and ok",
	} {
		if got := secrets.Hide(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSecretsAreFoundInAnyCaseAndOnlyAsWholeWords(t *testing.T) {
	accented := "x" + strings.Repeat("É", 20) // its head ends within a character
	secrets := SecretsOf(nil, "respond 200 tok-1 tok-12 İst-anbul "+accented, "health_user lb", "respond 503 no no no")
	for message, want := range map[string]string{
		"TOK-1, tok-12":                     "(hidden), (hidden)",
		"tok-123 and stok-1":                "tok-123 and stok-1",
		"\xff İst-anbul ist-anbul":          "\xff (hidden) (hidden)",
		strings.ToLower(accented) + " ends": "(hidden) ends",
		"health_user lb, on the node lb":    "health_user (hidden), on the node lb",
		"respond 503 no no no has no use":   "respond 503 (hidden) (hidden) (hidden) has no use",
	} {
		if got := secrets.Hide(message); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSecretsWithOddCharactersAreHiddenWhole(t *testing.T) {
	for _, secret := range []string{"Tok\u00a0en1", strings.Repeat("a", 30) + `"tail`} {
		secrets := SecretsOf(nil, "path / deny if header K "+secret)
		for message, want := range map[string]string{
			"header k " + secret + " has no effect": "header k (hidden) has no effect",
			strconv.Quote(secret) + ": too long":    `"(hidden)": too long`,
		} {
			if got := secrets.Hide(message); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}

func TestFindingsLoseTheSecretsOfTheSettingsAndOfTheirLines(t *testing.T) {
	report := Report{{What: "tok-1 and tok-2", Expected: "tok-1", Hint: "tok-2", line: "respond 200 tok-2"}}
	got := SecretsOf(nil, "respond 200 tok-1").HideFindings(report)[0]
	if got.What != "(hidden) and (hidden)" || got.Expected != hidden || got.Hint != hidden {
		t.Errorf("got %+v, want no secret", got)
	}
	if report[0].Hint != "tok-2" {
		t.Errorf("got %+v, want the requester's report unchanged", report[0])
	}
}

func TestAValueWithAnUnknownVariableIsHiddenWhereverItComesFrom(t *testing.T) {
	for _, value := range []string{"$ecret", "pa$ecret", "$ecret-1", "$host a$ecret b", `"$ecret\"`, strings.Repeat("x", 30) + "$ecret" + strings.Repeat("y", 50)} {
		line := "header request set K " + value
		_, inFile := ParseReader("pen.conf", strings.NewReader("defaults\nservice a "+line))
		_, inOption := ParseArgs([]string{"--header", "request set K " + value, "80"})
		for _, err := range []error{inFile, inOption} {
			if err == nil || !strings.Contains(err.Error(), "$ecret") {
				t.Fatalf("%s: got %v, want the word for the requester", value, err)
			}
			if got := SecretsOf(nil).HideError(err); strings.Contains(got, "ecret") {
				t.Errorf("%s: got %q, want no secret", value, got)
			}
		}
		_, reply := ParseControl(line)
		if got := SecretsOf(nil, line).Hide(reply.Log) + Public(line); strings.Contains(got, "ecret") {
			t.Errorf("%s: got %q, want no secret", value, got)
		}
	}
}

func TestARefusedOpenPathIsHidden(t *testing.T) {
	for _, path := range []string{"/hook?Token-1", "=/hook?Token-1", "=Token-1"} {
		_, err := ParseReader("pen.conf", strings.NewReader("auth basic /users except "+path))
		if err == nil || !strings.Contains(err.Error(), path) {
			t.Fatalf("%s: got %v, want the path for the requester", path, err)
		}
		if got := SecretsOf(nil).HideError(err); strings.Contains(got, "Token") {
			t.Errorf("%s: got %q, want no secret", path, got)
		}
	}
}

func TestARefusedOptionIsPrintedWithoutItsSecrets(t *testing.T) {
	line, err := ParseArgs([]string{"-O", "header request set K pa$ecret", "-O", "http", "80"})
	if err != nil {
		t.Fatal(err)
	}
	s := line.Statements[slices.IndexFunc(line.Statements, func(s Statement) bool { return s.Keyword.Kind == KindIgnored })]
	if want := "header request set K " + hidden; s.Text != want {
		t.Errorf("got the line %q, want %q", s.Text, want)
	}
	if got, want := s.Reply(nil, nil), `unknown variable in "(hidden)"`; !strings.Contains(got, want) {
		t.Errorf("got the reply %q, want %q", got, want)
	}
}

func FuzzPublic(f *testing.F) {
	f.Add("service a no path /a auth forward s /c?k if header K in f except /b")
	f.Add("header request set K $client")
	f.Add("divert header K v s")
	f.Add("track 80 http /?a body b")
	f.Fuzz(func(t *testing.T, line string) {
		words := strings.Fields(line)
		for i, shown := range publicWords(words) {
			if !strings.HasPrefix(words[i], strings.TrimSuffix(shown, hidden)) {
				t.Errorf("%q is shown as %q", words[i], shown)
			}
		}
		SecretsOf(nil, line).Hide(line)
	})
}
