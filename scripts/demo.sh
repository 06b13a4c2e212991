#!/usr/bin/env bash
# One node, ten seconds of card transactions, three look-ups. `make demo` builds bin/granary first.
set -euo pipefail
cd "$(dirname "$0")/.."
granary=bin/granary
run_for=${1:-10s}

folder=$(mktemp -d)
node=
stop() {
	code=$?
	if [ -n "$node" ]; then
		kill "$node" 2>/dev/null || true
		wait "$node" 2>/dev/null || true
	fi
	[ $code -eq 0 ] || tail -n 20 "$folder/node.log" >&2
	rm -rf "$folder"
	exit $code
}
trap stop EXIT

# say shows a command before it runs.
say() {
	printf '\n\033[1m$ %s\033[0m\n' "$*"
	"$@"
}

# look is the same for what may be long: it shows the beginning.
look() {
	say "$@" >"$folder/look"
	head -n 24 "$folder/look"
	[ "$(wc -l <"$folder/look")" -le 24 ] || echo '…'
}

# first prints the first grain of a kind.
first() { "$granary" grain ls "$1" --target "$target" 2>/dev/null | grep -o "$1/[^\", ]*" | sed -n 1p; }

printf '\033[1m$ %s dev --listen 127.0.0.1:0 --data-dir %s &\033[0m\n' "$granary" "$folder/data"
: >"$folder/node.log"
"$granary" dev -o json --listen 127.0.0.1:0 --data-dir "$folder/data" >"$folder/node.log" 2>&1 </dev/null &
node=$!
for _ in $(seq 100); do
	target=$(sed -n 's/^{"listen":"\([^"]*\)".*/\1/p' "$folder/node.log")
	[ -z "$target" ] || break
	kill -0 "$node" 2>/dev/null || break
	sleep 0.1
done
[ -n "$target" ] || { echo "the node did not start:" >&2; exit 1; }

say "$granary" load run transactions --rate 20000 --for "$run_for" --target "$target"
account=$(first account)
merchant=$(first merchant)
look "$granary" grain get "$account" --target "$target"
look "$granary" grain get "$merchant" --target "$target"
say "$granary" grain ls account --limit 10 --target "$target"

printf '\nThe demo is complete. To try failover on a local cluster, run: %s demo --nodes 3\n' "$granary"
