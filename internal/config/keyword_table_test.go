package config

import (
	"os/exec"
	"strings"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

func TestRowsAreWhole(t *testing.T) {
	for _, k := range Keywords() {
		switch {
		case k.Help == "" || strings.HasSuffix(k.Help, ".") || strings.Contains(k.Help, "\n"):
			t.Errorf("%s: help %q", k.Name, k.Help)
		case k.Kind == KindReplicated && k.ops == nil:
			t.Errorf("%s: replicated, and changes nothing", k.Name)
		case k.Kind == KindLocal && k.set == nil:
			t.Errorf("%s: local, and sets nothing", k.Name)
		case k.Kind == KindUnavailable && (k.reason == "" || k.check == nil || k.reject == nil):
			t.Errorf("%s: unavailable, and does not say why", k.Name)
		case Lookup(k.Name).Contexts&InControl == 0 && k.Contexts != InFile:
			t.Errorf("%s: not for the control port", k.Name)
		case k.Contexts&InControl != 0 && Lookup(k.Name) != k || k.Contexts&InFile != 0 && lookup(k.Name, InFile) != k:
			t.Errorf("%s: not found", k.Name)
		}
		for i, a := range k.Args {
			if a.Optional && i < len(k.Args)-1 && !k.Args[i+1].Optional {
				t.Errorf("%s: %s is optional and stands before one that is not", k.Name, a.Name)
			}
			if a.Type == TypeEnum && len(a.Among) == 0 || a.Type == TypeInt && a.Min >= a.Max || a.Name == "" {
				t.Errorf("%s: argument %+v", k.Name, a)
			}
		}
	}
	if Lookup("nonsense") != nil {
		t.Error("nonsense is a word")
	}
}

func TestEveryOptionOfTheStateHasAWord(t *testing.T) {
	for _, o := range state.Options() {
		k := KeywordOf(o)
		if k == nil || k.Kind != KindReplicated || k.PerService == o.Global() {
			t.Errorf("%v: got %+v", o, k)
		}
	}
}

func TestEveryWordOfTheOriginalIsKnown(t *testing.T) {
	const original = `abort_on_error acl ascii blacklist block client_acl clients_max close connection conn_max control control_acl
		debug delayed_forward dsr_if dsr_ip dummy epoll exit hash http idle_timeout idlers include keepalive kqueue listen log mode
		peek pending_max pid poll prio recent roundrobin select server servers socket source ssl_ciphers
		ssl_client_renegotiation_interval ssl_ocsp_response ssl_option ssl_sni_path status stubborn tarpit_acl tcp_fastclose
		tcp_nodelay timeout tracking transparent web_stats weight write`
	names := map[string]bool{}
	for name := range strings.FieldsSeq(original) {
		names[name] = true
		if k := Lookup(name); k == nil {
			t.Errorf("%s is not known", name)
		} else if k.NotOriginal {
			t.Errorf("%s is taken for new", name)
		}
	}
	for _, k := range Keywords() {
		if !names[k.Name] && !k.NotOriginal {
			t.Errorf("%s is taken for the original's", k.Name)
		}
	}
}

func TestUnhandledNamesWhatIsMissing(t *testing.T) {
	missing := Unhandled(func(name string) bool { return name != "servers" && name != "reload" })
	equal(t, "missing", missing, []string{"reload", "servers"})
	for _, name := range []string{"pid", "mode", "help", "timeout", "debug", "log", "block"} {
		if Lookup(name).NeedsHandler() {
			t.Errorf("%s needs a handler", name)
		}
	}
}

func TestHelp(t *testing.T) {
	text := Help("") + "\n"
	for _, word := range []string{"hash", "control", "cluster", "peers", "http", "reload"} {
		entry := Help(word)
		for _, k := range byName[word] {
			if page, _ := k.note(); page.name != classicTopic {
				entry = strings.Replace(entry, k.textNotes(), "", 1)
			}
		}
		text += entry + "\n"
	}
	golden(t, "help.txt", text+Usage())
	for line := range strings.SplitSeq(Help("")+Usage(), "\n") {
		if len(line) > 120 {
			t.Errorf("long line %q", line)
		}
	}
}

func TestUsageFitsATerminalAndBeginsWithInit(t *testing.T) {
	text := Usage()
	for line := range strings.SplitSeq(text, "\n") {
		if len(line) > 80 {
			t.Errorf("%d columns: %s", len(line), line)
		}
	}
	rest := text
	for _, option := range []string{"--init", "--peers", "--vip", "-A", "-x", "-L", "-P", "-Z"} {
		var found bool
		_, rest, found = strings.Cut(rest, "\n  "+option+" ")
		if !found {
			t.Fatalf("%s is missing or out of order in\n%s", option, text)
		}
	}
}

func TestManual(t *testing.T) {
	roff := WordsRoff() + CommandsRoff()
	for _, k := range Keywords() {
		if !strings.Contains(roff, `\fB`+k.Name) {
			t.Errorf("%s is not in the manual", k.Name)
		}
	}
	for _, o := range shortFlags {
		if o.help != "" && !strings.Contains(OptionsRoff(), `\-`+string(o.letter)+"\n") && !strings.Contains(OptionsRoff(), `\-`+string(o.letter)+` "`) {
			t.Errorf("-%c is not in the manual", o.letter)
		}
	}
	groff, err := exec.LookPath("groff")
	if err != nil || tier.Quick(t) {
		return // the form is all that is left to check
	}
	cmd := exec.CommandContext(t.Context(), groff, "-man", "-Tutf8", "-ww")
	cmd.Stdin = strings.NewReader(".TH PEN 1\n.SH WORDS\n" + roff + ".SH OPTIONS\n" + OptionsRoff())
	var complaints strings.Builder
	cmd.Stderr = &complaints
	if err := cmd.Run(); err != nil || complaints.Len() > 0 {
		t.Errorf("groff: %v\n%s", err, complaints.String())
	}
}

func TestRetiredKeywordsAreReadButHaveNoHelp(t *testing.T) {
	for word, line := range map[string]string{"edition": "edition 2027", "http_errors": "http_errors"} {
		read(t, line)
		if got := Help(word); !strings.HasPrefix(got, errorMark+"help: unknown keyword") {
			t.Errorf("%s: got %q, want an unknown keyword", word, got)
		}
	}
}
