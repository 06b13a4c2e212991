#!/usr/bin/env bash
# Prints the path of a tool that is pinned in tools/, and builds it unless its pinned version was downloaded.
# Usage: tool.sh [--download] buf|golangci-lint|apidiff. Downloading needs micromamba, and saves minutes of compiling.
set -euo pipefail
cd "$(dirname "$0")/.."
name=${!#}
modfile=tools/${name#golangci-}.mod
version=$(sed -nE "s|.*/$name(/v[0-9]+)? v([0-9.]+) .*|\2|p" "$modfile")
prefix=$PWD/build/$name-$version

if [ "$1" = --download ] && [ ! -x "$prefix/bin/$name" ]; then
	micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$name=$version" >&2
fi
if [ -x "$prefix/bin/$name" ]; then
	echo "$prefix/bin/$name"
else
	go tool -modfile="$modfile" -n "$name"
fi
