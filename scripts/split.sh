#!/usr/bin/env bash
# What a cluster makes of a shard that is too hot: three nodes whose grains are all in one, each held to QUOTA (30) hundredths of a
# processor where control groups can be written, and all the load that they take, for 10 seconds after another. At last it tells for each split for how
# long half of the shard's grains took no events.
set -euo pipefail
cd "$(dirname "$0")/.."
export FLAGS='--shards 1' QUOTA=${QUOTA:-30}
rounds=${1:-10}
. scripts/nodes.sh

three
echo "seconds   events/s   p99, ms   shard leaders"
for i in $(seq "$rounds"); do
	full 10s
	printf '%7d %10.0f %9.0f   %s\n' "$((10 * i))" "$(value events_per_second "$folder/most")" "$(value p99_ms "$folder/most")" \
		"$("$granary" shard ls --target "$(some)" -o json | grep -o '"leader": *[0-9]*' | grep -o '[0-9]*$' | paste -sd ' ')"
done
{ grep -h 'has a leader after split' "$folder"/node*.log || true; } | sort | sed 's/.* \(shard=[0-9]*\) \(new=[0-9]*\) .*took=/split: \1 \2, without a leader for /'
