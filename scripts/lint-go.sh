#!/usr/bin/env bash
# Runs golangci-lint for `make lint`. Usage: lint-go.sh ARGUMENT...
#
# The linter's cache has absolute paths, so it is valid for one checkout. Checkouts that set LINT_DIR to the same
# directory share a cache, because each lints a copy of its files there.
set -euo pipefail
cd "$(dirname "$0")/.."
linter=$(scripts/tool.sh golangci-lint)
export GOLANGCI_LINT_CACHE=${LINT_DIR:-$PWD/build}/lint-cache

if [ -n "${LINT_DIR:-}" ]; then
	mkdir -p "$LINT_DIR"
	exec 9>"$LINT_DIR/lint.lock"
	flock 9
	copy=$LINT_DIR/lint-source
	rm -rf "$copy"
	mkdir "$copy"
	# git also lists a file whose deletion is not staged.
	git ls-files -z --cached --others --exclude-standard |
		tar -c --ignore-failed-read --null -T - build/modules.work |
		tar -x -C "$copy"
	cd "$copy"
fi
GOWORK=$PWD/build/modules.work "$linter" run --allow-serial-runners "$@"
