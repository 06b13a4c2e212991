Decisions:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, device: d, shop: s, amount: 10}, scores: {risk: 0.1}, expect: {outcome: approve, failed: []}}
    each rule matches:
      - {send: payment, with: {id: p$n, card: ada, amount: 10}, repeat: 8, expect: {outcome: approve}}
      - {send: payment, with: {id: a, card: ada, amount: 51}, expect: {rule: unusual}}
      - {send: payment, with: {id: b, card: ada, amount: 10}, scores: {risk: 0.8}, expect: {rule: likely}}
      - {send: payment, with: {id: c, card: ada, amount: 10}, expect: {rule: burst}}
