#!/bin/sh
# version.sh VERSION DATE.TIME: prints the version of deb and rpm, and that of apk. VERSION is a
# number with its commit, 1.2.0+0a1b2c3, or what `git describe --tags --dirty` says. Packages sort
# as their commits do, and after those of 1.0.0 and 1.1.0, which are named 0.35~DATE:
#   1.2.0~rc1 < 1.2.0~rc1+5.g0a1b2c3 < 1.2.0 < 1.2.0+5.g0a1b2c3 < 1.2.0+DATE.TIME.g0a1b2c3 < 1.2.1
set -eu
tag=${1#v} made=$2 build= patch=
case $tag in
*+*) # Hashes have no order, so the time of the commit comes first.
	build=$made.g${tag#*+} patch=${made%.*}_p${made#*.} tag=${tag%%+*} ;;
*-[0-9]*-g*)
	build=${tag#"${tag%-*-g*}"-} tag=${tag%-*-g*} patch=${build%%-*} ;;
*-dirty)
	build=0.dirty patch=0 tag=${tag%-dirty} ;;
esac
case $tag in
[0-9]*.[0-9]*) ;;
*)
	echo "packages need a version number, not '$1': make packages VERSION=1.2.0" >&2
	exit 1 ;;
esac
deb=$(echo "$tag" | sed 's/-/~/')${build:++$build}
apk=$(echo "$tag" | sed 's/-\([a-z]*\)\.\{0,1\}\([0-9]*\).*/_\1\2/')${patch:+_p$patch}
echo "$deb $apk" | tr - .
