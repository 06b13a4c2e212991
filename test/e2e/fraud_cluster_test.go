//go:build unix

package e2e

import "testing"

func TestDecisionsOnThreeNodes(t *testing.T) {
	t.Parallel()
	newShell(t).run(`
at() { granary "${@:2}" --target 127.0.0.1:7${1}80 --timeout 1m; }
start() {
  for n in 0 1 2; do
    granary start --supervise=false --insecure --bootstrap-expect 3 --shards 4 --data-dir n$n \
      --join 127.0.0.1:7082,127.0.0.1:7182,127.0.0.1:7282 --listen 127.0.0.1:7${n}80 \
      --listen-peer 127.0.0.1:7${n}81 --listen-gossip 127.0.0.1:7${n}82 2>>n$n.log &
  done
  for n in 0 1 2; do until at $n sql 'SELECT count(*) FROM account'; do sleep 0.2; done; done
}
stop() { kill -9 $(jobs -p); wait; }
authorize() { # node, account, id
  at $1 ask account/$2 Authorize '{"transactionId":"'$3'","merchant":"m","amountCents":500}' --id $3 |
    tr -d ' \n' | grep -o '{.*'
}
# Only a degraded decision, which a slow machine can cause, may miss the policy.
decide() { # node, account; sets id and decision
  while id=t$((++count)); decision=$(authorize $1 $2 $id); [[ $decision == *'"degraded":true'* ]]; do :; done
}
count=0
start

for version in 1 2 3; do
  for account in {0..5}; do decide $((account % 3)) $account; done # the nodes now hold copies of the old policy
  echo "rules: [{name: rule-$version, when: amount_cents > 100, outcome: decline}]" |
    at $((version % 3)) fraud policy apply -
  for account in {0..5}; do
    decide $((account % 3)) $account
    [[ $decision == *OUTCOME_DECLINE*'"rule":"rule-'$version'"'* ]]
  done
done

for n in 0 1 2; do [[ $(authorize $n 5 $id) == "$decision" ]]; done
at 1 tail fraud.decisions --from beginning --until-live -o json >decisions
[[ $(grep -c '"'$id'"' decisions) == 1 && $(grep -c transactionId decisions) == $count ]]

at 0 ask account/5 Labelled '{"transactionId":"'$id'","fraud":true}'
until at 2 fraud model -o json | grep -E '"(frauds|waitingFrauds)": ?1\b'; do sleep 0.2; done
at 1 replay --policy - -o json <<<'{}' | tr -d ' \n' >backtest
grep -F '"frauds":1,"fraudsCaught":{"before":1,' backtest

explanation=$(at 0 fraud explain account/5 $id --all)
[[ $explanation == *'decline (rule "rule-3" of policy version 3)'*first_at_merchant* ]]
stop
start
[[ $(at 2 fraud explain account/5 $id --all) == "$explanation" ]]
[[ $(authorize 1 5 $id) == "$decision" ]]
stop`)
}
