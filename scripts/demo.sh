#!/usr/bin/env bash
# The second part of `make demo`, a tour of apps on one node: a declined payment, a chargeback, a changed app, a
# recommendation and a checkout. It fails if one is missing.
# Usage: scripts/demo.sh [binary]
. "$(dirname "$0")/demo-common.sh"
now=$(date +%s)

# start_bank starts the mock bank, and writes the file that lets the node call it.
start_bank() {
	: >bank.log
	"$binary" mock-bank --listen 127.0.0.1:0 >>bank.log 2>&1 </dev/null &
	node=$! await 'listening on ([0-9.:]+)' cat bank.log
	bank=${BASH_REMATCH[1]}
	echo 'Authorization: Bearer sk_test_mock_bank' >bank.headers
	local credential="url: 'http://$bank', app: checkout, headers_file: bank.headers"
	echo "webhooks: {allow: ['http://$bank'], credentials: [{$credential}]}" >connectors.yaml
}

# quietly shows a command's output only if it fails.
quietly() { "$@" >quiet.log 2>&1 || { cat quiet.log; exit 1; }; }

step "An app is one file of features, models and rules. This one decides on card payments"
start_bank
start_granary dev --listen 127.0.0.1:0 --supervise=false --data-dir data --connectors connectors.yaml
quietly granary app init --template card-fraud --dir cards
show sed -n '/^entities:/,/otherwise: approve/p' cards/app.yaml
show granary app apply cards/app.yaml

step "It learns from a month of simulated payments. Only the frauds get a label, as with chargebacks"
awk -v now="$now" -f cards/payments.awk >payments.csv
show granary import app cards payment payments.csv --history --labels frauds --label-delay 1d

step "A declined payment: card c42 usually pays about 60 EUR, and a thief's device now tries 600"
payment='{"id":"tv","card":"c42","shop":"s1","device":"thief-3","cents":60000}'
await '"outcome": *"decline"' granary app preview cards payment "$payment" -o json
show granary app send cards payment "$payment" --wait | tee decision.txt
grep -q 'decline.*model' decision.txt

step "A chargeback for a payment that looked normal raises the risk of its device"
show granary app send cards payment '{"id":"book","card":"c42","shop":"s1","device":"phone-42","cents":6000}' --wait
show granary app get cards device phone-42
show granary app send cards chargeback '{"payment":"book"}' --wait
await '"risk": *0\.[0-9]' granary app get cards device phone-42 -o json
show granary app get cards device phone-42

step "An app with a gap: it counts only per card, so it approves a device that tries one card after another"
cat >app.yaml <<'YAML'
app: shop
events:
  payment: {fields: {card: string, device: string, cents: int}}
entities:
  card: {key: card, features: {tries: {count: payment, over: 10m}}}
decide:
  payment:
    rules:
      - {name: burst, when: card.tries >= 5, then: decline}
YAML
show cat app.yaml
show granary app apply app.yaml
pay() { show granary app send shop payment '{"card":"'$1'","device":"laptop","cents":100}'; }
for card in a b c; do
	pay $card | tee decision.txt
	grep -q approve decision.txt
done

step "Add a feature and a rule while the node runs. The feature is filled from the stored payments"
sed -i.old 's/^entities:/&\
  device: {key: device, features: {cards: {distinct: payment.card, over: 1d}}}/' app.yaml
echo '      - {name: ring, when: has(device) && device.cards >= 3, then: decline}' >>app.yaml
show granary app apply app.yaml --wait
pay d | tee decision.txt
grep -q 'decline.*ring' decision.txt

step "A recommendation from another app: Ada has viewed a tent, and will spend up to 100"
quietly granary app init --template store --dir store
awk -v now="$now" -f store/views.awk >store/views.csv
granary app apply store/app.yaml >/dev/null
quietly granary import app store catalog store/catalog.csv
quietly granary import app store view store/views.csv --map user=
await stove granary app get store item tent
show sed -n '/^rank:/,/^$/p' store/app.yaml
rank() { show granary app rank store home '{"visitor":"ada","category":"camping","max_price":100}' --fresh; }
rank | tee list.txt
grep -q 'stove.*item.also' list.txt

step "The stove sells out, and leaves the list"
show granary app send store catalog '{"item":"stove","category":"camping","price":60,"stock":0}' --wait
rank | tee list.txt
[[ $(<list.txt) == *lantern* && $(<list.txt) != *stove* ]] || exit 1

step "A checkout is a script: it reserves stock, asks for a decision and charges a mock bank, or undoes its steps"
quietly granary app init --template checkout --dir checkout
sed -i.old "s|http://127.0.0.1:[0-9]*|http://$bank|" checkout/app.yaml
show cat checkout/checkout.star
show granary app apply checkout/app.yaml
show granary app send checkout delivery '{"item":"tent","units":5}' --wait
await_stock() { await '"units": *'$1 granary app actor checkout stock/tent -o json; }
await_stock 5
# order takes a key, a card, an amount and the expected end.
order() {
	show granary app call checkout order/$1 checkout '{"item":"tent","units":1,"card":"'$2'","cents":'$3'}'
	await "$4" granary app actor checkout order/$1
}
order 1 ada 9000 completed
order 2 bob 900000 'declined by the rule too_large'
order 3 empty 9000 'refused by the bank'
order 4 eve 5000 completed

step "The bank has Stripe's API, and the script never sees its key. A refund puts the tent of order 4 back"
show granary app call checkout order/4 refund
await refunded granary app actor checkout order/4
await_stock 4
show grep ^bank: bank.log
[[ $(tail -n 1 bank.log) == *refunds*'balance 9000 cents' ]] || exit 1
show granary sql 'SELECT key, status, reason FROM checkout_order ORDER BY key'
show granary sql 'SELECT key, units FROM checkout_stock'

cat <<EOF

Next:
  bin/granary demo                            # explore two live apps in the console; --nodes 3 to try failover
  bin/granary app init --template card-fraud  # start your own app from an example; --help lists the others
  bin/granary app init --from FILE            # or generate one from your own events
  bin/granary eval app app.yaml FILE          # measure it on labelled events
EOF
