# A checkout that reserves stock, asks for a decision and charges a bank. If a step fails, it undoes the earlier ones.
# A node calls only the URLs on its allow list, and signs each request. To try the app with a mock bank, run:
#
#   mkdir -m 700 secrets
#   echo "whsec_$(head -c 32 /dev/urandom | base64)" >secrets/default
#   echo 'webhooks: {allow: ["http://127.0.0.1:7990"], secrets_dir: secrets}' >connectors.yaml
#   granary mock-bank &
#   granary dev --connectors connectors.yaml &
#   until granary status >/dev/null 2>&1; do sleep 1; done
#   granary app apply app.yaml
#   granary app send checkout delivery '{"item": "tent", "units": 5}' --wait
#   granary app call checkout order/1 checkout '{"item": "tent", "units": 2, "card": "ada", "cents": 9000}'
#   granary app actor checkout order/1
#
# The mock refuses the card "empty". For the card "unclear", it takes the money but responds with an error.
app: checkout

actors:
  order:  # its status goes from new to pending, and then to completed or undone
    file: checkout.star
    state: {status: new, reason: "", stock: "", units: 0, payment: {}}
  stock:
    file: checkout.stock.star
    state: {units: 0}
    events: {delivery: item}

endpoints:
  charge: {url: "http://127.0.0.1:7990/charges", timeout: 10m}
  void: {url: "http://127.0.0.1:7990/voids", timeout: 10m}

events:
  delivery:  # negative units correct an earlier one
    fields: {id: string, item: {type: string, required: true}, units: {type: int, required: true}}
    id: id
  payment:
    fields: {id: string, card: {type: string, required: true}, cents: int}
    id: id
entities:
  item: {key: item, features: {delivered: {sum: delivery.units}}}
  card: {key: card, features: {tries: {count: payment, over: 10m}}}
decide:
  payment:
    rules:
      - {name: bad_id, when: "!id.matches('^[!-$&-~]{1,255}$')", then: decline}  # the header would encode it
      - {name: too_large, when: cents > 100000, then: decline}
      - {name: burst, when: card.tries >= 5, then: decline}

# granary app test runs these without a node or a bank. A respond step answers the request that waits for an endpoint.
tests:
  an order is charged once:
    - {send: delivery, with: {item: tent, units: 5}}
    - {call: order.checkout, key: o1, with: {item: tent, units: 2, card: ada, cents: 9000}, repeat: 2}
    - {respond: charge, status: 200, expect: {id: order/o1/charge, body: {id: order/o1/charge, card: ada, cents: 9000}}}
    - {get: order, key: o1, expect: {state: {status: completed}}}
    - {get: stock, key: tent, expect: {state: {units: 3}}}

  a declined or refused order releases its stock:
    - {send: delivery, with: {item: tent, units: 5}}
    - {call: order.checkout, key: o1, with: {item: tent, units: 2, card: ada, cents: 200000}}
    - {get: order, key: o1, expect: {state: {status: undone, reason: declined by the rule too_large}}}
    - {call: order.checkout, key: o2, with: {item: tent, units: 2, card: ada, cents: 9000}}
    - {respond: charge, status: 402, expect: {id: order/o2/charge}}
    - {get: order, key: o2, expect: {state: {status: undone, reason: refused by the bank}}}
    - {get: stock, key: tent, expect: {state: {units: 5}}}

  the stock is held until the bank confirms the void:
    - {send: delivery, with: {item: tent, units: 5}}
    - {call: order.checkout, key: o1, with: {item: tent, units: 2, card: ada, cents: 9000}}
    - {respond: void, after: 11m, status: 409, expect: {body: {charge: order/o1/charge}}}  # the charge has timed out
    - {get: stock, key: tent, expect: {state: {units: 3}}}
    - {respond: void, after: 1m, status: 200, expect: {id: order/o1/void}}
    - {get: order, key: o1, expect: {state: {status: undone, reason: voided after an unknown outcome}}}
    - {get: stock, key: tent, expect: {state: {units: 5}}}
