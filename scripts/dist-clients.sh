#!/usr/bin/env bash
# Builds the Python wheel and the npm tarball. Usage: dist-clients.sh DIR
set -euo pipefail
out=$(cd "${1:?usage: dist-clients.sh DIR}" && pwd)
cd "$(dirname "$0")/.."
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

python3 client/python/backend.py "$out"

make --silent client/typescript/node_modules
(cd client/typescript && npm run --silent build -- --outDir "$stage/dist")
cp LICENSE client/typescript/{package.json,README.md} "$stage"
cd "$stage"
npm pkg delete scripts devDependencies prettier
npm pack --silent --pack-destination "$out" >/dev/null
