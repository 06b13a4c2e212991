#!/usr/bin/env bash
# How long a planned move, or a split, keeps a shard without a leader. Four nodes are under an open loop of half of what three of them did just before at
# most, streams of transactions and asks beside them. MOVES (10) shards are moved by hand, one after the other, each from the node that leads it to the one
# without a replica of it. A line for each tells the seconds until the old replica was gone, and the ms for which the shard took no events.
# Then SPLITS (5) shards are split by hand, and a line for each tells the new one, and the ms for which nobody took events for it.
# RATE (events a second) is used instead of that half, if it is given. With QUOTA each node is held to so many hundredths of a processor.
set -euo pipefail
cd "$(dirname "$0")/.."
moves=${1:-10}
. scripts/nodes.sh
export GOMAXPROCS=${GOMAXPROCS:-1} # four nodes and the load share the machine; see scale.sh

three
rate=${RATE:-$(awk -v m="$(most "${FILL:-60s}")" 'BEGIN { printf "%d", m / 2 }')}
begin 4
level 4
before=$(p99 60s)
transactions --for 30m >"$folder/during" 2>>"$folder/load.log" &
load=$!
sleep 2
printf '%5s %5s %5s %8s %10s\n' shard from to seconds 'pause, ms'
row() { "$granary" shard ls --target "$(some)" -o json | tr -d ' \n' | sed 's/{"id":[0-9]*,"firstHash"/\n&/g' | grep "^{\"id\":$1,"; }
for shard in $(seq "$moves"); do
	while line=$(row "$shard") && [ "$(grep -o '{"node":' <<<"$line" | wc -l)" != 3 ]; do sleep 1; done # the cluster moves it for balance
	[ -n "$line" ] || break                                                                            # there are no more
	from=$(grep -o '"leader":[0-9]*' <<<"$line" | cut -d: -f2)
	for to in 1 2 3 4; do grep -q "{\"node\":$to," <<<"$line" || break; done
	begun=$(now)
	"$granary" shard move "$shard" --from "$from" --to "$to" --wait --target "$(some)" >/dev/null 2>"$folder/moves.log" || { cat "$folder/moves.log"; exit 1; }
	ended=$(now)
	printf '%5s %5s %5s %8.1f %10s\n' "$shard" "$from" "$to" "$(awk -v a="$begun" -v b="$ended" 'BEGIN { print b - a }')" \
		"$(cat "$folder"/node*.log | grep "leadership transfer finished\" shard=$shard to=$to " | sort | tail -1 | took)"
done
printf '%5s %5s %5s %8s %10s\n' split new '' seconds 'pause, ms'
for shard in $(seq "${SPLITS:-5}"); do
	begun=$(now)
	"$granary" shard split "$shard" --timeout 5m --target "$(some)" >/dev/null 2>"$folder/moves.log" || { cat "$folder/moves.log"; exit 1; }
	ended=$(now)
	sleep 1 # its leader may log it a moment later
	line=$(grep -h "has a leader after split\" shard=$shard " "$folder"/node*.log | sort | tail -1)
	printf '%5s %5s %5s %8.1f %10s\n' "$shard" "$(sed 's/.* new=\([0-9]*\) .*/\1/' <<<"$line")" '' "$(awk -v a="$begun" -v b="$ended" 'BEGIN { print b - a }')" "$(took <<<"$line")"
done
kill -TERM "$load"
quotas none
wait "$load" && ledger=intact || ledger=BROKEN
load=
bad=$(unserved "$folder/during")
echo "at $rate events/s: p99 $(value p99_ms "$folder/during") ms ($before ms before); $(value acknowledged "$folder/during") events acknowledged; $bad events or asks failed; ledger $ledger"
[ "$ledger $bad" = "intact 0" ]
