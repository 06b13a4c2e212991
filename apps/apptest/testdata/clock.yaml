app: a
edition: 2
events:
  fill: {id: id, time: at, fields: {id: string, at: time, cart: int, shop: string}}
  buy: {fields: {cart: int}}
  left: {after: fill, wait: 1h, per: cart, unless: buy}
  lost: {after: left, wait: 1d, per: cart, unless: buy}
entities:
  cart: {key: cart, features: {fills: {count: fill}, lefts: {count: left}, buys: {count: buy}}}
  shop: {key: shop, ttl: 2h, stale: 1m, features: {fills: {count: fill}}}
decide:
  fill: {rules: [{name: busy, when: shop.fills > 1, then: review}]}
  lost: {rules: [{name: first, when: cart.lefts == 1, then: review}]}
tests:
  a timer fires at its deadline:
    - {send: fill, with: {cart: 1}, at: 2026-03-01T12:00:00Z}
    - {fired: left, at: 2026-03-01T12:59:59.999999Z, expect: {count: 0}}
    - {fired: left, at: 2026-03-01T13:00:00Z, expect: {features: {cart.fills: 1, cart.lefts: 0}}}
  an event at the deadline cancels:
    - {send: fill, with: {cart: 1}}
    - {send: buy, with: {cart: 2}, after: 1h}
    - {send: buy, with: {cart: 1}, after: 0s}
    - {fired: left, after: 1d, expect: {count: 0}}
  an event after the deadline sees the timer:
    - {send: fill, with: {cart: 1}, at: 2026-03-01T12:00:00Z}
    - {send: buy, with: {cart: 1}, at: 2026-03-01T13:00:00.000001Z, expect: {features: {cart.lefts: 1}}}
  the last of equal deadlines is the one that arrived last:
    - {send: fill, with: {cart: $n, at: 2026-01-05T12:00:00Z}, repeat: 9}
    - {fired: left, after: 1h, expect: {count: 9, features: {cart: 9}}}
    - {send: fill, with: {cart: $n}, repeat: 9, every: 0s}
    - {fired: left, after: 1h, expect: {count: 9, features: {cart: 9}}}
  a chain fires within a jump of centuries:
    - {send: fill, with: {cart: 1}, at: 1970-01-01T00:00:01Z}
    - {fired: lost, at: 2199-01-01T00:00:00Z, expect: {rule: first, features: {at: 1970-01-02T01:00:01Z}}}
  a ttl ends on time:
    - {send: fill, with: {cart: 1, shop: s}}
    - {send: fill, with: {cart: 1, shop: s2}, after: 1m}
    - {get: shop, key: s, at: 2026-01-05T14:00:00Z, expect: {features: {fills: 1}}}
    - {get: shop, key: s, at: 2026-01-05T14:00:00.000001Z, expect: {features: {fills: 0}}}
    - {get: shop, key: s2, expect: {features: {fills: 1}}}
  deleting a key or its old timers takes no time:
    - {send: fill, with: {cart: 1, shop: s}}
    - {send: buy, with: {cart: 1}, after: 0s}
    - {send: fill, with: {cart: 1}, after: 32d}
    - {fired: left, after: 1h, expect: {features: {at: 2026-02-06T13:00:00Z}}}
  stale has no effect:
    - {send: fill, with: {cart: $n, shop: s}, repeat: 50, every: 0s}
    - {send: fill, with: {cart: 99, shop: s}, after: 0s, expect: {features: {shop.fills: 50}}}
  a list takes no time:
    - {send: fill, with: {cart: 1}}
    - {block: cart, key: 1}
    - {send: fill, with: {cart: 1}, after: 0s, expect: {rule: block_list, features: {at: 2026-01-05T12:00:00Z}}}
