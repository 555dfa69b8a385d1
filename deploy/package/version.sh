#!/bin/sh
# version.sh VERSION DATE.TIME: prints the version of deb and rpm, and that of apk, for what
# `git describe --tags --always --dirty` says. They sort as the commits do:
#   0.35~DATE < 1.2.0~rc1 < 1.2.0~rc1+5.g0a1b2c3 < 1.2.0 < 1.2.0+5.g0a1b2c3 < 1.2.1
set -eu
tag=${1#v} made=$2 dirty= commits=
case $tag in
*-dirty) tag=${tag%-dirty} dirty=.dirty commits=0 ;;
esac
case $tag in
*-[0-9]*-g*) commits=${tag#"${tag%-*-g*}"-} tag=${tag%-*-g*} ;;
esac
case $tag in
unknown | '')
	echo "packages need a version: make packages VERSION=1.2.0" >&2
	exit 1 ;;
[0-9]*.[0-9]*)
	deb=$(echo "$tag" | sed 's/-/~/')${commits:++$commits}$dirty
	apk=$(echo "$tag" | sed 's/-\([a-z]*\)\.\{0,1\}\([0-9]*\).*/_\1\2/')${commits:+_p${commits%%-*}} ;;
*) # No release yet, and the classic pen ended with 0.34.1.
	deb=0.35~$made.$tag$dirty apk=0.35_pre${made%.*}_p${made#*.} ;;
esac
echo "$deb $apk" | tr - .
