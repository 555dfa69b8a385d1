//go:build linux

package deploy

import (
	"debug/elf"
	"encoding/binary"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pen/test/lib/rig"
)

func TestProgramsNeedNothing(t *testing.T) {
	for _, name := range []string{"pen", "penctl"} {
		f, err := elf.Open(filepath.Join(rig.Bin(t), name))
		must(t, err)
		defer f.Close()
		for _, p := range f.Progs {
			if p.Type == elf.PT_INTERP {
				t.Errorf("%s needs an interpreter: it is not static", name)
			}
		}
		if libraries, err := f.ImportedLibraries(); err != nil || len(libraries) > 0 {
			t.Errorf("%s needs %v, %v", name, libraries, err)
		}
	}
}

// The image is a root with the two programs and what the Dockerfile copies. Three
// nodes run in such roots, as an engine starts them that gives capabilities to root alone.
func TestImage(t *testing.T) {
	s := newSite(t, 3, "three.conf", nil)
	var argv []string
	must(t, json.Unmarshal([]byte(first(t, `(?m)^ENTRYPOINT (\[.*\])$`, file(t, "Dockerfile"))), &argv))
	caps := capabilities(t, strings.Split(first(t, `(?m)^  cap_add: \[(.*)\]$`, file(t, "compose.yaml")), ", "))
	for _, m := range s.nodes {
		c := &cage{Root: m.image(), User: imageUser(t), Caps: caps, ByFile: true}
		m.startIn(c, argv...)
	}
	s.answers(address, "web")
	for _, m := range s.nodes {
		// As compose.yaml says to ask.
		m.asks("quorum, 3 of 3 alive", "/penctl", "/run/pen/ctl", "cluster")
		m.asks(`"Guard": true`, "/penctl", "/run/pen/ctl", "cluster", "json")
	}
}

// TestImageHasTheLicences runs the lines of the Dockerfile that write them.
func TestImageHasTheLicences(t *testing.T) {
	image := t.TempDir()
	for _, line := range regexp.MustCompile(`(?m)^RUN (.*/image/usr/share/doc/.*)$`).FindAllStringSubmatch(string(file(t, "Dockerfile")), -1) {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", strings.ReplaceAll(line[1], "/image/", image+"/"))
		cmd.Dir = filepath.Join(files, "..")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", line[1], err, out)
		}
	}
	for name, want := range map[string]string{"LICENSE": "Apache License", "copyright": "Mozilla Public License"} {
		text, err := os.ReadFile(filepath.Join(image, "usr/share/doc/pen", name))
		must(t, err)
		if !strings.Contains(string(text), want) {
			t.Errorf("%s lacks the %s", name, want)
		}
	}
}

// The manual runs penctl by its name alone. Only the last stage's environment reaches the image.
func TestImageHasItsProgramsInThePath(t *testing.T) {
	dockerfile := file(t, "Dockerfile")
	dir := first(t, `go build .* -o /image(/\S*) `, dockerfile)
	path := first(t, `(?ms)^FROM scratch$.*^ENV PATH=(\S+)$`, dockerfile)
	if !slices.Contains(filepath.SplitList(path), dir) {
		t.Errorf("got the path %s, want %s in it", path, dir)
	}
}

func file(t testing.TB, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(files, name))
	must(t, err)
	return text
}

// imageUser is who the program is in the image.
func imageUser(t testing.TB) int {
	t.Helper()
	n, err := strconv.Atoi(first(t, `(?m)^USER (\d+):`, file(t, "Dockerfile")))
	must(t, err)
	return n
}

// image makes the root, and mounts what compose.yaml mounts.
func (m *machine) image() string {
	t, root := m.site.t, m.at("root")
	for _, dir := range []string{"etc/pen", "proc", "run/pen", "var/lib/pen"} {
		must(t, os.MkdirAll(filepath.Join(root, dir), 0o755))
	}
	for to, from := range map[string]string{
		"pen": filepath.Join(m.site.bin, "pen"), "penctl": filepath.Join(m.site.bin, "penctl"),
		"etc/passwd": filepath.Join(files, "passwd"), "etc/group": filepath.Join(files, "group"),
		"etc/pen/pen.conf": m.at("etc/pen.conf"), "etc/pen/cluster.key": m.at("etc/cluster.key"),
	} {
		b, err := os.ReadFile(from)
		must(t, err)
		mode := os.FileMode(0o755)
		if strings.HasSuffix(to, ".key") {
			mode = 0o600
		}
		must(t, os.WriteFile(filepath.Join(root, to), b, mode))
	}
	for _, name := range []string{"etc/pen/cluster.key", "run/pen", "var/lib/pen"} {
		must(t, os.Chown(filepath.Join(root, name), imageUser(t), imageUser(t)))
	}
	// An engine makes the device.
	must(t, os.MkdirAll(filepath.Join(root, "dev"), 0o755))
	must(t, os.WriteFile(filepath.Join(root, "dev/null"), nil, 0o600))
	must(t, os.Chmod(filepath.Join(root, "dev/null"), 0o666))
	giveCapabilities(t, filepath.Join(root, "pen"))
	return root
}

// giveCapabilities does what setcap does in the Dockerfile.
func giveCapabilities(t testing.TB, program string) {
	t.Helper()
	words := strings.ToUpper(first(t, `(?m)^RUN setcap (\S+)\+p /image/pen$`, file(t, "Dockerfile")))
	var permitted uint64
	for _, k := range capabilities(t, strings.Split(words, ",")) {
		permitted |= 1 << k
	}
	const revision2 = 0x02000000 // struct vfs_cap_data
	var b []byte
	for _, word := range []uint32{revision2, uint32(permitted), 0, uint32(permitted >> 32), 0} {
		b = binary.LittleEndian.AppendUint32(b, word)
	}
	must(t, unix.Setxattr(program, "security.capability", b, 0))
}

// asks runs a program in the image until it says want.
func (m *machine) asks(want string, argv ...string) {
	m.site.t.Helper()
	m.until(want, func() (string, error) {
		return m.Run(m.site.t.Context(), append([]string{"chroot", m.at("root")}, argv...)...)
	})
}

func first(t testing.TB, pattern string, text []byte) string {
	t.Helper()
	m := regexp.MustCompile(pattern).FindSubmatch(text)
	if m == nil {
		t.Fatalf("nothing matches %s", pattern)
	}
	return string(m[1])
}
