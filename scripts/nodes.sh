# What scripts share that measure a cluster of real processes: to be sourced, from the root of the project.
granary=${GRANARY:-bin/granary}
export GRANARY_NODES_PER_HOST=${GRANARY_NODES_PER_HOST:-5} # the most that a script runs at once
folder=$(mktemp -d)
declare -A pid # of the nodes that run, by number
stop() {
	code=$?
	[ -z "${load:-}" ] || kill -KILL "$load" 2>/dev/null || true # told to end in order, it would wait for answers of nodes that are gone
	for node in "${pid[@]}"; do kill "$node" 2>/dev/null || true; done
	wait
	[ ${#groups[@]} = 0 ] || rmdir "${groups[@]}" 2>/dev/null || true
	[ -n "${KEEP:-}" ] && echo "kept: $folder" || rm -rf "$folder"
	exit $code
}
trap stop EXIT

# hold PID NAME: to QUOTA hundredths of a processor, as if each node had a machine of its own, where control groups can be written. The
# period is short: in the usual one of 100 ms a node would use up its part at once, and stand still for the rest.
groups=()
hold() {
	local group
	for group in /sys/fs/cgroup/cpu /sys/fs/cgroup; do
		group=$group/granary-$$-$2
		mkdir -p "$group" 2>/dev/null || continue
		if { echo 10000 >"$group/cpu.cfs_period_us" && echo "${QUOTA}00" >"$group/cpu.cfs_quota_us" || echo "${QUOTA}00 10000" >"$group/cpu.max"; } 2>/dev/null &&
			echo "$1" >"$group/cgroup.procs" 2>/dev/null; then
			groups+=("$group")
			return
		fi
		rmdir "$group"
	done
	echo "no writable cgroup: node $2 runs without a CPU limit"
}

# quotas all|none: whether what was held is held. The ledger is read without: that is not what is measured, and would take minutes.
quotas() {
	local group value
	for group in "${groups[@]}"; do
		[ "$1" = all ] && value=${QUOTA}00 || value=-1
		{ echo "$value" >"$group/cpu.cfs_quota_us" || echo "${value/-1/max} 10000" >"$group/cpu.max"; } 2>/dev/null
	done
}

address() { echo "127.0.0.1:$(($1 + ${PORT_OFFSET:-0}))"; }
api() { address $((7100 + $1)); }
begin() { # NUMBER [FLAG…]
	local n=$1
	shift
	"$granary" start --data-dir "$folder/data$n" --listen "$(api "$n")" --listen-peer "$(address $((7200 + n)))" --listen-gossip "$(address $((7300 + n)))" \
		--join "$seeds" "$@" --node-name "n$n" --insecure --supervise=false --log-level debug >>"$folder/node$n.log" 2>&1 </dev/null &
	pid[$n]=$!
	[ -z "${QUOTA:-}" ] || hold "${pid[$n]}" "$n"
}
end() { kill -TERM "${pid[$1]}" && wait "${pid[$1]}" || true; unset "pid[$1]"; }
known() { local all=(); for n in "${!pid[@]}"; do all+=("$(api "$n")"); done; (IFS=,; echo "${all[*]}"); }
some() { for n in "${!pid[@]}"; do api "$n"; return; done; }
# most replicas, or leaders, of a node but the fewest
spread() { grep -o "\"$1\":[0-9]*" | cut -d: -f2 | sort -n | awk 'NR == 1 { a = $1 } { b = $1 } END { print b - a }'; }
level() { # NODES: healthy, every replica up to date, and spread evenly
	for _ in $(seq 300); do
		if "$granary" status --target "$(some)" -o json >"$folder/status" 2>/dev/null && grep -q "\"nodes\": $1," "$folder/status" && grep -q '"moves": 0,' "$folder/status" &&
			grep -q '"failuresSurvived": 1' "$folder/status"; then
			"$granary" node ls --target "$(some)" -o json >"$folder/nodes"
			[ "$(spread shardsHeld <"$folder/nodes")" -le 1 ] && [ "$(spread shardsLed <"$folder/nodes")" -le 1 ] && return
		fi
		sleep 3 # each look costs the machine that is measured a twentieth of a second
	done
	echo "the cluster is not balanced across $1 nodes after 15 minutes: $("$granary" status --target "$(some)" | head -1)"
	return 1
}
value() { grep -o "\"$1\": *[0-9.]*" "$2" | sed -n "${3:-1}s/.*: *//p"; }
images() { # NODE…: bytes that they took so far
	for n in "$@"; do curl -s "http://$(api "$n")/metrics"; done | awk '/^granary_peer_image_bytes_total.*direction="received"/ { n += $2 } END { printf "%.0f", n }'
}
# A load begins behind the last day of the one before: transactions that come late cost accounts and merchants less.
begins() { date -u -d "2018-04-01 + $(cat "$folder/day" 2>/dev/null || echo 0) days" +%F; }
ended() { # REPORT of a load; 10,000 customers pay some 19,000 times a day
	local acked
	acked=$(value acknowledged "$1") && echo $(($(cat "$folder/day" 2>/dev/null || echo 0) + acked / 19000 + 1)) >"$folder/day"
}
full() { # TIME [WARM-UP]: a load of all that the nodes take, told of in $folder/most
	"$granary" load run transactions --target "$(known)" --customers 10000 --start "$(begins)" --for "$1" --warm-up "${2:-0s}" --ledger off -o json >"$folder/most" 2>>"$folder/load.log"
	ended "$folder/most"
}
transactions() { exec "$granary" load run transactions --target "$(known)" --customers 10000 --start "$(begins)" --asks "${ASKS:-50}" --rate "$rate" --ledger "${LEDGER:-sample}" -o json "$@"; }
# p99 TIME: of streams, in ms, while nothing else happens. A load's first seconds say little: nodes write to tables and merge only later.
p99() {
	(transactions --for "$1" --ledger off) >"$folder/before" 2>>"$folder/load.log" || true
	ended "$folder/before"
	value p99_ms "$folder/before"
}
# took prints the ms that hand-overs took, of lines of a log.
took() { sed -n 's/.* took=\([0-9.]*\)\(µs\|ms\|s\)$/\1 \2/p' | awk '{ printf "%.1f\n", $2 == "s" ? $1 * 1000 : $2 == "ms" ? $1 : $1 / 1000 }'; }
# unserved REPORT: calls that failed, as a load tells
unserved() {
	local asks_failed
	asks_failed=$(grep -A6 '"asks": *{' "$1" | grep -o '"failed": *[0-9]*' | grep -o '[0-9]*$' || echo 0)
	echo $(($(value refused "$1") + $(value unknown "$1") + asks_failed))
}
now() { date +%s.%N; }
failed=0
# under NAME COMMAND…: the command while a load of $rate events a second runs, and a line of what the load saw
under() {
	local name=$1 first before
	shift
	first=$(p99 10s)
	before=$(p99 60s) # about as long as a move: who looks for a shorter time may miss what happens once a minute anyway
	transactions --for 30m >"$folder/during" 2>>"$folder/load.log" &
	load=$!
	sleep 2
	: >"$folder/marks"
	rm -f "$folder/bytes" # of the command before
	for log in "$folder"/node*.log; do echo "$log $(wc -l <"$log")" >>"$folder/marks"; done
	local begun ended at bytes=0
	begun=$(now)
	"$@"
	ended=$(now)
	sleep 1
	kill -TERM "$load"
	quotas none
	wait "$load" && { [ "${LEDGER:-}" = off ] && ok=- || ok=intact; } || { ok=BROKEN; failed=1; }
	quotas all
	load=
	ended "$folder/during"
	# what each planned hand-over took, of shards
	at=$(for log in "$folder"/node*.log; do
		skip=$(awk -v file="$log" '$1 == file { print $2 }' "$folder/marks")
		tail -n "+$((${skip:-0} + 1))" "$log"
	done | grep 'leadership transfer finished' | grep -v 'meta group' | took |
		awk '{ n++; if ($1 > most) most = $1 } END { printf "%d %.0f", n, most }')
	bytes=$(cat "$folder/bytes" 2>/dev/null || echo 0)
	local bad
	bad=$(unserved "$folder/during")
	[ "$bad" = 0 ] || failed=1
	printf '%-12s %8s %9.1f %9.1f %9.1f %9s %7s %7s %8.1f %9.1f %9s %9s\n' "$name" "$rate" "$first" "$before" "$(value p99_ms "$folder/during")" "$(value acknowledged "$folder/during")" "$bad" "$ok" \
		"$(awk -v a="$begun" -v b="$ended" 'BEGIN { print b - a }')" "$(awk -v b="$bytes" 'BEGIN { print b / 1e6 }')" "${at% *}" "${at#* }"
}
# most FILL: what the nodes that run can go on with, in events a second. At first, and behind each pause, little is written to tables or merged,
# and they do half as much again or more; so it is measured behind FILL of the same load, which with QUOTA takes longer to write as much.
most() {
	full 40s "$1"
	value events_per_second "$folder/most"
}
# three nodes that are level
three() {
	seeds=$(address 7301),$(address 7302),$(address 7303)
	last=3
	for n in 1 2 3; do begin "$n" --bootstrap-expect 3 ${FLAGS:-}; done # several words
	level 3
}
# nothing is left of the nodes
gone() {
	kill "${pid[@]}" # together: one after the other, the last would look for somebody to hand over to
	wait "${pid[@]}" || true
	pid=()
	if [ -n "${KEEP:-}" ]; then # by when they ended
		local logs
		logs=$folder/logs-$(date +%H%M%S)
		mkdir "$logs"
		mv "$folder"/node*.log "$logs"
	fi
	rm -rf "$folder"/data* "$folder"/node*.log "$folder/day"
}
# heads are those of the lines that under prints
heads() {
	printf '%-12s %8s %9s %9s %9s %9s %7s %7s %8s %9s %9s %9s\n' 'p99, ms' 'events/s' 'first 10s' before during acked failed ledger seconds 'MB moved' transfers 'max, ms'
}
