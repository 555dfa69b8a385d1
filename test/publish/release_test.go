//go:build linux

package publish

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/tier"
)

// tinyProject has the packages that .ci/release names, with one input of each kind.
var tinyProject = map[string]string{
	".gitignore":                        "/bin/\n/calls\n/path/\n",
	".ci/run":                           "#!/bin/sh\nexec make ci\n",
	".ci/peers":                         "",
	"Makefile":                          "",
	"README.md":                         "",
	"go.mod":                            "module pen\n\ngo 1.27.0\n",
	"cmd/pen/main.go":                   "package main\nimport _ \"pen/internal/base/buildinfo\"\nfunc main() {}\n",
	"internal/base/buildinfo/VERSION":   "2.1.1\n",
	"internal/base/buildinfo/a.go":      "package buildinfo\nimport _ \"embed\"\n//go:embed VERSION\nvar Version string\n",
	"internal/base/buildinfo/a_test.go": "package buildinfo\n",
	"state/a_test.go":                   "package state // pgregory.net/rapid\nfunc TestA(*testing.T) { rapid.Check() }\nfunc TestB(*testing.T) { read(\"../README.md\") }\n",
	"deploy/README.md":                  "",
	"deploy/pen.service":                "",
	"docs/http.md":                      "",
	"docs/tcp.md":                       "",
	"docs/udp/a.md":                     "",
	"test/lib/lab/a.go":                 "package lab\nimport _ \"pen/test/lib/poll\"\n",
	"test/lib/poll/a.go":                "package poll\n",
	"test/chaos/main.go":                "package main\nimport _ \"pen/test/lib/lab\"\nfunc main() {}\n",
	"test/cluster/a_test.go":            "package cluster\nimport _ \"pen/test/lib/lab\"\nconst page = \"../../docs/http.md\"\nfunc TestA(*testing.T) { read(long, page) }\n",
	"test/guest/a_test.go":              "package guest\nfunc TestMain(*testing.M) { filepath.Join(\"..\", \"..\", \"docs\", \"udp/*.md\") }\n",
	"test/neighbours/README.md":         "",
	"test/neighbours/a_test.go":         "package neighbours\n",
	"test/neighbours/unpack":            "",
	"test/simulation/a_test.go":         "package simulation\n",
	"test/simulation/b_test.go":         "//go:build portable\n\npackage simulation\n",
	"test/simulation/testdata/a/b.md":   "",
	"test/soak/a_test.go":               "package soak\n",
	"test/soak/other/testdata/a":        "",
	"test/soak/other/a.go":              "package other\n",

	// The target that $FAIL names fails, the one in $EDIT changes the checkout, and the one in $KILL ends the run.
	"path/make": `#!/bin/sh
echo "make $* RAPID_SEED=$RAPID_SEED${PEN_BIN:+ PEN_BIN}${MAKEFLAGS:+ MAKEFLAGS}" >>calls
for a; do
	case $a in
	OUT=*) echo "$2" >"${a#OUT=}/$2" ;;
	"$FAIL") echo "repeat with: one case" && seq 30 && exit 1 ;;
	"$EDIT") echo >>README.md ;;
	"$KILL") kill -KILL $PPID ;;
	esac
done
`,
	"path/unshare": "#!/bin/sh\n",
	"path/apt-get": "#!/bin/sh\n",
	"path/uname":   "#!/bin/sh\necho x86_64\n",
}

const (
	stagesOfTheCommit = "archives audit checksums ci packages"
	stagesWithInputs  = "chaos e2e guest neighbours properties simulate soak"
)

// newRepository commits tinyProject, with the real scripts and the real runner.
func newRepository(t *testing.T) checkout {
	t.Parallel()
	c, project := checkout{t, t.TempDir()}, checkout{t, "../.."}
	for name, text := range tinyProject {
		c.write(name, text)
	}
	copied := []string{".ci/release", ".ci/nightly"}
	sources, _ := filepath.Glob("../../test/tools/runner/*.go") // the pattern is valid
	for _, source := range sources {
		copied = append(copied, strings.TrimPrefix(source, "../../"))
	}
	for _, name := range copied {
		c.write(name, project.read(name))
	}
	c.must("git init -q && git add -A && git commit -qm first")
	return c
}

// shell runs a line in the checkout, with nothing of a release that may be running this test.
func (c checkout) shell(line string) (string, error) {
	cmd := exec.CommandContext(c.t.Context(), "sh", "-c", line)
	cmd.Dir = c.dir
	cmd.Env = append(os.Environ(), "PATH="+c.dir+"/path:"+os.Getenv("PATH"), "GOFLAGS=-trimpath",
		"MAKEFLAGS=", "RESULTS=", "SKIP=", "MINUTES=", "SEED=", "RAPID_SEED=", "PEN_BIN=", "GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_AUTHOR_NAME=test", "GIT_AUTHOR_EMAIL=test@example.org", "GIT_COMMITTER_NAME=test", "GIT_COMMITTER_EMAIL=test@example.org")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (c checkout) must(line string) string {
	c.t.Helper()
	out, err := c.shell(line)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", line, err, out)
	}
	return out
}

// wantStages compares the stages that a pattern finds in an output with those wanted, in any order.
func wantStages(t *testing.T, output, pattern, want string) {
	t.Helper()
	var got []string
	for _, m := range regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(output, -1) {
		got = append(got, m[1])
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(strings.FieldsSeq(want))) {
		t.Errorf("got the stages %q for %q, want %q, in\n%s", got, pattern, want, output)
	}
}

const (
	begun   = `^=== Stage (\w+)$`
	notRun  = `^(\w+) +not run$`
	tagLine = "git tag -a v2.1.1"
)

func TestAResultStaysWhileItsInputsDo(t *testing.T) {
	tier.OnlyLong(t, "runs go list a hundred times")
	c := newRepository(t)
	wantAll(t, c.must(".ci/release && git tag first"), tagLine)
	for change, discarded := range map[string]string{
		"for f in README.md docs/tcp.md deploy/README.md test/neighbours/README.md; do echo >>$f; done": "",
		"for f in internal/base/buildinfo/a_test.go test/soak/other/testdata/a; do echo >>$f; done":     "",

		"echo >>cmd/pen/main.go":                 stagesWithInputs,
		"echo >>internal/base/buildinfo/VERSION": stagesWithInputs,
		"echo >>go.mod":                          stagesWithInputs,
		"echo >>Makefile":                        stagesWithInputs,
		"echo >>test/lib/poll/a.go":              "chaos e2e",
		"echo >>docs/http.md":                    "e2e",
		"echo >docs/udp/b.md":                    "guest",
		"echo >>deploy/pen.service":              "guest",
		"echo >>state/a_test.go":                 "properties",
		"echo package soak >test/soak/b_test.go": "soak",
		"chmod -x test/neighbours/unpack":        "neighbours",
		"echo >>test/simulation/b_test.go":       "simulate",
		"rm test/simulation/testdata/a/b.md":     "simulate",
	} {
		out := c.must("git reset -q --hard first; " + change + "; git add -A; git commit -qm next; MINUTES=0 .ci/release")
		wantStages(t, change+"\n"+out, notRun, stagesOfTheCommit+" "+discarded)
	}
}

func TestAReleaseGoesOnInAnotherCheckout(t *testing.T) {
	c, results := newRepository(t), "RESULTS="+t.TempDir()
	out, err := c.shell(results + " FAIL=soak KILL=guest PEN_BIN=/old .ci/release")
	if err == nil || strings.Contains(out, tagLine) {
		t.Fatalf("got %v from a run that was killed:\n%s", err, out)
	}
	wantAll(t, c.read("calls"), "make ci RAPID_SEED=1\n", "make -s soak SEED=1 ", "make -s simulate SEED=1 FOR=0 ")

	clone := checkout{t, t.TempDir()}
	c.must("git clone -q . " + clone.dir + " && cp -r path " + clone.dir)
	out, err = clone.shell(results + " MINUTES=0 .ci/release")
	if err == nil || strings.Contains(out, tagLine) {
		t.Errorf("got %v after a failure:\n%s", err, out)
	}
	wantStages(t, out, begun, "")
	wantStages(t, out, `^(\w+) +FAILED`, "soak")
	wantStages(t, out, notRun, "guest checksums")

	out = clone.must(results + " MINUTES=60 .ci/release")
	wantStages(t, out, begun, "soak guest checksums")
	wantAll(t, out, tagLine)
	wantStages(t, clone.must(results+" .ci/release e2e"), begun, "e2e")
}

func TestCIRepeatsOnlyWhatHasNotPassed(t *testing.T) {
	const preparing = "peers prebuild precompile "
	c, project := newRepository(t), checkout{t, "../.."}
	c.write(".ci/run", project.read(".ci/run"))
	c.write(".ci/as-user", "#!/bin/sh\n")
	c.must("git add -A && git commit -qm real")
	stagesOfCI := func(line string) string {
		return c.must("export PEN_CI_EVENTS=; " + line + " >/dev/null 2>&1; cat bin/release/$(git rev-parse --short=12 HEAD)/ci.log")
	}
	const release = "SKIP='audit packages archives checksums " + stagesWithInputs + "' .ci/release"

	all := stagesOfCI("FAIL=labs EDIT=realtime " + release)
	wantAll(t, all, "=== Stage quick\n", "=== Stage labs        FAILED")
	rest := stagesOfCI("git checkout -q .; FAIL=labs " + release)
	wantAll(t, rest, "=== Stage labs\n", "=== Stage realtime\n")
	wantStages(t, stagesOfCI(release), begun, preparing+"labs")
	wantAll(t, c.must(release), tagLine)
	wantAll(t, stagesOfCI(release+" ci"), "=== Stage quick\n")
	wantAll(t, stagesOfCI("git commit -q --allow-empty -m next; "+release), "=== Stage quick\n")
}

func TestASkipCountsForItsRunOnly(t *testing.T) {
	c := newRepository(t)
	wantAll(t, c.must("SKIP=soak .ci/release"), "These stages were skipped: soak\n", tagLine)
	out := c.must(".ci/release checksums")
	wantStages(t, out, notRun, "soak")
	if strings.Contains(out, tagLine) {
		t.Errorf("the release is ready without a stage:\n%s", out)
	}
}

func TestASkipKeepsAFailure(t *testing.T) {
	c := newRepository(t)
	wantAll(t, c.must("FAIL=soak .ci/release; SKIP=soak .ci/release"), "skipped: SKIP names it; it had FAILED", tagLine)
	out, err := c.shell("MINUTES=0 .ci/release")
	wantStages(t, out, `^(\w+) +FAILED`, "soak")
	if err == nil {
		t.Errorf("the release is ready after a failure:\n%s", out)
	}
}

func TestStagesGetNoFlagsOfMake(t *testing.T) {
	c := newRepository(t)
	c.must("MAKEFLAGS=i .ci/release soak")
	if calls := c.read("calls"); strings.Contains(calls, "MAKEFLAGS") || !strings.Contains(calls, "soak") {
		t.Errorf("got the calls %q, want soak without MAKEFLAGS", calls)
	}
}

func TestOnlyACommitGetsResults(t *testing.T) {
	c := newRepository(t)
	for _, r := range []struct{ line, want string }{
		{"EDIT=soak .ci/release soak", "a release is made from a commit"},
		{".ci/release soak", "a release is made from a commit"},
		{"git checkout -q .; MINUTES=1h .ci/release", "give a whole number"},
		{"echo pack >test/soak/a_test.go; git commit -qam broken; .ci/release soak", "go list"},
	} {
		if out, err := c.shell(r.line); err == nil || !strings.Contains(out, r.want) {
			t.Errorf("%s: got %v and\n%s\nwant the refusal %q", r.line, err, out, r.want)
		}
	}
	if got := c.must("find bin -name '*.result'"); got != "" {
		t.Errorf("got the results %s", got)
	}
}

func TestANightlyFailureSaysWhatRepeatsIt(t *testing.T) {
	c := newRepository(t)
	const stages = " .ci/nightly soak properties parity chaos"
	out, err := c.shell("FAIL=soak" + stages)
	m := regexp.MustCompile(`make nightly STAGES='soak' (SEED=[1-9]\d*)\n`).FindStringSubmatch(out)
	if err == nil || m == nil {
		t.Fatalf("got %v and no command in\n%s", err, out)
	}
	wantAll(t, out, "repeat with: one case\n", "=== Stage chaos passed")
	seed, calls := m[1], c.read("calls")
	wantAll(t, calls, "soak "+seed+" ", "properties RAPID_"+seed+"\n", "parity "+seed+" ", "chaos "+seed+" ")
	c.must("rm calls; " + seed + stages)
	if again := c.read("calls"); again != calls {
		t.Errorf("the seed gives the calls\n%s\nwant\n%s", again, calls)
	}
}

func TestEveryNightlyStageHasAJob(t *testing.T) {
	project := checkout{t, "../.."}
	m := regexp.MustCompile(`(?m)^stages='(.*)'$`).FindStringSubmatch(project.read(".ci/nightly"))
	if m == nil {
		t.Fatal(".ci/nightly lists no stages")
	}
	wantAll(t, project.read(".github/workflows/nightly.yml"), "stage: ["+strings.ReplaceAll(m[1], " ", ", ")+"]\n")
}
