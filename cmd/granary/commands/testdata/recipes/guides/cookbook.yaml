Card testing:
  tests:
    a new key:
      - {send: payment, with: {card: c, device: d, cents: 100}, expect: {outcome: approve, failed: []}}
Daily spending limit:
  tests:
    a new key:
      - {send: payment, with: {card: ada, cents: 50000}, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {card: bob, cents: 50001}, expect: {rule: limit}}
    a negative amount does not raise the limit:
      - {send: payment, with: {card: ada, cents: -500}}
      - {send: payment, with: {card: ada, cents: 50001}, expect: {rule: limit}}
Limit that resets at midnight:
  tests:
    a new key:
      - {send: payment, with: {card: ada, cents: 50001, at: $now}, expect: {rule: limit}}
      - {send: payment, with: {card: ada, cents: 50000, at: $now}, expect: {outcome: approve, failed: []}}
    a negative amount does not raise the limit:
      - {send: payment, with: {card: ada, cents: -500, at: $now}}
      - {send: payment, with: {card: ada, cents: 50001, at: $now}, expect: {rule: limit}}
    a day of 25 hours:
      - {send: payment, with: {card: ada, cents: 50000, at: $now}, at: 2026-10-25T00:00:00+02:00, expect: {outcome: approve}}
      - {send: payment, with: {card: ada, cents: 1, at: $now}, at: 2026-10-25T23:59:59+01:00, expect: {rule: limit}}
      - {send: payment, with: {card: ada, cents: 50000, at: $now}, expect: {outcome: approve}}
    a late payment counts in its own day:
      - {send: payment, with: {card: ada, cents: 40000, at: $now}, at: 2026-12-31T23:59:59+01:00, expect: {outcome: approve}}
      - {send: payment, with: {card: ada, cents: 50000, at: $now}, expect: {outcome: approve}}
      - {send: payment, with: {card: ada, cents: 10001, at: 2026-12-31T00:00:00+01:00}, expect: {rule: limit}}
      - {send: payment, with: {card: ada, cents: 10000, at: 2026-12-31T00:00:00+01:00}, expect: {outcome: approve}}
Limit that refunds free:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, cents: 50000}, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {id: p2, card: bob, cents: 50001}, expect: {rule: limit}}
    a refund that arrives after the later failure frees nothing:
      - {send: payment, with: {id: p1, card: ada, cents: 50000}, at: 2026-03-04T12:00:00Z}
      - {send: update, with: {id: u2, payment: p1, status: failed}, at: 2026-03-04T14:00:00Z}
      - {send: update, with: {id: u1, payment: p1, status: refunded, cents: 10000, at: 2026-03-04T13:00:00Z}}
      - {send: payment, with: {id: p2, card: ada, cents: 50000}, expect: {outcome: approve}}
      - {send: payment, with: {id: p3, card: ada, cents: 1}, expect: {rule: limit}}
    a refund of a declined payment lets no payment exceed the limit:
      - {send: payment, with: {id: p1, card: ada, cents: 90000}, expect: {rule: limit}}
      - {send: update, with: {id: u1, payment: p1, status: refunded, cents: 90000}, after: 1m}
      - {send: payment, with: {id: p2, card: ada, cents: 50001}, expect: {rule: limit}}
    a refund leaves the window with its payment:
      - {send: payment, with: {id: p1, card: ada, cents: 50000}}
      - {send: update, with: {id: u1, payment: p1, status: refunded, cents: 50000}, after: 23h}
      - {send: payment, with: {id: p2, card: ada, cents: 50000}, after: 2h, expect: {outcome: approve}}
      - {send: payment, with: {id: p3, card: ada, cents: 1}, expect: {rule: limit}}
Limit across currencies:
  tests:
    a new key:
      - {list: rates, entries: {EUR: {eur: 1}}}
      - {send: payment, with: {id: p1, card: ada, firm: a, cents: 1, currency: EUR}, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {id: p2, card: bob, firm: b, cents: 80001, currency: EUR}, expect: {matched: [card_limit, firm_limit]}}
    a negative amount does not raise the limit:
      - {list: rates, entries: {EUR: {eur: 1}}}
      - {send: payment, with: {id: p1, card: ada, cents: -500, firm: a, currency: EUR}}
      - {send: payment, with: {id: p2, card: ada, cents: 1, firm: a, currency: EUR}, expect: {features: {card.spent: 0, firm.spent: 0}}}
Refund abuse:
  tests:
    a new key:
      - {send: order, with: {id: o1, customer: ada, cents: 100}, expect: {outcome: approve, failed: []}}
Fraud ring:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: c, device: d}, expect: {outcome: approve, failed: []}}
    a dispute of an old payment counts:
      - {send: payment, with: {id: p1, card: a, device: d}}
      - {send: dispute, with: {payment: p1, reason: fraudulent}, after: 400d}
      - {send: payment, with: {id: p2, card: b, device: d}, expect: {rule: fraud_device}}
Unusual amount:
  tests:
    a new key:
      - {send: payment, with: {customer: ada, cents: 100}, expect: {outcome: approve, failed: []}}
Compromised terminal:
  tests:
    a new key:
      - {send: payment, with: {id: p1, terminal: t}, expect: {outcome: approve, failed: []}}
Gift cards in a basket:
  tests:
    a new key:
      - {send: order, with: {buyer: {id: ada}, items: [{sku: lamp, cents: 1}]}, expect: {outcome: approve, failed: []}}
      - {send: order, with: {buyer: {id: bob}, items: [{sku: gift-250, cents: 25000}]}, expect: {rule: gift_cards}}
    a negative amount does not raise the limit:
      - {send: order, with: {buyer: {id: ada}, items: [{sku: gift-a, cents: -500}, {sku: gift-b, cents: 20001}]}, expect: {outcome: review}}
Units sold per hour:
  tests:
    a new key:
      - {get: product, key: tea, expect: {features: {sold: 0}}}
Risk points:
  tests:
    a new key:
      - {send: payment, with: {card: ada, country: DE}, expect: {outcome: approve, failed: []}}
Mule account:
  tests:
    a new key:
      - {send: transfer, with: {sender: ada, receiver: bob, cents: 100}, expect: {outcome: approve, failed: []}}
    a negative amount hides nothing:
      - {send: transfer, with: {sender: max, receiver: max, cents: -500}}
      - {get: account, key: max, expect: {features: {sent: 0, received: 0}}}
Structuring:
  tests:
    a new key:
      - {list: rates, entries: {USD: {usd: 1}}}
      - {send: deposit, with: {account: a, cents: 950000, currency: USD}, expect: {outcome: approve, failed: []}}
New payee after a password reset:
  tests:
    a new key:
      - {send: transfer, with: {user: ada, payee: bob}, expect: {outcome: approve, failed: []}}
Unpaid order:
  tests:
    a new key:
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 30m, expect: {outcome: remind, failed: []}}
Silent device:
  tests:
    a new key:
      - {send: heartbeat, with: {device: d, battery: 50}}
      - {fired: silent, after: 5m, expect: {outcome: inspect, failed: []}}
Name screening:
  tests:
    a new key:
      - {send: transfer, with: {account: a, payee: Ada}, expect: {outcome: approve, failed: []}}
Disposable email:
  tests:
    a new key:
      - {send: signup, with: {email: ada@mail.example}, expect: {outcome: approve, failed: []}}
Password spraying:
  tests:
    a new key:
      - {send: login, with: {user: ada, ip: 192.0.2.7, ok: true}, expect: {outcome: approve, failed: []}}
Failed logins since the last success:
  tests:
    a new key:
      - {send: login, with: {user: ada, ok: false}, expect: {outcome: approve, failed: []}}
Order without browsing:
  tests:
    a new key:
      - {send: order, with: {user: ada}, expect: {rule: no_browsing, failed: []}}
Impossible travel:
  tests:
    a new key:
      - {list: places, entries: {192.0.2.0/24: {lat: 52.5, lon: 13.4}}}
      - {send: login, with: {user: ada, ip: 192.0.2.7}, expect: {outcome: approve, failed: []}}
    an address without a place does not hide a journey:
      - {list: places, entries: {192.0.2.0/24: {lat: 52.5, lon: 13.4}, 203.0.113.0/24: {lat: 40.7, lon: -74}}}
      - {send: login, with: {user: ada, ip: 192.0.2.7}}
      - {send: login, with: {user: ada, ip: 198.51.100.1}, expect: {outcome: approve, failed: []}}
      - {send: login, with: {user: ada, ip: 203.0.113.9}, expect: {rule: travel}}
