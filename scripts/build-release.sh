#!/usr/bin/env bash
# Builds the binary of a release from the git history, or that of the working tree, with another main package.
#
#   build-release.sh COMMIT|. MAIN.go OUTPUT [LDFLAGS]
set -euo pipefail
commit=${1:?usage: build-release.sh COMMIT|. MAIN.go OUTPUT [LDFLAGS]}
main=$(realpath "$2")
output=$(realpath -m "$3")
cd "$(dirname "$0")/.."

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ "$commit" != . ]; then
	git cat-file -e "$commit" || { echo "in a shallow clone, run git fetch --unshallow" >&2 && exit 1; }
	git archive "$commit" | tar -x -C "$work"
	cd "$work"
fi
printf '{"Replace": {"cmd/granary/main.go": "%s"}}' "$main" >"$work/overlay.json"
# With -trimpath, the build cache recognizes the packages in a new temporary directory.
go build -trimpath -pgo=off -buildvcs=false -overlay "$work/overlay.json" -ldflags "-s ${4:-}" -o "$output" ./cmd/granary
