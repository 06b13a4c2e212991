# Sourced by both parts of `make demo`. It enters a temporary directory, and cleans up on exit.
set -euo pipefail
root=$(cd "$(dirname "$0")/.." && pwd)
binary=${1:-$root/bin/granary}
bold= normal=
if [ -t 1 ] && [ -z "${NO_COLOR:-}" ]; then bold=$'\033[1m' normal=$'\033[0m'; fi

dir=$(mktemp -d)
cd "$dir"
export TMPDIR=$dir # where `granary node kill` looks for a demo
stop() {
	code=$?
	{ kill $(jobs -pr); wait; } 2>/dev/null || true
	[ $code -eq 0 ] || tail -n 20 node.log >&2 || true
	rm -rf "$dir"
}
trap stop EXIT

granary() { "$binary" "$@"; }
step() { printf '\n%s== %s%s\n' "$bold" "$1" "$normal"; }

print_command() {
	printf '\n$'
	for word; do
		if [[ $word == [{/]* || $word == *[\ \>]* ]]; then printf " '%s'" "$word"; else printf ' %s' "$word"; fi
	done
	echo
}

# show prints a command, then runs it.
show() {
	print_command "$@"
	"$@"
}

# await repeats a command until its output matches a pattern.
await() {
	local pattern=$1 deadline=$((SECONDS + 60)) output
	shift
	until output=$("$@" 2>&1) && [[ $output =~ $pattern ]]; do
		[ $SECONDS -lt $deadline ] && kill -0 $node || { echo "$* did not show $pattern: $output" >&2; exit 1; }
		sleep 0.05
	done
}

# start_granary starts a command that serves on a free port, and makes it the target.
start_granary() {
	: >node.log
	"$binary" "$@" -o json >>node.log 2>&1 </dev/null &
	node=$!
	await '"listen":"([^"]*)"' cat node.log
	export GRANARY_TARGET=${BASH_REMATCH[1]}
}
