#!/bin/sh
# After an installation or an upgrade, for dpkg (configure [OLD]), rpm (1 or 2) and apk
# (NEW [OLD]). Nothing here may fail the installation of other packages.
set -u
unit=pen socket=/run/pen/ctl conf=/etc/pen/pen.conf

case ${1:-} in
abort-*) exit 0 ;; # dpkg: what is there was not stopped
configure) old=${2:-} ;;
1) old= ;;
2) old=before ;;
*) old=${2:-} ;;
esac

say() { for line; do printf '%s: %s\n' "$unit" "$line" >&2; done; }

# The user stays after a removal: files may belong to it.
id -u pen >/dev/null 2>&1 ||
	{ command -v systemd-sysusers && systemd-sysusers pen.conf; } >/dev/null 2>&1 ||
	useradd --system --user-group --home-dir /var/lib/pen --no-create-home --shell /usr/sbin/nologin pen 2>/dev/null ||
	{ addgroup -S pen && adduser -S -D -H -h /var/lib/pen -s /sbin/nologin -G pen pen; } >/dev/null 2>&1 ||
	say "the user pen could not be made: make it before the service starts"
# As the unit makes them, for machines without systemd.
if id -u pen >/dev/null 2>&1; then
	[ -d /var/lib/pen ] || install -d -o pen -g pen -m 700 /var/lib/pen
	[ -d /var/log/pen ] || install -d -o pen -g pen -m 750 /var/log/pen
fi

# An installation by hand comes first on PATH, and its unit before the package's.
byhand() {
	found=
	for file in /usr/local/bin/pen /usr/local/bin/penctl /usr/local/lib/systemd/system/pen.service /usr/local/lib/systemd/system/pen@.service; do
		[ ! -e $file ] || found="$found $file"
	done
	for file in /etc/systemd/system/pen.service /etc/systemd/system/pen@.service; do
		! grep -qs '^ExecStart=/usr/local/bin/pen ' $file || found="$found $file"
	done
	[ -n "$found" ] || return 1
	say "there is an installation by hand, which goes on and comes before this one:$found" \
		"to move over to the package, with the same settings and state:"
	printf '\n  /usr/bin/pen --check -F %s && rm%s && hash -r && systemctl daemon-reload && systemctl try-restart pen "pen@*"\n\n' $conf "$found" >&2
}

# forbidden asks the administrator's policy, as invoke-rc.d does.
forbidden() {
	[ -x /usr/sbin/policy-rc.d ] || return 1
	/usr/sbin/policy-rc.d "$unit" restart >/dev/null 2>&1
	[ $? = 101 ]
}

# bounded keeps a program that hangs from holding the lock of the package manager.
bounded() { timeout --verbose --signal KILL --foreground 60 "$@"; }

# upgrade changes the program of a unit that runs. It never stops a node that is needed.
upgrade() {
	if forbidden; then
		say "policy-rc.d forbids to restart services: the old program runs on"
	elif ! answer=$(bounded /usr/bin/pen --version 2>&1); then
		say "the old program runs on: the new one does not start on this machine: $answer" \
			"install the package again, or the one before"
	elif ! report=$(bounded env PEN_CHECK_AS_SERVICE=1 /usr/bin/pen --check -F $conf 2>&1); then
		say "the old program runs on: the new one finds errors in $conf:" "$report" \
			"when they are mended: penctl $socket upgrade"
	elif answer=$(/usr/bin/penctl $socket upgrade 2>&1); then
		[ -z "$answer" ] || say "$answer"
	elif [ $? != 1 ]; then # no refusal, so nothing is known of this node
		say "no answer to the upgrade, and nothing is restarted: $answer" \
			"say upgrade on its control port, or when it can be spared: systemctl restart $unit"
	else
		say "the old program runs on: $answer"
	fi
}

byhand
if [ -d /run/systemd/system ] && ! systemd-detect-virt -q --chroot; then
	systemctl daemon-reload
	# One instance that stays behind does not hold up the others.
	for unit in pen $(systemctl list-units --plain --no-legend 'pen@*.service' | sed 's/\.service .*//'); do
		[ "$unit" = pen ] || socket=/run/$unit/ctl conf=/etc/pen/${unit#pen@}/pen.conf
		case $(systemctl show -P ExecStart "$unit.service") in
		*path=/usr/bin/pen\ *) [ -z "$old" ] || ! systemctl -q is-active "$unit.service" || upgrade ;;
		esac
	done
fi
exit 0
