#!/usr/bin/env bash
# Puts helm and promtool in build/deploy-tools/bin for `make test-deploy`, unless they are on PATH. Needs no root.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/build/deploy-tools
PATH=$PATH:$tools/bin
mkdir -p "$tools/bin"

fail() {
	echo "$*" >&2
	exit 1
}

if ! command -v helm >/dev/null; then
	command -v micromamba >/dev/null || fail "cannot install helm without micromamba; put either of them on PATH"
	micromamba create --quiet --yes --prefix "$tools/helm" --override-channels --channel conda-forge kubernetes-helm
	ln -sf ../helm/bin/helm "$tools/bin/helm"
fi

# conda-forge's prometheus lacks promtool. Installing Debian's would start a server, so only unpack it.
if ! command -v promtool >/dev/null; then
	command -v apt-get >/dev/null || fail "cannot install promtool without apt-get; put promtool on PATH"
	cd "$tools"
	package=prometheus
	if apt-cache show promtool 2>/dev/null | grep '^Filename:' >/dev/null; then package=promtool; fi
	apt-get download -qq $package || fail "cannot download $package; run apt-get update first"
	dpkg-deb --fsys-tarfile "$package"_*.deb | tar -x --strip-components=2 ./usr/bin/promtool
	rm "$package"_*.deb
fi
