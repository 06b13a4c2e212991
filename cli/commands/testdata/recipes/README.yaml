Bring your own logic:
  tests:
    a new key:
      - {send: payment, with: {card: a, device: d, cents: 100}, expect: {outcome: approve, failed: []}}
    the fourth card is declined:
      - {send: payment, with: {card: c$n, device: d}, repeat: 3, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {card: c4, device: d}, expect: {rule: card_testing}}
Bring your own logic (2):
  tests:
    a new key:
      - {call: wallet.add, key: ada, with: {cents: -1}, expect: {refused: insufficient funds}}
      - {call: wallet.add, key: ada, with: {cents: 500}, expect: {result: 500}}
