#!/usr/bin/env bash
# Profiles a node under four loads: streams of 100, 64 unary callers with and without multiplexing, and an app's
# decisions. The compiler optimizes for the result, cmd/granary/default.pgo.
set -euo pipefail
cd "$(dirname "$0")/.."
seconds=${1:-20}
port=7180
target=127.0.0.1:$port

folder=$(mktemp -d)
node=
stop() {
	code=$?
	[ -z "$node" ] || { kill "$node" 2>/dev/null; wait "$node" 2>/dev/null; } || true
	rm -rf "$folder"
	exit $code
}
trap stop EXIT

# without what an older profile has made of it
go build -trimpath -pgo=off -o "$folder/granary" ./cmd/granary
for mode in streams unary multiplex app; do
	case $mode in
	streams) load=(transactions --customers 10000) ;;
	unary) load=(transactions --customers 10000 --unary 64) ;;
	multiplex) load=(transactions --customers 10000 --unary 64 --multiplex) ;;
	app) load=(app cards) ;;
	esac
	echo "profiling $mode for ${seconds}s"
	"$folder/granary" dev --listen "$target" --data-dir "$folder/$mode" --profiles >"$folder/node.log" 2>&1 </dev/null &
	node=$!
	for _ in $(seq 100); do
		"$folder/granary" kind ls --target "$target" >/dev/null 2>&1 && break
		sleep 0.1
	done
	[ "$mode" != app ] || "$folder/granary" app apply examples/apps/card-fraud/app.yaml --target "$target" >/dev/null 2>&1
	"$folder/granary" load run "${load[@]}" --target "$target" --for "$((seconds + 4))s" --ledger off -o json \
		>"$folder/$mode.json" 2>/dev/null &
	loads=$!
	sleep 2
	go tool pprof -proto -output "$folder/$mode.pb.gz" "http://$target/debug/pprof/profile?seconds=$seconds" >/dev/null 2>&1
	wait "$loads"
	kill "$node"
	wait "$node" 2>/dev/null || true
	node=
done
go tool pprof -proto -output cmd/granary/default.pgo "$folder"/*.pb.gz >/dev/null 2>&1
ls -l cmd/granary/default.pgo
