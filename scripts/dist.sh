#!/usr/bin/env bash
# Builds release archives, Debian packages, the clients and their checksums. Usage: dist.sh DIR OS/ARCH...
set -euo pipefail
cd "$(dirname "$0")/.."
mkdir -p "${1:?usage: dist.sh DIR OS/ARCH...}"
out=$(cd "$1" && pwd)
shift
version=$(<internal/version/VERSION)

export CGO_ENABLED=0
umask 022
if [[ $(tar --version) == *GNU* ]]; then owner=(--owner=0 --group=0); else owner=(--uid 0 --gid 0); fi
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
rm -f "$out"/granary_*.tar.gz "$out"/granary_*.deb "$out"/granary?client-*.{whl,tgz} "$out/SHA256SUMS"

# notices prints the licenses of the modules linked into the binary.
notices() {
	go list -pgo=off -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Dir}}{{end}}{{end}}' ./cmd/granary |
		sort -u | while read -r module dir; do
		printf '\n==== %s\n\n' "$module"
		find "$dir" -maxdepth 1 -type f \( -iname 'licen[cs]e*' -o -iname 'copying*' -o -iname 'notice*' \) \
			-exec cat {} +
	done
}

for platform in "$@"; do
	os=${platform%/*} arch=${platform#*/}
	echo "building $platform"
	GOOS=$os GOARCH=$arch go build -trimpath -buildvcs=true -ldflags=-w -o "$stage/granary" ./cmd/granary
	name=granary_${version}_${os}_$arch
	mkdir "$stage/$name"
	mv "$stage/granary" "$stage/$name"
	cp LICENSE docs/granary.yaml "$stage/$name"
	GOOS=$os GOARCH=$arch notices >"$stage/$name/NOTICES"
	COPYFILE_DISABLE=1 tar "${owner[@]}" -czf "$out/$name.tar.gz" -C "$stage" "$name"
	if [ "$os" = linux ]; then
		VERSION=$version ARCH=$arch STAGE=$stage/$name \
			go tool -modfile=tools/nfpm.mod nfpm package --config packaging/nfpm.yaml --target "$out/$name.deb"
	fi
done

if command -v python3 >/dev/null && command -v npm >/dev/null; then
	echo "building the clients"
	scripts/dist-clients.sh "$out"
else
	echo "warning: skipping the Python and TypeScript clients, which need python3 and npm" >&2
fi

cd "$out"
if command -v sha256sum >/dev/null; then sha256sum granary[_-]*; else shasum -a 256 granary[_-]*; fi | tee SHA256SUMS
