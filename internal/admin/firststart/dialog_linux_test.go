package firststart

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/internal/config"
)

func TestTheDialogueOffersStoredConfig(t *testing.T) {
	const (
		site     = "listen 80\nserver server1 10.0.1.1:80\n" + checked
		complete = "--peers 10.0.0.11,10.0.0.12,10.0.0.13 --vip 10.0.0.10/24 80 10.0.1.1"
	)
	for _, c := range []struct {
		name, args, answers string
		asked               int
		stored              bool
	}{
		{"by default", "", "\n\n10.0.1.1\n\n", 1, true},
		{"in a cluster", "80 10.0.1.1", "10.0.0.12\n10.0.0.10\nY\n", 1, true},
		{"declined", "80 10.0.1.1", "\nperhaps\nn\n", 2, false},
		{"a complete command line", complete, "\n", 0, false},
		{"turned on", "--stored-config 80 10.0.1.1", "\n", 0, true},
		{"turned off", "--no-stored-config 80 10.0.1.1", "\n", 0, false},
		{"a control port on TCP", "-C 8888 80 10.0.1.1", "\n", 0, false},
		{"no terminal", "80 10.0.1.1", "", 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, strings.Fields(c.args)...)
			if c.answers != "" {
				d.cfg.In = strings.NewReader(c.answers)
			}
			if err := Run(t.Context(), d.cfg); err != nil {
				t.Fatal(err, d.out.String())
			}
			out := d.out.String()
			if got := strings.Count(out, "Use stored_config"); got != c.asked {
				t.Errorf("asked %d times, want %d:\n%s", got, c.asked, out)
			}
			own, _ := os.ReadFile(d.file)
			shared, _ := os.ReadFile(filepath.Join(filepath.Dir(d.file), siteName))
			if strings.Contains(string(own), "\nstored_config\n") != c.stored ||
				strings.Contains(string(own), "listen 80") == c.stored ||
				(string(shared) == site) != c.stored {
				t.Errorf("want stored_config %v, got\n%s\nand\n%s", c.stored, own, shared)
			}
		})
	}
}

func TestTheDialogueNamesTheOptionForAnotherPlace(t *testing.T) {
	for args, want := range map[string]bool{"80": true, "-F pen.conf 80": false} {
		var out strings.Builder
		d := dialog{typed: parsed(strings.Fields(args)...), out: &out}
		d.introduce()
		if strings.Contains(out.String(), "-F FILE") != want {
			t.Errorf("%s: got %q, want -F FILE in it: %v", args, &out, want)
		}
	}
}

func TestOnlyAPersonWithoutSystemdIsToldHowToStop(t *testing.T) {
	for _, c := range []struct {
		name            string
		lines           chan string
		bySystemd, want bool
	}{
		{"a person", make(chan string), false, true},
		{"systemd", make(chan string), true, false},
		{"a script", nil, false, false},
	} {
		var out strings.Builder
		d := dialog{lines: c.lines, out: &out}
		d.printNextSteps(&files{made: []string{"pen.conf"}, start: start{control: "/x/ctl", bySystemd: c.bySystemd}}, nil)
		if strings.Contains(out.String(), "kill $(penctl /x/ctl pid)") != c.want {
			t.Errorf("%s: got %q, want the command in it: %v", c.name, &out, c.want)
		}
	}
}

func TestAnswersForTheSiteAreChecked(t *testing.T) {
	d := newDesk(t)
	d.cfg.Check = func(_ context.Context, line *config.CommandLine) config.Report {
		if text, _ := os.ReadFile(line.Local.File); strings.Contains(string(text), "listen 80\n") {
			return config.Report{{Severity: config.SeverityError, What: "port 80 is taken"}}
		}
		return nil
	}
	d.cfg.In = strings.NewReader("\n80\n10.0.1.1\n\n" + "\n8080\n\n\n")
	if err := Run(t.Context(), d.cfg); err != nil {
		t.Fatal(err, d.out.String())
	}
	dir := filepath.Dir(d.file)
	if site, err := os.ReadFile(filepath.Join(dir, siteName)); !strings.Contains(string(site), "listen 8080\n") {
		t.Errorf("got %q, %v after\n%s", site, err, d.out.String())
	}
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("want two files, got %v", left)
	}
}

func TestAnExistingSiteIsNamedAndKept(t *testing.T) {
	for _, c := range []struct {
		name, args, answers string
		writes              bool
	}{
		{"in the dialogue", "80 10.0.1.1", "\n\nno\n", true},
		{"on the command line", "--stored-config 80 10.0.1.1", "\n", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, strings.Fields(c.args)...)
			site := filepath.Join(filepath.Dir(d.file), siteName)
			if err := errors.Join(os.Mkdir(filepath.Dir(site), 0o755), os.WriteFile(site, []byte("listen 99\n"), 0o600)); err != nil {
				t.Fatal(err)
			}
			d.cfg.In = strings.NewReader(c.answers)
			err := Run(t.Context(), d.cfg)
			said := fmt.Sprint(&d.out, err)
			if (err == nil) != c.writes || !strings.Contains(said, site+", which already exists") {
				t.Errorf("got %s", said)
			}
			if text, _ := os.ReadFile(site); string(text) != "listen 99\n" {
				t.Errorf("site.conf has become %q", text)
			}
		})
	}
}

func TestTheNodesFileCannotHaveTheSitesName(t *testing.T) {
	err := checkSiteIsFree(filepath.Join(t.TempDir(), siteName))
	if err == nil || !strings.Contains(err.Error(), "-F") {
		t.Errorf("got %v", err)
	}
}

func TestTheEndOfInputNamesTheOptionsForStoredConfig(t *testing.T) {
	d := newDesk(t, "80", "10.0.1.1")
	d.cfg.In = strings.NewReader("\n")
	err := Run(t.Context(), d.cfg)
	if !errors.Is(err, ErrMissing) || !strings.Contains(err.Error(), "--no-stored-config") {
		t.Errorf("got %v", err)
	}
	d.leftNothing()
}

func TestAStartBesideTheFileKeepsANamedDataDir(t *testing.T) {
	for named, want := range map[string]string{"": "pen -C /x/ctl --data-dir /x/state -F /x/pen.conf", "/y": "pen -C /x/ctl -F /x/pen.conf"} {
		var s start
		s.placeBeside("/x/pen.conf", "", config.Local{DataDir: named})
		if s.command != want || (s.dataDir == "/x/state") != (named == "") {
			t.Errorf("data_dir %q: got %+v, want %s", named, s, want)
		}
	}
}

func TestFilesAreWrittenIntoADirectoryWithASpace(t *testing.T) {
	f := files{path: filepath.Join(t.TempDir(), "a b", "pen.conf"), text: "stored_config\n"}
	f.check = func(context.Context, *config.CommandLine) config.Report { return nil }
	f.start.placeBeside(f.path, "", config.Local{})
	if _, err := f.write(t.Context()); err != nil || len(f.made) != 1 {
		t.Errorf("got %v, %v", f.made, err)
	}
}
