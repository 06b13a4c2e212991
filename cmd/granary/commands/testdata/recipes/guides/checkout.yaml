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
