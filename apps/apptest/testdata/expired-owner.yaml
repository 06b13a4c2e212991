app: a
edition: 2
events: {pay: {id: id, fields: {id: string, card: string, shop: string}}}
labels: {fraud: {of: pay}}
entities:
  card: {key: card, ttl: 40d, features: {n: {count: pay}}}
  shop: {key: shop, features: {frauds: {count: fraud}}}
tests:
  an expired owner takes the labels of its events with it, and frees their ids:
    - {send: pay, with: {id: p$n, card: c, shop: s}, repeat: 2}
    - {send: pay, with: {id: p2, card: c, shop: s}, after: 50d}
    - {send: fraud_label, with: {id: p1}}
    - {get: shop, key: s, expect: {features: {frauds: 0}}}
    - {send: fraud_label, with: {id: p2}}
    - {get: shop, key: s, expect: {features: {frauds: 1}}}
  a label finds the event of an owner's second life:
    - {send: pay, with: {id: p1, card: c, shop: s}}
    - {send: fraud_label, with: {id: p1}}
    - {send: pay, with: {id: p2, card: c, shop: s}, after: 50d}
    - {send: fraud_label, with: {id: p2}, after: 1h}
    - {get: shop, key: s, expect: {features: {frauds: 2}}}
