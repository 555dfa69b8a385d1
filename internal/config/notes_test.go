package config

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/internal/health"
)

// entries returns the keywords that have an entry of their own.
func entries() []*Keyword {
	return slices.DeleteFunc(Keywords(), func(k *Keyword) bool {
		_, n := k.note()
		return n.title == ""
	})
}

func TestNotesBelongToKeywords(t *testing.T) {
	if files, _ := noteFiles.ReadDir("notes"); len(files) != len(topicNames) {
		t.Errorf("got %d files of notes, and %d topicNames", len(files), len(topicNames))
	}
	seen := map[string]bool{}
	for _, page := range topics() {
		if page.title == "" {
			t.Errorf("notes/%s.md is missing, or has no title", page.name)
		}
		for _, n := range page.notes {
			if n.keyword() == nil || seen[n.title] {
				t.Errorf("notes/%s.md: %q is no keyword, or has two entries", page.name, n.title)
			}
			seen[n.title] = true
			for _, markup := range []string{"](", "**", "```", "\n    ", "####"} {
				if strings.Contains(withoutLinks(n.text), markup) {
					t.Errorf("the notes on %s have %q, which help cannot show", n.title, markup)
				}
			}
		}
	}
}

func TestEveryKeywordHasAllParts(t *testing.T) {
	notation := regexp.MustCompile(`^[\w.-]+( \d+)?( \(.+\))?$`)
	inSummary := regexp.MustCompile(`\]$|the default is`)
	for _, k := range table {
		page, n := k.note()
		switch {
		case page.name == "":
			t.Errorf("%s has no entry in notes/", k.title())
		case inSummary.MatchString(k.Help):
			t.Errorf("%s: the default belongs in the notes, not in %q", k.title(), k.Help)
		case page.name == classicTopic, k.isCommand && len(k.Args) == 0:
		case len(n.fields[fieldExample]) == 0:
			t.Errorf("%s has no example", k.title())
		case !k.isCommand && !notation.MatchString(strings.Join(n.fields[fieldDefault], "\n")):
			t.Errorf("%s: got the default %q, want a value and at most a remark in parentheses", k.Name, n.fields[fieldDefault])
		}
	}
}

// Each example is added to a file that has what the examples refer to, and must pass
// pen --check --offline.
func TestExamplesOfKeywordsPassTheCheck(t *testing.T) {
	const (
		site    = "acl office permit 192.0.2.0/24\nservice shop\nhttp\nserver a 10.0.1.1:80\nservice www\nlisten 10.0.0.10:80\nserver b 10.0.1.2:80\n"
		cluster = "cluster shop\npeers 10.0.0.11 10.0.0.12 10.0.0.13\n"
		address = cluster + "vip 192.0.2.1/32 dev lo\n"
	)
	before := map[string]string{ // by keyword, else by topic
		"http": site + "http\n", "routes": site + "http\n", "tls": site + "ssl_certificate a.pem\n",
		"cluster": address + site, "addresses": address + site, "moves": address + site, "tracking": address + site,
		"divert": "service api\nserver a 10.0.0.2:80\nservice www\nlisten 80\nhttp\nserver a 10.0.0.1:80\n",
		"acl":    "listen 80\n", "geoip_db": "listen 80\n",
		"ssl_certificate": site, "ssl_key": site,
		"ssl_servers_ca_file": site + "ssl_servers verify\n", "ssl_servers_name": site + "ssl_servers verify\n",
		"anycast": cluster + site, "stored_config": cluster + "control /run/pen/ctl\n",
		"client_from": site + "http\nacl cdn permit 198.51.100.0/24\n", "request_rate": site + "http\n", "restrictions": site + "http\n",
		"listen": "server a 10.0.1.1:80\n", "peers": "cluster shop\n" + site, "serve_standby": address, "survive": address + "listen 80\n",
	}
	for words, lines := range map[string]string{ // what these keywords need
		"acme_dir":                        "http\n",
		"client_exempt_acl client_prefix": "client_rate 9/1\n",
		"cookie_attributes":               "http\ncookie a\n",
		"health_all_down health_database health_fall health_fast_interval health_interval health_password_file " +
			"health_port health_rise health_timeout health_user on_down": "health postgres\n",
		"health_header health_host": "health http /\n",
		"http_log":                  "http\naccess_log a.log\n",
		"http_log_fields":           "http\naccess_log a.log\nhttp_log\n",
		"notify_run_as":             address + "notify /bin/true\n",
		"queue_timeout":             "queue 5\n",
		"server":                    "balance weighted_roundrobin\n",
		"tarpit_acl":                "dsr_if eth0\n",
		"track_all_down track_expect track_fall track_fast_interval track_host track_interval track_password_file " +
			"track_rise track_run_as track_timeout track_user": address + "track exec /bin/true\ntrack 6379 redis\n",
		"web_anonymous": "control_tokens /tokens\n",
	} {
		for word := range strings.FieldsSeq(words) {
			before[word] = site + lines
		}
	}
	file := filepath.Join(t.TempDir(), "pen.conf")
	line, err := ParseArgs([]string{"--check", "--offline", "-F", file})
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range entries() {
		if k.isCommand {
			continue // TestCommandsAreUnderstood in docs also knows what penctl adds
		}
		page, n := k.note()
		examples := n.fields[fieldExample]
		areAlternatives := !k.Repeatable && !slices.ContainsFunc(examples, func(line string) bool { return keywordOf(line) != k.Name })
		if !areAlternatives {
			examples = []string{strings.Join(examples, "\n")}
		}
		for _, example := range examples {
			text := cmp.Or(before[k.Name], before[page.name], site) + example + "\n"
			if k.Name == "defaults" {
				text += "service more\nlisten 81\nserver c 10.0.1.3:80\n"
			}
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			if report := (Checker{}).Check(t.Context(), line); !report.OK() {
				t.Errorf("%s: %v", k.Name, report)
			}
		}
	}
}

func TestAppliedByAgreesWithTheControlPort(t *testing.T) {
	for _, k := range entries() {
		if k.isCommand {
			continue
		}
		fields := k.fields()
		i := slices.IndexFunc(fields[fieldExample], func(line string) bool {
			return strings.Fields(strings.TrimPrefix(line, "no "))[0] == k.Name
		})
		if i < 0 {
			t.Errorf("the example of %s does not use it", k.Name)
			continue
		}
		_, refusal := ParseControl(fields[fieldExample][i])
		if by := fields[fieldAppliedBy][0]; strings.Contains(by, "command") != (refusal == nil && !k.StartOnly) {
			t.Errorf("%s is applied by %s, but the control port's refusal is %+v", k.Name, by, refusal)
		}
	}
}

func TestOnlyTheLinesOfARevisionAreAppliedByApply(t *testing.T) {
	for _, k := range entries() {
		if k.isCommand {
			continue
		}
		refusal := new(collector).adopt(&Statement{Keyword: k})
		if by := k.fields()[fieldAppliedBy][0]; strings.HasPrefix(by, "apply") != (refusal == nil) {
			t.Errorf("%s is applied by %s, but a revision's refusal is %v", k.Name, by, refusal)
		}
	}
	for word, want := range map[string]string{
		"http":       "Applied by: apply (without stored_config: reload), command\n",
		"error_page": "Applied by: apply (without stored_config: reload)\n",
		"debug":      "Applied by: reload, command\n",
	} {
		if got := Help(word); !strings.Contains(got, want) {
			t.Errorf("want %q in\n%s", want, got)
		}
	}
}

func TestNotesHaveEveryCheckAndServerKey(t *testing.T) {
	for _, kind := range health.Kinds() {
		if form := strings.TrimSpace(kind.Name + " " + kind.Args); !strings.Contains(Help("health"), form+"`") {
			t.Errorf("help health lacks %q", form)
		}
	}
	for _, key := range serverKeys {
		if !strings.Contains(Help("server"), "`"+key) {
			t.Errorf("help server lacks %q", key)
		}
	}
}

func TestEveryFormHasAllNotes(t *testing.T) {
	plain := strings.NewReplacer(`\fB`, "", `\fR`, "", `\&`, "", `\e`, `\`, `\-`, "", "-", "", "`", "", "|", "", ":", "", "#", "", " ", "", "\n", "").Replace
	unescaped := strings.NewReplacer(`\[u00E9]`, "é", `\[u00DF]`, "ß").Replace
	man, pages := plain(unescaped(WordsRoff()+CommandsRoff())), ReferencePages()
	for _, page := range topics() {
		reference := plain(withoutLinks(pages[page.file()]))
		for _, n := range page.notes {
			want := slices.Concat(strings.Split(withoutLinks(n.text), "\n"), n.fields[fieldDefault], n.fields[fieldExample])
			for form, text := range map[string]string{"help": plain(Help(n.keyword().Name)), "the manual page": man, "the reference": reference} {
				for _, line := range want {
					if !strings.Contains(text, plain(line)) {
						t.Errorf("%s: %s lacks %q", n.title, form, line)
					}
				}
			}
		}
	}
}
