//go:build linux

package packages

import "testing"

// The package treats every instance as it treats the service.
func TestInstances(t *testing.T) {
	m := boot(t, packages(t))
	m.starts("/mnt/self serve 127.0.0.3:80")
	m.types(install)
	m.types(configure + " && systemctl enable --now pen")
	m.types("pen --init --instance web-1 --access-log /var/log/pen/web.log 127.0.0.4:80 127.0.0.3:80", "systemctl enable --now pen@web-1")
	m.types("pen --init --instance db --peers 127.0.0.1 127.0.0.5:80 127.0.0.3:80; cat /etc/pen/db/pen.conf", "peers 127.0.0.1:7951")
	m.types("systemctl enable --now pen@web-1 pen@db")
	m.types("systemctl stop pen; penctl servers || true", "penctl -i NAME: db, web-1")
	m.types("systemctl start pen; systemctl reload pen@web-1; /mnt/self ask 127.0.0.4:80")

	// A mistake in the file of one keeps only that one from being upgraded.
	m.types("echo lissen 80 >>/etc/pen/db/pen.conf")
	m.types(upgrade, "pen: ", "pen@db: the old program runs on", "pen@web-1: ", "serves, version v1.0.0-7-g0a1b2c3", "!pen@web-1: the old", "!pen: the old")
	m.types("sed -i /lissen/d /etc/pen/db/pen.conf")
	m.types(upgrade, "!the old program")
	m.types("until penctl -i db cluster json | grep -q v1.0.0-7-g0a1b2c3; do sleep 0.1; done")

	m.types("until [ -s /var/log/pen/web.log ]; do sleep 0.01; done; logrotate -f /etc/logrotate.d/pen")
	m.types("/mnt/self ask 127.0.0.4:80; until [ -s /var/log/pen/web.log ]; do sleep 0.01; done")

	// The manual's example, on the first of its three machines.
	m.types("ip link add shop type veth && ip addr add 10.0.0.11/24 dev shop && ip link set shop up && ip link set veth0 up")
	m.types("pen --init --instance shop --peers 10.0.0.11,10.0.0.12,10.0.0.13 --vip 10.0.0.20/24 80 10.0.1.1")
	m.types("systemctl enable --now pen@shop")
	m.types("penctl -i shop cluster", "10.0.0.11:7952")
	m.types("pen --check --instance shop", "!warning")

	// A tracked program of root, which pen's sandbox hides.
	m.types(`printf '#!/bin/sh\nid -u >>/root/ran\n' >/root/check && chmod 700 /root/check`)
	m.types(`printf 'track exec /root/check\ntrack_run_as root\n' >>/etc/pen/shop/pen.conf && systemctl restart pen@shop`)
	const dropIn = "mkdir -p /etc/systemd/system/pen@shop.service.d/ && ln -s /usr/share/pen/run-as.conf /etc/systemd/system/pen@shop.service.d/" +
		" && systemctl daemon-reload && systemctl restart pen@shop"
	m.types("penctl -i shop doctor || true", "/usr/share/pen/run-as.conf")
	m.types(dropIn+" && until [ -s /root/ran ]; do sleep 0.1; done; echo user $(head -1 /root/ran)", "user 0")
	m.types("systemctl stop pen@shop; while systemctl -q is-active 'pen-run-as*'; do sleep 0.1; done; rm -r /etc/systemd/system/pen@shop.service.d; systemctl daemon-reload")

	m.types("dpkg -r pen; systemctl is-active pen pen@web-1 pen@db || true", "inactive\ninactive\ninactive\n")
	m.types("cp -r /etc/pen/db /etc/pen/backup; dpkg -P pen >/dev/null 2>&1; find /etc/pen /var/lib/pen* /etc/systemd/system/*/pen* -name 'pen*' -prune 2>/dev/null; find /etc/pen -type f",
		"backup/pen.conf", "!pen@", "!/db", "!web-1")
}
