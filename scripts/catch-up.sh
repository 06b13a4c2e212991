#!/usr/bin/env bash
# How long a node of three takes until it counts again, while clients go on: one that was killed and away for AWAY (10m) of writes,
# and one that comes back with an empty folder. Columns as in scripts/scale.sh; the bytes are all that came to the node.
# RATE is in events a second (5000).
set -euo pipefail
cd "$(dirname "$0")/.."
away=${1:-10m}
export RATE=${RATE:-5000}
. scripts/nodes.sh

lose() { kill -9 "${pid[3]}"; wait "${pid[3]}" 2>/dev/null || true; unset "pid[3]"; }
back() {
	begin 3
	level 3
	curl -s "http://$(api 3)/metrics" | awk '/^granary_peer_(image_)?bytes_total.*direction="received"/ { n += $2 } END { printf "%.0f", n }' >"$folder/bytes"
}

three
rate=$RATE
heads
lose
(transactions --for "$away") >"$folder/away" 2>>"$folder/load.log"
ended "$folder/away"
echo "node 3 was down for $away and missed $(value acknowledged "$folder/away") events; $(du -sm "$folder/data1" | cut -f1) MB in node 1's data directory"
under 'restart' back
lose
rm -rf "$folder/data3"
under 'empty disk' back
exit $failed
