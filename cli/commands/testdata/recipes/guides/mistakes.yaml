Correcting mistakes:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, cents: 900}, expect: {outcome: approve, failed: []}}
Roll back an edit:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, cents: 900}, expect: {outcome: review}}
