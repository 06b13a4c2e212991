Testing an app:
  tests:
    a new key:
      - {send: payment, with: {card: ada}, expect: {outcome: approve, failed: []}}
