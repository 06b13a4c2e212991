#!/usr/bin/env bash
# The first part of `make demo`, the README's first five minutes: three nodes recommend and decide, lose a node, and
# replace it under load. It fails if an answer is missing or differs after the crash.
# Usage: scripts/demo-failover.sh [binary]
. "$(dirname "$0")/demo-common.sh"

# expect shows a command, and fails unless its output matches a pattern.
expect() {
	local pattern=$1
	shift
	show "$@" | tee output.txt
	[[ $(<output.txt) =~ $pattern ]] || { echo "$* did not show $pattern" >&2; exit 1; }
}

step "Three nodes find each other by gossip, and replicate every shard with Raft"
printf '\n$ granary demo --nodes 3 --rate 0 &\n'
start_granary demo --nodes 3 --rate 0
await 'healthy: 3 nodes' granary status
show granary status

step "Users and products are actors. Ada and Bob rate films over gRPC, and Bob gets a recommendation"
show granary ask user/ada Rated '{"product":"alien","halfStars":10}'
show granary ask user/ada Rated '{"product":"solaris","halfStars":9}'
show granary ask user/bob Rated '{"product":"alien","halfStars":10}'
await REASON_LIKED_TOGETHER granary grain query user/bob Recommend
expect solaris granary grain query user/bob Recommend

step "Bob's account decides on a payment"
expect OUTCOME_APPROVE granary ask account/bob Authorize '{"transactionId":"t1","merchant":"cinema","amountCents":1250}'

step "Kill a node. Its grains are replayed on the others, which give the same answers"
answers() {
	show granary grain query user/bob Recommend
	show granary fraud explain account/bob t1
}
answers >before.txt
show granary node kill demo-b
answers | tee after.txt
diff before.txt after.txt

step "Replace that node under load: add a fourth, and drain the dead one"
load=(load run transactions --rate 200 --for 15s --fail-if 'errors>0')
echo "$(print_command granary "${load[@]}") &"
"$binary" "${load[@]}" >load.log 2>&1 &
loader=$!
show granary node add
show granary node drain demo-b --wait
echo
wait $loader || { cat load.log; exit 1; }
cat load.log

step "A node that crashes and returns recovers from its journal. Each grain loads a snapshot, and replays the rest"
for name in demo-a demo-c; do # either may have had Bob in memory since his first event
	await 'healthy: 3 nodes' granary status
	show granary node kill $name
	show granary node restart $name
done
recovery=(grep 'recovered from a crash' granary-demo-*/demo-c.log)
await . "${recovery[@]}"
show "${recovery[@]}"
expect loaded granary grain get user/bob | sed '/^state /,$d'
answers | diff before.txt -
