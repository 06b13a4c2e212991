#!/usr/bin/env bash
# Builds the Python wheel and the npm tarball. Usage: dist-clients.sh DIR VERSION, with a Go version such as v1.2.3
set -euo pipefail
out=$(cd "${1:?usage: dist-clients.sh DIR VERSION}" && pwd) version=${2:?usage: dist-clients.sh DIR VERSION}
cd "$(dirname "$0")/.."
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

python3 client/python/backend.py "$out" "$version"

make --silent client/typescript/node_modules
(cd client/typescript && npm run --silent build -- --outDir "$stage/dist")
cp LICENSE client/typescript/{package.json,README.md} "$stage"
cd "$stage"
npm pkg set version="${version#v}"
npm pkg delete scripts devDependencies prettier
npm pack --silent --pack-destination "$out" >/dev/null
