#!/bin/sh
# Before a removal, for dpkg (remove), rpm (0) and apk. An upgrade stops nothing.
set -u
case ${1:-} in
upgrade | deconfigure | failed-upgrade | 1) exit 0 ;;
esac
[ -d /run/systemd/system ] && ! systemd-detect-virt -q --chroot || exit 0
for unit in pen.service $(systemctl list-units --all --plain --no-legend 'pen@*.service' | cut -d ' ' -f 1); do
	case $(systemctl show -P ExecStart "$unit") in
	*path=/usr/bin/pen\ *) systemctl stop "$unit" ;;
	esac
done
exit 0
