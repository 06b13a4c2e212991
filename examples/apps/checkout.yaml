# A checkout that reserves stock, asks for a decision and charges a bank. If a step fails, it undoes the earlier ones.
app: checkout
edition: 2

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
      - {name: bad_id, when: "!id.matches('^[ -~]{1,255}$')", then: decline}  # ctx.http puts the id into a header
      - {name: too_large, when: cents > 100000, then: decline}
      - {name: burst, when: card.tries >= 5, then: decline}
