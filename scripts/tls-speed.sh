#!/usr/bin/env bash
# Streamed transactions per second on three local nodes, in interleaved pairs: plaintext, and TLS with an API key.
# Usage: tls-speed.sh [PAIRS] [DURATION]. The nodes use nine ports from PORT.
set -euo pipefail
granary=${GRANARY:-bin/granary} port=${PORT:-7410} pairs=${1:-4} duration=${2:-4s}
dir=$(mktemp -d)
stop() {
	for pid in $(jobs -p); do kill -9 "$pid"; done
	wait
	rm -rf "$dir/data"
} 2>/dev/null
trap 'stop; rm -rf "$dir"' EXIT
address() { echo "127.0.0.1:$((port + $1))"; }
"$granary" cert init "$dir/certs" >/dev/null

# measure plain|tls writes the rate to a file of that name.
measure() {
	local server=(--insecure) client=(--target "$(address 0)") deadline=$((SECONDS + 30))
	if [ "$1" = tls ]; then server=(--certs-dir "$dir/certs") && client+=("${server[@]}"); fi
	for n in 0 3 6; do
		"$granary" start "${server[@]}" --data-dir "$dir/data/$n" --supervise=false --bootstrap-expect 3 \
			--listen "$(address $n)" --listen-peer "$(address $n+1)" --listen-gossip "$(address $n+2)" \
			--join "$(address 2)" >>"$dir/log" 2>&1 &
	done
	until "$granary" status "${client[@]}" &>/dev/null; do
		((SECONDS < deadline)) || { cat "$dir/log" >&2 && exit 1; }
		sleep 0.2
	done
	if [ "$1" = tls ]; then
		"$granary" auth key create load --role publish --role read "${client[@]}" >"$dir/token"
		client+=(--token-file "$dir/token")
	fi
	"$granary" load run transactions "${client[@]}" --customers 1000 --terminals 500 --for "$duration" \
		--ledger off -o json |
		sed -n 's/.*"events_per_second": *\([0-9]*\).*/\1/p' >"$dir/$1"
	stop
}

printf '%10s %10s %6s\n' plaintext tls ratio
for pair in $(seq "$pairs"); do
	order=(tls plain)
	measure "${order[pair % 2]}"
	measure "${order[1 - pair % 2]}"
	paste "$dir/plain" "$dir/tls" | awk '{ printf "%10d %10d %6.2f\n", $1, $2, $2 / $1 }'
done
