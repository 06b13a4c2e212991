Granary:
  tests:
    a new key:
      - {send: payment, with: {card: a, device: d, cents: 100}, expect: {outcome: approve, failed: []}}
    the fourth card is declined:
      - {send: payment, with: {card: c$n, device: d}, repeat: 3, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {card: c4, device: d}, expect: {rule: card_testing}}
