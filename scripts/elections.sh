#!/usr/bin/env bash
# Counts the elections of three nodes that take all the load that they can for TIME (10m). No node fails, so each
# election is a false alarm. To compare two binaries, run it twice at once with different GRANARY and PORT_OFFSET.
set -euo pipefail
cd "$(dirname "$0")/.."
duration=${1:-10m}
. scripts/nodes.sh

# Each election and each planned transfer raises a shard's term.
terms() {
	"$granary" shard ls --target "$(known)" -o json | grep -o '"term": *"\?[0-9]*' | grep -o '[0-9]*$' |
		awk '{ sum += $1 } END { print sum + 0 }'
}
transfers() { cat "$folder"/node*.log | grep -c 'leadership transfer finished" shard=[0-9].* done=true' || true; }

three
terms_before=$(terms)
transfers_before=$(transfers)
"$granary" load run transactions --target "$(known)" --customers 10000 --for "$duration" --ledger off -o json \
	>"$folder/report" 2>>"$folder/load.log" || echo "the load reported failures"
level 3
planned=$(($(transfers) - transfers_before))
echo "$(($(terms) - terms_before - planned)) elections and $planned planned transfers in $duration," \
	"at $(value events_per_second "$folder/report") events/s"
