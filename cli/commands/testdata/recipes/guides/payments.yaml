A payment's life:
  tests:
    a new key:
      - {list: rates, entries: {USD: {eur: 0.5}}}
      - {send: payment, with: {id: p1, card: ada, cents: 200000, currency: USD}, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {id: p2, card: bob, cents: 200002, currency: USD}, expect: {rule: limit}}
      - {send: payment, with: {id: p3, card: eve, cents: 1, currency: CHF}, expect: {rule: no_rate}}
    a void, refunds and a dispute:
      - {list: rates, entries: {EUR: {eur: 1}}}
      - {send: payment, with: {id: p$n, card: ada, cents: 900, currency: EUR}, repeat: 2}
      - {send: update, with: {id: v, payment: p1, status: voided}}
      - {send: update, with: {id: u$n, payment: p2, refunded: $n00}, repeat: 2}
      - {send: dispute, with: {id: d, payment: p2, reason: fraudulent}}
      - {get: card, key: ada, expect: {features: {spent: 900, refunded: 200, frauds: 1}}}
    a negative amount does not raise the limit:
      - {list: rates, entries: {EUR: {eur: 1}}}
      - {send: payment, with: {id: p1, card: ada, cents: -500, currency: EUR}, expect: {refused: is negative}}
      - {send: payment, with: {id: p2, card: ada, cents: 100001, currency: EUR}, expect: {rule: limit}}
    a dispute of an old payment counts:
      - {list: rates, entries: {EUR: {eur: 1}}}
      - {send: payment, with: {id: p1, card: ada, cents: 1, currency: EUR}}
      - {send: dispute, with: {id: d, payment: p1, reason: fraudulent}, after: 400d}
      - {get: card, key: ada, expect: {features: {frauds: 1}}}
