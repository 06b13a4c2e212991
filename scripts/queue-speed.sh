#!/usr/bin/env bash
# Measures messaging on one node. Needs Linux and bin/granary (or GRANARY), and listens on PORT (7190).
#   queue-speed.sh rate [ROUNDS]       publish, consume and acknowledge for TIME (5s), interleaved with NATS JetStream
#   queue-speed.sh memory [BACKLOG...] peak resident memory while a backlog is published and then consumed
#   queue-speed.sh build               only build NATS
set -euo pipefail
cd "$(dirname "$0")/.."
granary=${GRANARY:-bin/granary} address=127.0.0.1:${PORT:-7190} time=${TIME:-5s}
dir=$(mktemp -d) server=

stop() {
	[ -z "$server" ] || { kill "$server" && wait "$server"; } || true
	server=
	rm -rf "$dir/data"
}
trap 'stop; rm -rf "$dir"' EXIT

serve() { # READY-TEXT COMMAND...
	: >"$dir/log"
	"${@:2}" >>"$dir/log" 2>&1 &
	server=$!
	until grep -q "$1" "$dir/log"; do
		kill -0 "$server" || { cat "$dir/log" && exit 1; }
		sleep 0.1
	done
}

run_granary() { # LOAD-FLAG...
	serve dataDir "$granary" dev -o json --listen "$address" --data-dir "$dir/data" --supervise=false
	"$granary" load run queue --target "$address" -o json "$@" >"$dir/report"
	rate=$(sed -n 's/.*"messages_per_second": \([0-9]*\).*/\1/p' "$dir/report")
	peak=$(awk '/^VmHWM/ { print int($2 / 1024) }' "/proc/$server/status")
	stop
}

run_nats() { # JETSTREAM-SETTING
	printf 'listen: %s\njetstream {\nstore_dir: "%s"\n%s\n}\n' "$address" "$dir/data" "$1" >"$dir/nats.conf"
	serve 'Server is ready' build/nats-server -c "$dir/nats.conf"
	rate=$(build/natsqueue "$address" "$time")
	stop
}

build() {
	go build -modfile=tools/nats.mod -o build/nats-server github.com/nats-io/nats-server/v2
	go build -modfile=tools/nats.mod -o build/natsqueue tools/natsqueue.go
}

row() { printf '%18s' "$@" && echo; }

case ${1:-} in
build) build ;;
rate)
	build
	row 'Granary, msg/s' 'NATS sync: always' 'NATS default'
	for _ in $(seq "${2:-3}"); do
		run_granary --for "$time"
		ours=$rate
		run_nats 'sync: always'
		synced=$rate
		run_nats ''
		row "$ours" "$synced" "$rate"
	done
	;;
memory)
	[ $# -gt 1 ] || set -- memory 1000000 10000000
	row backlog 'peak RSS, MiB' msg/s
	for backlog in "${@:2}"; do
		run_granary --backlog --messages "$backlog"
		row "$backlog" "$peak" "$rate"
	done
	;;
*) sed -n '2,5s/^# //p' scripts/queue-speed.sh && exit 2 ;;
esac
