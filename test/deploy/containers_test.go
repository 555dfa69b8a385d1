//go:build linux

package deploy

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// engine is podman with all that it keeps in the lab's directory.
type engine struct {
	site *site
	path string
}

// TestContainers runs the image as compose.yaml says, then as kubernetes.yaml does. The networks of
// the former are left out: each container is in the network of its node.
func TestContainers(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	for _, program := range []string{"podman", "crun", "catatonit", "curl"} {
		_, err := exec.LookPath(program)
		rig.Need(t, err == nil, program)
	}
	s := newSite(t, 3, "three.conf", nil)
	e := s.newEngine()
	for _, m := range s.nodes {
		e.compose(m)
	}
	s.answers(address, "web")
	for _, m := range s.nodes {
		m.until("quorum, 3 of 3 alive", func() (string, error) { return e.run(m, "exec", m.Name, "/penctl", "/run/pen/ctl", "cluster") })
	}
	for _, m := range s.nodes {
		_, err := e.run(m, "stop", m.Name)
		must(t, err)
		if m.left("10.0.0.10") {
			t.Errorf("%s has kept the address", m.Name)
		}
	}

	s.apiServers()
	first := s.nodes[0]
	must(t, os.Mkdir(first.at("settings"), 0o755))
	e.asManifestSays(first)
	for _, m := range s.nodes {
		if m != first {
			_, err := m.Run(t.Context(), "cp", "-a", first.at("settings"), m.at("settings"))
			must(t, err)
		}
		e.play(m)
	}
	s.clientGets([]string{"curl", "-sSfk", "https://10.0.0.10:8443/readyz"}, ":6443")
}

// volumesOf are those of a service in compose.yaml.
func volumesOf(t testing.TB, service string) (volumes []string) {
	t.Helper()
	must(t, json.Unmarshal([]byte(first(t, `(?ms)^  `+service+`:$.*?^    volumes: (\[.*?\])$`, file(t, "compose.yaml"))), &volumes))
	return volumes
}

// What pen writes to must belong to the image's user. Docker gives a volume the owner of the
// directory that it covers, but a tmpfs to root; under podman both would work.
func TestComposeMountsVolumesWherePenWrites(t *testing.T) {
	for _, service := range []string{"pen1", "pen2", "pen3"} {
		for _, want := range []string{"/run/pen", service + ":/var/lib/pen"} {
			if got := volumesOf(t, service); !slices.Contains(got, want) {
				t.Errorf("%s: got the volumes %q, want %s among them", service, got, want)
			}
		}
	}
}

// A node needs its state in a volume with a name, which outlasts the container. Docker, unlike
// podman, takes only one capability in each option.
func TestManualStartsContainersWithVolumeAndCapabilities(t *testing.T) {
	commands := slices.DeleteFunc(blocks(t, string(docsPage(t, "install.md")), "sh"), func(block string) bool {
		return !strings.HasPrefix(block, "docker run -d ")
	})
	if len(commands) != 2 {
		t.Fatalf("got %q, want the commands for a standalone node and for a member", commands)
	}
	volume := "pen:" + first(t, `"--data-dir", "(.*?)"`, file(t, "Dockerfile"))
	ofMember := strings.Split(first(t, `(?m)^  cap_add: \[(.*)\]$`, file(t, "compose.yaml")), ", ")
	slices.Sort(ofMember)
	for i, want := range [][]string{{"NET_BIND_SERVICE"}, ofMember} {
		if got := valuesOf("--cap-add", commands[i]); !slices.Equal(got, want) {
			t.Errorf("got the capabilities %q, want %q in\n%s", got, want, commands[i])
		}
		if got := valuesOf("-v", commands[i]); !slices.Contains(got, volume) {
			t.Errorf("got the volumes %q, want %s among them in\n%s", got, volume, commands[i])
		}
	}
}

// valuesOf returns the values that a command gives an option, sorted.
func valuesOf(option, command string) (values []string) {
	for _, m := range regexp.MustCompile(`\s`+option+` (\S+)`).FindAllStringSubmatch(command, -1) {
		values = append(values, m[1])
	}
	slices.Sort(values)
	return values
}

// newEngine builds the image of the last stage of the Dockerfile: the one before needs a registry.
func (s *site) newEngine() *engine {
	t := s.t
	t.Helper()
	e := &engine{site: s, path: filepath.Join(s.Dir, "podman")}
	// Not every root may raise the limits, as podman would.
	rig.WriteFile(t, s.Dir, "containers.conf", `[containers]
default_ulimits = ["nofile=4096:4096", "nproc=1000:1000"]
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
`)
	// crun does not take both versions of cgroups together. The second one is taken away from its
	// sight.
	script := fmt.Sprintf(`#!/bin/sh
[ -n "$INSIDE" ] || INSIDE=1 exec unshare --mount "$0" "$@"
! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified
HOME=%[1]s CONTAINERS_CONF=%[1]s/containers.conf exec podman --root %[1]s/store --runroot %[1]s/running --tmpdir %[1]s/podman.tmp --storage-driver vfs "$@"
`, s.Dir)
	must(t, rig.WriteProgram(e.path, []byte(script)))

	build := filepath.Join(s.Dir, "build")
	for _, dir := range []string{"image", "home/run/pen", "home/var/lib/pen", "deploy"} {
		must(t, os.MkdirAll(filepath.Join(build, dir), 0o755))
	}
	for from, to := range map[string]string{filepath.Join(s.bin, "pen"): "image", filepath.Join(s.bin, "penctl"): "image", files + "/passwd": "deploy", files + "/group": "deploy"} {
		b, err := os.ReadFile(from)
		must(t, err)
		must(t, rig.WriteProgram(filepath.Join(build, to, filepath.Base(from)), b))
	}
	giveCapabilities(t, filepath.Join(build, "image/pen"))
	_, last, _ := strings.Cut(string(file(t, "Dockerfile")), "\nFROM scratch\n")
	rig.WriteFile(t, build, "Dockerfile", "FROM scratch\n"+strings.ReplaceAll(last, "--from=build ", ""))
	out, err := e.run(s.nodes[0], "build", "--isolation", "chroot", "-t", "pen", build)
	if err == nil {
		out, err = e.run(s.nodes[0], "run", "--rm", "--network", "host", "localhost/pen", "--version")
	}
	if err != nil {
		t.Skipf("podman can not run a container on this machine: %v\n%s", err, out)
	}
	return e
}

func (e *engine) run(m *machine, args ...string) (string, error) {
	return m.Run(e.site.t.Context(), append([]string{e.path}, args...)...)
}

// compose starts the image with the options of compose.yaml.
func (e *engine) compose(m *machine) {
	t := e.site.t
	t.Helper()
	text := file(t, "compose.yaml")
	args := []string{"run", "--detach", "--name", m.Name, "--network", "host"}
	for option, pattern := range map[string]string{"--cap-drop": `cap_drop: \[(.*)\]`, "--cap-add": `cap_add: \[(.*)\]`} {
		args = append(args, option, strings.ReplaceAll(first(t, `(?m)^  `+pattern+`$`, text), " ", ""))
	}
	if first(t, `(?m)^  read_only: (.*)$`, text) == "true" {
		args = append(args, "--read-only")
	}
	key := m.at("etc/cluster.key")
	must(t, os.Chown(key, imageUser(t), imageUser(t)))
	must(t, os.Chmod(key, 0o600)) // as at its head
	here := strings.NewReplacer("./examples/three.conf", m.at("etc/pen.conf"), "./cluster.key", key)
	for _, volume := range volumesOf(t, m.Name) {
		args = append(args, "-v", here.Replace(volume))
	}
	args = append(args, "localhost/pen")
	if out, err := e.run(m, args...); err != nil {
		t.Fatal(out, err)
	}
	t.Cleanup(func() { _, _ = m.Run(context.Background(), e.path, "rm", "--force", "--time", "2", m.Name) })
}

// asManifestSays types what the head of the manifest has for the first machine.
func (e *engine) asManifestSays(m *machine) {
	t := e.site.t
	t.Helper()
	command := first(t, `(?ms)^#\t(docker run .*?:6443)$`, file(t, "kubernetes.yaml"))
	command = regexp.MustCompile(`\\\n#\s*`).ReplaceAllString(command, "")
	command = strings.NewReplacer("docker ", e.path+" ", "/etc/pen:", m.at("settings")+":", "/pen pen ", "/pen localhost/pen ").Replace(command)
	if out, err := m.Run(t.Context(), "sh", "-c", command); err != nil || strings.Contains(out, "error") {
		t.Fatal(command, out, err)
	}
}

// play does what the kubelet does with the manifest.
func (e *engine) play(m *machine) {
	t := e.site.t
	t.Helper()
	must(t, os.Mkdir(m.at("pod"), 0o700))
	must(t, os.Chown(m.at("pod"), imageUser(t), imageUser(t)))
	// To podman an emptyDir is a volume of that name, which the pods of one machine share.
	text := strings.NewReplacer("name: control", "name: control-"+m.Name, "{path: /etc/pen,", "{path: "+m.at("settings")+",", "{path: /var/lib/pen,", "{path: "+m.at("pod")+",", "name: pen\n  namespace", "name: api-"+m.Name+"\n  namespace").Replace(string(file(t, "kubernetes.yaml")))
	manifest := rig.WriteFile(t, m.Dir, "pod.yaml", text)
	if out, err := e.run(m, "play", "kube", manifest); err != nil {
		t.Fatal(out, err)
	}
	t.Cleanup(func() { _, _ = m.Run(context.Background(), e.path, "play", "kube", "--down", manifest) })
	m.until("cluster pen", func() (string, error) {
		return e.run(m, "exec", "api-"+m.Name+"-pen", "/penctl", "/run/pen/ctl", "cluster")
	})
}

// apiServers answer on each node where one of Kubernetes would.
func (s *site) apiServers() {
	s.t.Helper()
	dir := rig.Dir(s.t)
	rig.WriteFile(s.t, dir, "readyz", "")
	pem := rig.WriteFile(s.t, dir, "api.pem", rig.Certificate(s.t))
	for i, m := range s.nodes {
		_, err := m.Start(self(s.t), "status", fmt.Sprintf("10.0.0.%d:6443", 11+i), dir, pem)
		must(s.t, err)
	}
}
