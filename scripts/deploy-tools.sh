#!/usr/bin/env bash
# Puts helm, Kubernetes, etcd, grpcurl, nginx and promtool in build/deploy-tools/bin for `make test-deploy`. Needs no root.
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$PWD/build/deploy-tools
PATH=$PATH:$tools/bin
mkdir -p "$tools/bin"

fail() {
	echo "$*" >&2
	exit 1
}

# from_conda installs a package, and links the program at the given path in it.
from_conda() {
	local package=$1 path=$2 program=${2##*/}
	command -v micromamba >/dev/null || fail "cannot install $program without micromamba; put either of them on PATH"
	micromamba create --quiet --yes --prefix "$tools/$program" --override-channels --channel conda-forge "$package"
	ln -sf "../$program/$path" "$tools/bin/$program"
}

command -v helm >/dev/null || from_conda kubernetes-helm bin/helm
command -v etcd >/dev/null || from_conda etcd bin/etcd
if ! command -v kube-apiserver >/dev/null || ! command -v kube-controller-manager >/dev/null; then
	from_conda kubernetes-server bin/kube-apiserver
	ln -sf ../kube-apiserver/bin/kube-controller-manager "$tools/bin"
	from_conda kubernetes-client bin/kubectl # of the server's version, whichever one is on PATH
fi
command -v kubectl >/dev/null || from_conda kubernetes-client bin/kubectl
command -v grpcurl >/dev/null || from_conda grpcurl bin/grpcurl
# docs/operations/proxy.md needs nginx 1.25.1, which is newer than Debian 12's, so an nginx on PATH does not count.
[ -x "$tools/bin/nginx" ] || from_conda 'nginx>=1.25.1' sbin/nginx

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
