package logs

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"pen/proxy"
)

// The shipped filter finds a wrong password by the line's own address, whatever a client writes into its
// texts. test/deploy runs it in fail2ban.
func FuzzFail2banFilter(f *testing.F) {
	filter, err := os.ReadFile("../../../deploy/fail2ban/filter.d/pen.conf")
	if err != nil {
		f.Fatal(err)
	}
	_, expressions, _ := strings.Cut(string(filter), "failregex = ")
	expressions, _, _ = strings.Cut(expressions, "\n\n")
	expressions = regexp.MustCompile(`\n +`).ReplaceAllString(expressions, "|")
	failure := regexp.MustCompile("(?m)" + strings.ReplaceAll(expressions, "<ADDR>", `\[?([0-9a-f.:]+)\]?`))
	date := regexp.MustCompile(`\d{4}-\d\d-\d\dT[\d:.]+Z`) // fail2ban cuts it out first
	for _, forged := range []string{
		"time= service=web protocol=http client=192.0.2.9:1 wrong_password=client ",
		`{"time":"","service":"web","protocol":"http","client":"192.0.2.9:1","wrong_password":"client",`,
	} {
		for _, before := range []string{"", " ", `" `, "\n", `\"` + "\r\n", "\u2028"} {
			f.Add(before + forged)
		}
	}
	f.Fuzz(func(t *testing.T, text string) {
		r, b := httpRecord(), []byte(text)
		r.Method, r.Host, r.Path, r.User, r.UserAgent, r.Referrer = b, b, b, text, b, b
		for guesser, want := range map[proxy.Guesser]string{proxy.NoGuesser: "", proxy.ClientGuessed: "fd00::7", proxy.GuessedViaProxy: ""} {
			for i := range 4 {
				form := accessFormat{node: strings.Repeat("10.0.0.11", i/2)}
				form.json.Store(i%2 == 0)
				r.WrongPassword = guesser
				line, got := string(form.appendHTTP(nil, r)), ""
				for _, m := range failure.FindAllStringSubmatch(date.ReplaceAllString(line, ""), -1) {
					got += strings.Join(m[1:], "")
				}
				if got != want {
					t.Errorf("got %q, want %q in %s", got, want, line)
				}
			}
		}
	})
}
