Analysis:
  tests:
    a new key:
      - {send: payment, with: {card: ada, cents: 50000}, expect: {outcome: approve, features: {card.payments: 0}}}
      - {send: payment, with: {card: bob, cents: 50001}, expect: {rule: large}}
