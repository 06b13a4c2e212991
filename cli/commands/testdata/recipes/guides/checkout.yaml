The app:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, cents: 100}, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {id: p2, card: bob, cents: 100001}, expect: {rule: limit}}
    a failure frees the limit, and a chargeback stops the card:
      - {send: payment, with: {id: p1, card: ada, cents: 90000}, expect: {rule: large}}
      - {send: payment, with: {id: p2, card: ada, cents: 20000}, expect: {rule: limit}}
      - {send: failed_label, with: {id: p1}}
      - {send: payment, with: {id: p3, card: ada, cents: 20000}, expect: {outcome: approve, failed: []}}
      - {send: fraud_label, with: {id: p3}}
      - {send: payment, with: {id: p4, card: ada, cents: 1}, expect: {rule: charged_back}}
    a negative amount does not raise the limit:
      - {send: payment, with: {id: p1, card: ada, cents: -500}, expect: {refused: is negative}}
      - {send: payment, with: {id: p2, card: ada, cents: 100001}, expect: {rule: limit}}
    a chargeback of an old payment stops the card:
      - {send: payment, with: {id: p1, card: ada, cents: 1}}
      - {send: fraud_label, with: {id: p1}, after: 400d}
      - {send: payment, with: {id: p2, card: ada, cents: 1}, expect: {rule: charged_back}}
    an override uses the limit once, for a day:
      - {send: payment, with: {id: p1, card: ada, cents: 95000}}
      - {send: payment, with: {id: p2, card: ada, cents: 10000}, expect: {rule: limit}}
      - {send: override, with: {id: p2, card: ada, cents: 10000}, repeat: 2}
      - {send: payment, with: {id: p3, card: ada, cents: 1}, expect: {rule: limit, features: {card.overrides: 10000}}}
      - {send: payment, with: {id: p4, card: ada, cents: 100000}, after: 1d, expect: {rule: large}}
    ids are compared within a card:
      - {send: payment, with: {id: p1, card: ada, cents: 1}}
      - {send: payment, with: {id: p1, card: ada, cents: 2}, expect: {refused: true}}
      - {send: payment, with: {id: p1, card: bob, cents: 2}, expect: {outcome: approve}}
      - {send: failed_label, with: {id: p1}, expect: {refused: true}}
      - {get: card, key: ada, expect: {features: {spent: 1}}}
      - {get: card, key: bob, expect: {features: {spent: 2}}}
    a late payment counts both sides of its time:
      - {send: payment, with: {id: p$n, card: ada, cents: 60000}, repeat: 2, every: 40h, expect: {outcome: approve}}
      - {send: payment, with: {id: late, card: ada, cents: 1, time: 2026-01-06T08:00:00Z}, expect: {features: {card.spent: 120000}}}
