gRPC from Python, Go and a shell:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, cents: 1000}, expect: {outcome: approve, failed: []}}
      - {send: payment, with: {id: p2, card: bob, cents: 1001}, expect: {rule: limit}}
    a negative amount does not raise the limit:
      - {send: payment, with: {id: p1, card: ada, cents: -500}, expect: {refused: is negative}}
      - {send: payment, with: {id: p2, card: ada, cents: 1001}, expect: {rule: limit}}
