//go:build linux

package publish

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

const changelog = "# Changelog\n\n## 2.1.10\n\nNewer.\n\n## 2.1.1, 2027-02-01\n\n### New\n\n" +
	"- One [long\n  item](docs/a.md#b), and [another site](https://example.org/a).\n- See [below](#fixed).\n\n" +
	"Two\nlines.\n\n```sh\none\ntwo\n```\n\n## 2.1.0, 2027-01-01\n\nOlder.\n"

// programs are what each of them does besides recording its arguments. $FAIL names one call that fails.
var programs = map[string]string{
	"make":   `mkdir -p "${4#OUT=}" && echo package >"${4#OUT=}/pen_2.1.1_amd64.deb"`,
	"docker": `case $2 in create) echo builder1 ;; build) for a; do case $a in *dest=*) echo image >"${a#*dest=}" ;; esac; done ;; esac`,
	"gh":     `case $2 in create) cat >notes ;; view) echo "$LATEST" ;; esac`,
	"skopeo": `[ "$1" != login ] || cat >password`,
}

// checkout is a project of version 2.1.1 with only the files that the script reads.
type checkout struct {
	t   *testing.T
	dir string
}

func newCheckout(t *testing.T) checkout {
	t.Helper()
	c := checkout{t, t.TempDir()}
	script, err := os.ReadFile("../../.ci/publish")
	if err != nil {
		t.Fatal(err)
	}
	c.write(".ci/publish", string(script))
	c.write("internal/base/buildinfo/VERSION", "2.1.1\n")
	c.write("CHANGELOG.md", changelog)
	for name, does := range programs {
		c.write("path/"+name, "#!/bin/sh\necho \""+name+" $*\" >>calls\n[ \""+name+" $1\" != \"$FAIL\" ] || exit 1\n"+does+"\n")
	}
	return c
}

func (c checkout) write(name, text string) {
	c.t.Helper()
	path := filepath.Join(c.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
		c.t.Fatal(err)
	}
}

// read returns the text of a file, or nothing if there is none.
func (c checkout) read(name string) string {
	text, _ := os.ReadFile(filepath.Join(c.dir, name)) // a missing file is a result
	return string(text)
}

// publish runs a step as a workflow does, and returns the calls that it has made.
func (c checkout) publish(step, tag string, env ...string) (calls, output string, err error) {
	c.write("calls", "")
	cmd := exec.CommandContext(c.t.Context(), "sh", filepath.Join(c.dir, ".ci/publish"), step, tag)
	cmd.Env = append([]string{
		"PATH=" + c.dir + "/path:/usr/bin:/bin", "GITHUB_SERVER_URL=https://git.example.org",
		"GITHUB_REPOSITORY=Owner/Name", "GITHUB_ACTOR=owner", "GH_TOKEN=secret",
	}, env...)
	out, err := cmd.CombinedOutput()
	return c.read("calls"), string(out), err
}

func (c checkout) mustPublish(step string, env ...string) (calls string) {
	c.t.Helper()
	calls, output, err := c.publish(step, "v2.1.1", env...)
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", step, err, output)
	}
	return calls
}

func wantAll(t *testing.T, got string, want ...string) {
	t.Helper()
	for _, w := range want {
		if !strings.Contains(got, w) {
			t.Errorf("got\n%s\nwant %q in it", got, w)
		}
	}
}

func TestAnotherTagIsRefused(t *testing.T) {
	c := newCheckout(t)
	for _, step := range []string{"build", "draft", "push"} {
		for _, tag := range []string{"v2.1.10", "v2.1", "2.1.1", "v2.1.1-rc1", "main"} {
			calls, output, err := c.publish(step, tag)
			if err == nil || calls != "" || !strings.Contains(output, "VERSION has 2.1.1") {
				t.Errorf("%s %s: got %v, %q and the calls %q, want a refusal", step, tag, err, output, calls)
			}
		}
	}
}

func TestVersionWithoutNotesIsRefused(t *testing.T) {
	c := newCheckout(t)
	c.write("CHANGELOG.md", "## 2.1.10\n\nNewer.\n\n## 2.1.1\n\n## 2.1.0\n\nOlder.\n")
	calls, output, err := c.publish("build", "v2.1.1")
	if err == nil || calls != "" || !strings.Contains(output, "no entry for 2.1.1") {
		t.Errorf("got %v, %q and the calls %q, want a refusal", err, output, calls)
	}
}

func TestDraftHasWhatWasBuilt(t *testing.T) {
	c := newCheckout(t)
	c.write("bin/publish/pen_2.1.0_amd64.deb", "of an earlier build")
	wantAll(t, c.mustPublish("build"), "make packages archives VERSION=2.1.1 ", "--file deploy/Dockerfile --platform linux/amd64,linux/arm64 ",
		"--build-arg VERSION=2.1.1 ", "image.source=https://git.example.org/Owner/Name ", "docker buildx rm builder1\n")
	wantAll(t, c.read("bin/publish/SHA256SUMS"), "  pen_2.1.1_amd64.deb\n", "  pen_2.1.1_image.oci.tar\n")

	want := "gh release create v2.1.1 --draft --verify-tag --title pen 2.1.1 --notes-file - " +
		"bin/publish/SHA256SUMS bin/publish/pen_2.1.1_amd64.deb bin/publish/pen_2.1.1_image.oci.tar\n"
	if got := c.mustPublish("draft"); got != want {
		t.Errorf("got the calls %q, want %q", got, want)
	}
	const files = "https://git.example.org/Owner/Name/blob/v2.1.1/"
	want = "### New\n\n- One [long item](" + files + "docs/a.md#b), and [another site](https://example.org/a).\n" +
		"- See [below](" + files + "CHANGELOG.md#fixed).\n\nTwo lines.\n\n```sh\none\ntwo\n```"
	if got := strings.TrimSpace(c.read("notes")); got != want {
		t.Errorf("got the notes\n%s\nwant\n%s", got, want)
	}
}

func TestChangedFileGetsNoDraft(t *testing.T) {
	c := newCheckout(t)
	c.mustPublish("build")
	c.write("bin/publish/pen_2.1.1_amd64.deb", "changed")
	if calls, _, err := c.publish("draft", "v2.1.1"); err == nil || calls != "" {
		t.Errorf("got %v and the calls %q, want a refusal", err, calls)
	}
}

func TestOnlyTheLatestReleaseBecomesTheLatestImage(t *testing.T) {
	for latest, want := range map[string]bool{"v2.1.1": true, "v2.2.0": false} {
		c := newCheckout(t)
		calls := c.mustPublish("push", "LATEST="+latest)
		wantAll(t, calls, "skopeo copy --all oci-archive:bin/publish/pen_2.1.1_image.oci.tar docker://", "/owner/name:2.1.1\n")
		if got := strings.Contains(calls, "/owner/name:latest\n"); got != want {
			t.Errorf("beside %s: got the tag latest %v, want %v", latest, got, want)
		}
		if strings.Contains(calls, "secret") || c.read("password") != "secret\n" {
			t.Errorf("the token must be on standard input only; got the calls\n%s", calls)
		}
	}
}

func TestImageWithoutProvenanceIsNotPushed(t *testing.T) {
	calls, _, err := newCheckout(t).publish("push", "v2.1.1", "FAIL=gh attestation")
	if err == nil || strings.Contains(calls, "skopeo") {
		t.Errorf("got %v and the calls %q, want a refusal", err, calls)
	}
}

func TestThisVersionCanBePublished(t *testing.T) {
	c, project := newCheckout(t), checkout{t, "../.."}
	for _, name := range []string{"CHANGELOG.md", "internal/base/buildinfo/VERSION"} {
		c.write(name, project.read(name))
	}
	tag := "v" + strings.TrimSpace(c.read("internal/base/buildinfo/VERSION"))
	if _, output, err := c.publish("build", tag); err != nil {
		t.Errorf("%v\n%s", err, output)
	}
}

func TestWorkflowsPassTheLinter(t *testing.T) {
	if _, err := exec.LookPath("actionlint"); err != nil {
		t.Skip("needs actionlint, which .ci/peers installs from conda-forge")
	}
	workflows, err := filepath.Glob("../../.github/workflows/*.yml")
	if err != nil || len(workflows) < 2 {
		t.Fatalf("got the workflows %q, %v", workflows, err)
	}
	if out, err := exec.CommandContext(t.Context(), "actionlint", workflows...).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
