#!/bin/sh
# After a removal, for dpkg (remove, purge, upgrade NEW), rpm (0 or 1) and apk.
set -u
case "${1:-} ${2:-}" in
"upgrade 0.34"*) echo "pen: the classic pen has no service: what runs goes on, and is not started again" >&2 ;;
esac
if [ "${1:-}" = purge ]; then
	if [ -e /usr/local/bin/pen ]; then
		echo "pen: /usr/local/bin/pen is there, so /etc/pen, /var/lib/pen and /var/log/pen stay" >&2
	else
		# A directory in /etc/pen that no unit has run may be anything, such as a backup.
		for state in /var/lib/pen@?*; do
			[ -d "$state" ] || continue
			dir=/etc/pen/${state#*@}
			rm -rf "$state"
			rm -f "$dir/pen.conf" "$dir/cluster.key"
			rmdir "$dir" 2>/dev/null
		done
		rm -rf /var/lib/pen /var/log/pen
		rm -f /etc/systemd/system/multi-user.target.wants/pen@*.service
		rm -f /etc/pen/pen.conf /etc/pen/cluster.key /etc/systemd/system/multi-user.target.wants/pen.service
		rmdir /etc/pen 2>/dev/null || [ ! -d /etc/pen ] || echo "pen: /etc/pen has other files, and stays" >&2
	fi
fi
[ ! -d /run/systemd/system ] || systemd-detect-virt -q --chroot || systemctl daemon-reload
exit 0
