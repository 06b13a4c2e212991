#!/usr/bin/env bash
# What clients notice when a cluster of real processes grows from three nodes to five and shrinks to three again, and when its nodes are
# restarted one after the other, ROUNDS (5) times, each with a new cluster: under an open loop of half of what it did just before at most, streams
# of transactions and asks beside them. Each line tells the events a second, the p99 of the streams in the load's first ten seconds, in the
# minute behind them, and meanwhile, calls that failed, what the ledger found, how long the moves took, the images' bytes, and the longest time
# for which one planned hand-over kept a shard from taking events. Whatever was missing, twice or failed makes the exit code 1. RATE (events a second) is used
# instead of that half, if it is given, behind a full load of FILL (none). LEDGER=off leaves the ledger out, which takes longer than the moves.
# With QUOTA each node is held to so many hundredths of a processor, as if it had a machine of its own: new nodes then bring what they need.
# Without, five nodes share what three had and do less, and the half is that of the five. KEEP=1 leaves what the nodes of each round logged.
set -euo pipefail
cd "$(dirname "$0")/.."
rounds=${1:-5}
. scripts/nodes.sh

# Five nodes share the machine, and each process is told that it has a fifth of the processors, one at least: one that takes itself to have all
# of them wakes more threads than can run, and calls wait for those. To one that QUOTA holds to less than a processor, Go gives two.
if [ -n "${QUOTA:-}" ]; then processors=$(((QUOTA + 99) / 100)); else processors=$(($(nproc) < 10 ? 1 : $(nproc) / 5)); fi
export GOMAXPROCS=${GOMAXPROCS:-$processors}

grow() {
	local was
	was=$(images "${!pid[@]}")
	for _ in 1 2; do
		last=$((last + 1))
		begin "$last"
	done
	seeds=127.0.0.1:$((7300 + last)),127.0.0.1:$((7299 + last))
	level 5
	echo $(($(images "${!pid[@]}") - was)) >"$folder/bytes"
}
shrink() { # the two oldest leave; clients know one that stays
	local going=() staying=() was
	mapfile -t going < <(printf '%s\n' "${!pid[@]}" | sort -n | head -2)
	mapfile -t staying < <(printf '%s\n' "${!pid[@]}" | sort -n | tail -n +3)
	was=$(images "${staying[@]}")
	for n in "${going[@]}"; do "$granary" node drain "n$n" --target "$(api "$last")" >/dev/null; done
	for n in "${going[@]}"; do
		"$granary" node drain "n$n" --wait --target "$(api "$last")" >/dev/null 2>>"$folder/drain.log"
		end "$n"
	done
	level 3
	echo $(($(images "${staying[@]}") - was)) >"$folder/bytes"
}
roll() { for n in "${!pid[@]}"; do end "$n"; begin "$n"; level 3; done; }

fill=${FILL:-}
if [ -z "${RATE:-}" ]; then
	fill=${FILL:-60s}
	[ -z "${QUOTA:-}" ] || fill=${FILL:-180s}
fi
share=1 # of what three nodes do, that five do
if [ -z "${RATE:-}${QUOTA:-}" ]; then # all share one machine, where five do less than three
	three
	three=$(most "$fill")
	grow
	five=$(most "$fill")
	gone
	echo "peak events per second: ${three%.*} with three nodes, ${five%.*} with five on the same machine"
	share=$(awk -v a="$three" -v b="$five" 'BEGIN { print a < b ? 1 : b / a }')
fi
heads
for round in $(seq "$rounds"); do
	three
	# a shared machine does a third more at one time than at another: half is half of what these nodes did just before
	[ -z "$fill" ] || most=$(most "$fill")
	rate=${RATE:-$(awk -v m="$most" -v s="$share" 'BEGIN { printf "%d", m * s / 2 }')}
	under "$round: 3 to 5" grow
	under "$round: 5 to 3" shrink
	under "$round: restarts" roll
	gone
done
exit $failed
