#!/usr/bin/env bash
# Measures tiered storage with a shared archive in a directory: local disk, restart time and the time to add a node,
# after UNIT seconds (4) of 50,000 events per second, and after ten times as long. The grains are counters, so that
# only the history grows. SEAL_MIB (2) is below the default, so that the short history spans several segments per shard.
# Then compares the highest rate of transactions with and without sealing, also counting the time to catch up.
set -euo pipefail
cd "$(dirname "$0")/.."
unit=${UNIT:-4}
seal=${SEAL_MIB:-2}
port=${PORT:-27100}
. scripts/nodes.sh

api() { echo "127.0.0.1:$((port + $1))"; }
start() { # NUMBER [FLAG...]
	local n=$1
	shift
	"$granary" start --data-dir "$folder/data$n" --node-name "n$n" --shards 4 --insecure --supervise=false \
		--listen "$(api "$n")" --listen-peer "$(api $((n + 10)))" --listen-gossip "$(api $((n + 20)))" \
		"${storage[@]}" "$@" >>"$folder/node$n.log" 2>&1 </dev/null &
	pid[$n]=$!
	await curl -fs "http://$(api "$n")/readyz"
}
await() {
	local deadline=$((SECONDS + 120))
	until "$@" >/dev/null 2>&1; do
		((SECONDS < deadline)) || { echo "timed out: $*" >&2 && exit 1; }
		sleep 0.05
	done
}
cli() { "$granary" "$@" --target "$(api 1)"; }
ingest() { # SECONDS RATE WORKLOAD...; prints the rate reached
	cli load run "${@:3}" --for "$1s" --rate "$2" -o json >"$folder/report" 2>>"$folder/load.log"
	value events_per_second "$folder/report"
}
since() { awk -v a="$1" -v b="$(now)" 'BEGIN { printf "%.2f", b - a }'; }
mib() { du -sm "$folder/$1" | cut -f1; }
replicated() { cli status | grep '^healthy: 2 nodes'; }
sealed() {
	sleep 0.2
	cli storage status -o json | awk -v limit=$((seal * 5 << 18)) '/logBytes/ && $2 + 0 >= limit { exit 1 }'
}
row() { printf '%-8s %10s %14s %12s %10s %11s %12s\n' "$@"; }

measure() { # LABEL NEW-NODE
	local disk began restart join copied
	await sealed
	sleep 3 # the floor and truncation follow
	disk=$(mib data1)
	end 1
	began=$(now)
	start 1
	restart=$(since "$began")
	began=$(now)
	start "$2" --join "$(api 21)"
	await replicated
	join=$(since "$began")
	copied=$(($(images "$2") >> 20))
	cli node drain "n$2" --force --wait -o json >/dev/null
	end "$2"
	cli storage compact --wait -o json >/dev/null
	row "$1" "$disk" "$(mib data1)" "$(mib archive)" "$restart" "$join" "$copied"
}

storage=(--archive "file://$folder/archive" --seal-size "${seal}MiB")
row history 'disk, MiB' 'compacted, MiB' 'archive, MiB' 'restart, s' 'add node, s' 'copied, MiB'
start 1
ingest "$unit" 50000 measurements >/dev/null
measure 1x 2
ingest $((9 * unit)) 50000 measurements >/dev/null
measure 10x 3

# 1024 MiB is not reached, so nothing is sealed.
for seal in 16 1024; do
	gone
	rm -rf "$folder/archive" && mkdir "$folder/archive"
	storage=(--archive "file://$folder/archive" --seal-size "${seal}MiB")
	start 1
	rate=$(ingest $((3 * unit)) max transactions --customers 10000 --ledger off --warm-up 0s)
	began=$(now)
	await sealed
	echo "seal size $seal MiB: ${rate%.*} events/s for $((3 * unit)) s, then $(since "$began") s to catch up"
done
