//go:build linux

package packages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"pen/test/lib/poll"
	"pen/test/lib/rig"
)

const (
	install   = "dpkg -i /mnt/packages/old/*.deb"
	upgrade   = "dpkg -i /mnt/packages/new/*.deb"
	goBack    = "dpkg -i /mnt/packages/old/*.deb"
	configure = "pen --init 127.0.0.2:80 127.0.0.3:80"
	pid       = "systemctl show -P MainPID pen"
)

// What happens to a package from its installation to its end, while clients come.
func TestLife(t *testing.T) {
	m := boot(t, packages(t))
	m.starts("/mnt/self serve 127.0.0.3:80")
	m.types(install)
	if out, err := m.try("systemctl start pen"); err == nil {
		t.Errorf("it starts without settings: %s", out)
	}
	m.types("journalctl --sync; systemctl status --no-pager pen || true", `pen --init"`)
	m.types(configure, "systemctl enable --now pen")
	m.types("systemctl enable --now pen")
	clients := m.starts("/mnt/self clients 127.0.0.2:80")
	m.types("until [ -s /run/clients ]; do sleep 0.01; done")

	first := m.types(pid)
	m.types(upgrade, "serves, version v1.0.0-7-g0a1b2c3")
	second := m.types(pid)
	m.types(goBack, "serves, version v1.0.0;")
	if third := m.types(pid); first == second || second == third {
		t.Errorf("processes %q, %q, %q: want three", first, second, third)
	}
	m.types("penctl /run/pen/ctl upgrade", "serves, version v1.0.0;")

	// A file with a mistake, or the administrator, keeps the old program running.
	m.types("echo lissen 80 >>/etc/pen/pen.conf")
	third := m.types(pid)
	m.types(upgrade, "lissen", "the old program runs on")
	m.types("sed -i /lissen/d /etc/pen/pen.conf; printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d")
	m.types(goBack, "policy-rc.d forbids")
	m.types("rm /usr/sbin/policy-rc.d")
	m.types("cd /usr/bin; mv pen whole; printf '#!/bin/sh\necho damaged; exit 3\n' >pen; chmod +x pen; /var/lib/dpkg/info/pen.postinst configure 1; mv whole pen",
		"does not start on this machine: damaged", "!errors in")
	m.types("mv /run/pen/ctl /run/pen/other; /var/lib/dpkg/info/pen.postinst configure 1; mv /run/pen/other /run/pen/ctl", "nothing is restarted")
	m.types(pid, third)

	m.types("kill $(cat /run/clients)")
	clients.Wait(rig.Patience)
	if got, want := clients.Stdout(), "served true, refused 0, cut 0\n"; got != want {
		t.Errorf("clients: got %q, want %q", got, want)
	}

	m.types("echo access_log /var/log/pen/access.log >>/etc/pen/pen.conf; systemctl reload pen; /mnt/self ask 127.0.0.2:80")
	m.types("until [ -s /var/log/pen/access.log ]; do sleep 0.01; done; logrotate -f /etc/logrotate.d/pen")
	m.types("/mnt/self ask 127.0.0.2:80; until [ -s /var/log/pen/access.log ]; do sleep 0.01; done; ls /var/log/pen", "access.log.1\n")
	m.types("dpkg -r pen; systemctl is-active pen || true", "inactive")
	m.types("ls /etc/pen /var/lib/pen", "pen.conf")
	m.types("dpkg -P pen; ls -d /etc/pen /var/lib/pen /var/log/pen /run/pen 2>&1 || true", "!warning", "!\n/etc", "!\n/var")
}

// What Debian's classic pen runs goes on, and starts again with the same command line.
func TestFromTheClassic(t *testing.T) {
	dir := packages(t)
	rig.NeedOriginal(t)
	m := boot(t, dir)
	m.starts("/mnt/self serve 127.0.0.3:80")
	m.types("printf '[Service]\nExecStart=/usr/bin/pen -f -u nobody -C 127.0.0.1:8888 127.0.0.2:80 127.0.0.3:80\n' >/etc/systemd/system/www.service")
	m.types("systemctl start www")
	poll.Until(t, rig.Patience, func() bool { _, err := m.try("/mnt/self ask 127.0.0.2:80"); return err == nil }, "the classic one does not serve")
	classic := m.types("systemctl show -P MainPID www")
	m.types(install, "over (0.34.1", "!pen:")
	m.types("systemctl show -P MainPID www", classic)
	m.types("/mnt/self ask 127.0.0.2:80 && penctl 127.0.0.1:8888 servers", "127.0.0.3")
	m.types("systemctl restart www")
	poll.Until(t, rig.Patience, func() bool { _, err := m.try("/mnt/self ask 127.0.0.2:80"); return err == nil },
		"ours does not serve with its command line")
}

// Who has followed the manual of the released version types one command.
func TestFromAnInstallationByHand(t *testing.T) {
	dir := packages(t)
	released := rig.LastRelease.Bin(t)
	m := boot(t, dir)
	m.starts("/mnt/self serve 127.0.0.3:80")
	unit, err := exec.Command("git", "show", rig.LastRelease.Commit+":deploy/pen.service").Output()
	must(t, err)
	must(t, os.WriteFile(filepath.Join(m.dir, "pen.service"), unit, 0o644))
	for _, name := range []string{"pen", "penctl"} {
		program, err := os.ReadFile(filepath.Join(released, name))
		must(t, err)
		must(t, rig.WriteProgram(filepath.Join(m.dir, name), program))
	}
	m.types("dpkg -P pen; install /mnt/pen /mnt/penctl /usr/local/bin; install -m 644 /mnt/pen.service /etc/systemd/system; useradd -r pen")
	m.types("mkdir /etc/pen; printf 'listen 127.0.0.2:80\nserver 0 address 127.0.0.3 port 80\n' >/etc/pen/pen.conf; systemctl daemon-reload; systemctl enable --now pen")
	before := m.types(pid)

	out := m.types(install, "installation by hand")
	m.types(pid, before)
	m.types("dpkg -P pen", "stay")
	m.types(pid, before)
	m.types("ls /etc/pen/pen.conf /var/lib/pen")
	m.types(install)
	_, line, _ := strings.Cut(out, "\n\n  ")
	line, _, _ = strings.Cut(line, "\n")
	m.types("penctl --version && " + line + " && penctl --version")
	m.types("systemctl show -P ExecStart pen; /mnt/self ask 127.0.0.2:80; ls /usr/local/bin", "path=/usr/bin/pen ", "!penctl")
	m.types("systemctl is-enabled pen", "enabled")
}

// Images are built without a service manager, and some machines never have one.
func TestWithoutSystemd(t *testing.T) {
	m := boot(t, packages(t))
	const elsewhere = "unshare --mount sh -c 'mount -t tmpfs tmpfs /run; %s'"
	m.types(fmt.Sprintf(elsewhere, "dpkg -P pen; "+install), "!pen:")
	m.types("id pen; stat -c %U /var/lib/pen /var/log/pen", "pen\npen\n")
	m.types(fmt.Sprintf(elsewhere, upgrade), "!pen:")
	m.types(fmt.Sprintf(elsewhere, "dpkg -P pen"), "!pen:")
}

// The scripts are the same for rpm, which calls them in other ways.
func TestRPM(t *testing.T) {
	dir := packages(t)
	need(t, "rpm")
	m := boot(t, dir)
	const rpm = "rpm --nodeps --force -U /mnt/packages/old/*.rpm"
	m.types("dpkg -P pen; "+rpm, "!pen:")
	m.types(configure)
	m.types("systemctl start pen")
	m.types(rpm, "serves, version v1.0.0;")
	m.types("rpm -e pen; systemctl is-active pen || true", "inactive")
	m.types("ls /etc/pen /var/lib/pen", "pen.conf")
}
