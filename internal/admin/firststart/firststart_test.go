package firststart

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"pen/cluster"
	"pen/internal/config"
	"pen/internal/config/checks"
)

// desk is a directory for the files, and a machine at 10.0.0.11.
type desk struct {
	t    *testing.T
	file string
	cfg  Config
	out  strings.Builder
}

func newDesk(t *testing.T, args ...string) *desk {
	d := &desk{t: t, file: filepath.Join(t.TempDir(), "etc", "pen.conf")}
	d.cfg = Config{
		Args: append([]string{"--init", "-F", d.file}, args...), Out: &d.out,
		Check: func(ctx context.Context, line *config.CommandLine) config.Report {
			return (checks.Checker{}).Check(ctx, line)
		},
		networks: []network{{"eth1", netip.MustParsePrefix("192.168.7.11/16")}, {"eth0", netip.MustParsePrefix("10.0.0.11/24")}},

		checkNotRouter: func(netip.Addr) error { return nil },
	}
	return d
}

// wrote compares the lines of the file that are no comments.
func (d *desk) wrote(want string) {
	d.t.Helper()
	text, err := os.ReadFile(d.file)
	if err != nil {
		d.t.Fatalf("%v\n%s", err, d.out.String())
	}
	var lines []string
	for l := range strings.Lines(string(text)) {
		if l[0] != '#' {
			lines = append(lines, l)
		}
	}
	if got := strings.Join(lines, ""); got != want {
		d.t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// leftNothing wants the directory as it was.
func (d *desk) leftNothing() {
	d.t.Helper()
	if left, err := os.ReadDir(filepath.Dir(d.file)); !errors.Is(err, os.ErrNotExist) {
		d.t.Errorf("left: %v, %v", left, err)
	}
}

const cluster3 = `cluster pen
cluster_key cluster.key
peers 10.0.0.11 10.0.0.12 10.0.0.13
vip 10.0.0.10/24
listen 80
server server1 10.0.1.1:80
server server2 10.0.1.2:8080
` + checked

// decline is the answer to the question about stored_config, where it is asked.
var decline = map[string]string{"linux": "no\n"}[runtime.GOOS]

const checked = "health tcp\n"

func TestTheCommandLineBecomesAFile(t *testing.T) {
	const plain = "listen 80\nserver server1 10.0.1.1:80\n" + checked
	for want, args := range map[string][]string{
		plain: {"80", "10.0.1.1"},
		"http\n" + plain + "response_timeout 60\n": {"-H", "80", "10.0.1.1"},
		"http\nresponse_timeout 5\n" + plain:       {"-H", "--response-timeout", "5", "80", "10.0.1.1"},
		cluster3:                                   {"--vip", "10.0.0.10/24", "--peers", "10.0.0.11,10.0.0.12,10.0.0.13", "80", "10.0.1.1", "10.0.1.2:8080"},
		"idle_timeout 60\nroundrobin\nlisten 127.0.0.2:443\nserver server1 localhost:443 max 10 hard 20\nserver server2 /run/x\n" + checked: {"--idle-timeout", "60", "-r", "127.0.0.2:443", "localhost:443:10:20", "/run/x"},
	} {
		d := newDesk(t, args...)
		if err := Run(t.Context(), d.cfg); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, d.out.String())
		}
		d.wrote(want)
		if strings.Contains(d.out.String(), "no effect") {
			t.Errorf("%v: %s", args, d.out.String())
		}
		if text, err := os.ReadFile(d.file); err != nil || !strings.Contains(string(text), "\n# pen --check -F "+d.file+"\n") {
			t.Errorf("the file does not tell how to check it: %s, %v", text, err)
		}
	}
}

func TestWhatHardlyMeansWhatItSaysIsRefused(t *testing.T) {
	for _, server := range []string{"10.0.1.1:99999", "10.0.1.1:80x", "10.0.1.1:80:ten"} {
		d := newDesk(t, "80", server)
		if err := Run(t.Context(), d.cfg); err == nil || !strings.Contains(err.Error(), "10.0.1") {
			t.Errorf("%s: got %v, want a mistake\n%s", server, err, d.out.String())
		}
		d.leftNothing()
	}
}

func TestAnswersAreTheWordsThatLack(t *testing.T) {
	d := newDesk(t)
	answers := []string{
		"10.0.0.12 10.0.0.x", "10.9.9.9", "10.0.0.12, 10.0.0.13", // peers
		"", "10.0.0.12", "10.9.9.9", "10.0.0.10", // address
		"", "", "[10.0.1.1", "10.0.1.1:80x", "10.0.1.1 10.0.1.2:8080", // port, servers
		"no", // stored_config
	}
	d.cfg.In = strings.NewReader(strings.Join(answers, "\n") + "\n")
	if err := Run(t.Context(), d.cfg); err != nil {
		t.Fatal(err, d.out.String())
	}
	d.wrote(cluster3)
	for _, reason := range []string{
		`"10.0.0.x" is a name`, "no address of this machine is in a network with 10.9.9.9", "enter none for no virtual address",
		"10.0.0.12 is the address of a node", "no interface has a subnet with 10.9.9.9", "enter at least one", `invalid address "[10.0.1.1"`, `port "80x"`,
		"free in 10.0.0.0/24 on eth0",
		"tar -C " + filepath.Dir(d.file) + " -c pen.conf cluster.key | ssh root@10.0.0.13 ",
	} {
		if !strings.Contains(d.out.String(), reason) {
			t.Errorf("nobody is told %q:\n%s", reason, d.out.String())
		}
	}
	if strings.Contains(d.out.String(), "root@10.0.0.11") {
		t.Error("this node is to get its own files")
	}
}

func TestWhatACheckRefusesIsAskedAgain(t *testing.T) {
	d := newDesk(t, "80", "10.0.1.1")
	check, looks := d.cfg.Check, 0
	d.cfg.Check = func(ctx context.Context, line *config.CommandLine) config.Report {
		if looks++; looks == 1 {
			return config.Report{{File: line.Local.File, Line: 3, Severity: config.SeverityError, What: "the address is taken"}}
		}
		return check(ctx, line)
	}
	d.cfg.In = strings.NewReader("10.0.0.12 10.0.0.13\n10.0.0.9\n" + decline + "\n10.0.0.10\n" + decline)
	if err := Run(t.Context(), d.cfg); err != nil {
		t.Fatal(err, d.out.String())
	}
	d.wrote(strings.Replace(cluster3, "server server2 10.0.1.2:8080\n", "", 1))
	if out := d.out.String(); !strings.Contains(out, "error: the address is taken\n") || !strings.Contains(out, "[10.0.0.9]: ") || strings.Contains(out, ".pen-init") {
		t.Error(out)
	}
}

func TestNothingIsLeftOfWhatFailed(t *testing.T) {
	refuses := func(context.Context, *config.CommandLine) config.Report {
		return config.Report{{Severity: config.SeverityError, What: "no"}}
	}
	for _, c := range []struct {
		name, want string
		args       []string
		in         io.Reader
		check      func(context.Context, *config.CommandLine) config.Report
	}{
		{name: "no words", want: "missing: port that clients connect to"},
		{name: "no servers", args: []string{"80"}, want: "missing: servers; on the command line"},
		{name: "end of input", in: strings.NewReader("10.0.0.12\n"), want: "missing: address"},
		{name: "refused", args: []string{"--peers=10.0.0.11,10.0.0.12", "80", "10.0.1.1"}, check: refuses, want: "nothing was written"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDesk(t, c.args...)
			d.cfg.In = c.in
			if c.check != nil {
				d.cfg.Check = c.check
			}
			if err := Run(t.Context(), d.cfg); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
			d.leftNothing()
		})
	}
}

func TestASignalLeavesNothing(t *testing.T) {
	silent, w := io.Pipe()
	defer w.Close()
	for name, in := range map[string]io.Reader{"asked": silent, "looked at": nil} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			d := newDesk(t, "--peers=10.0.0.11,10.0.0.12", "80", "10.0.1.1")
			check := d.cfg.Check
			d.cfg.Check = func(ctx context.Context, line *config.CommandLine) config.Report {
				cancel()
				return check(ctx, line)
			}
			if d.cfg.In = in; in != nil {
				cancel()
			}
			if err := Run(ctx, d.cfg); !errors.Is(err, errInterrupted) {
				t.Errorf("got %v", err)
			}
			d.leftNothing()
		})
	}
}

func TestNothingThatIsThereChanges(t *testing.T) {
	d := newDesk(t, "--peers=10.0.0.11,10.0.0.12", "80", "10.0.1.1")
	dir := filepath.Dir(d.file)
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, keyName)
	key, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = cluster.GenerateKey().WriteTo(key)
	}
	if err = errors.Join(err, key.Close()); err != nil {
		t.Fatal(err)
	}
	before, _ := os.ReadFile(path)
	if err := Run(t.Context(), d.cfg); err != nil {
		t.Fatal(err, d.out.String())
	}
	if after, err := os.ReadFile(path); err != nil || string(after) != string(before) {
		t.Errorf("the key that was there: %v, changed %v", err, string(after) != string(before))
	}
	if info, err := os.Stat(d.file); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o644 {
		t.Error(info.Mode(), err)
	}
	text, _ := os.ReadFile(d.file)
	if err := Run(t.Context(), d.cfg); err == nil || !strings.Contains(err.Error(), "already exists") {
		t.Errorf("the second time: %v", err)
	}
	if again, _ := os.ReadFile(d.file); string(again) != string(text) {
		t.Error("the file has changed")
	}
	if left, _ := os.ReadDir(dir); len(left) != 2 {
		t.Errorf("left: %v", left)
	}
}

func TestTheKeyThatIsNamedIsCopied(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("the commands are for a POSIX shell")
	}
	for key, want := range map[string]string{"shop.key": " shop.key | ssh", "/srv/shop.key": " srv/shop.key | ssh", "a$b": " 'a$b' | ssh"} {
		d := newDesk(t, "--cluster-key", key, "--peers", "10.0.0.11,10.0.0.12,10.0.0.13", "80", "10.0.1.1")
		if err := Run(t.Context(), d.cfg); err != nil {
			t.Fatal(err)
		}
		if got := d.out.String(); !strings.Contains(got, want) || strings.Contains(got, keyName) {
			t.Errorf("want %q and no other key in\n%s", want, got)
		}
	}
}

func TestRecommendedLinesFitTheService(t *testing.T) {
	for args, want := range map[string]string{
		"3306 10.0.1.1":                                 "3306\nhealth mysql\n",
		"-U 514 10.0.1.1":                               "514\n",
		"--no-health -T 60 80 10.0.1.1":                 "80\n",
		"--single-primary --health redis 6379 10.0.1.1": "6379\n",
	} {
		line, err := config.ParseArgs(strings.Fields(args))
		if err != nil {
			t.Fatal(err)
		}
		if text, err := render(t.Context(), line, "pen.conf"); err != nil || !strings.HasSuffix(text, want) {
			t.Errorf("%s: got %q, %v, want it to end in %q", args, text, err, want)
		}
	}
}
