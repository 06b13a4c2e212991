What a decision costs:
  before: |
    events: {payment: {fields: {id: string, card: string, amount: double}, id: id}}
    labels: {fraud: {of: payment, otherwise: false}}
    entities: {card: {key: card, features: {frauds: {count: fraud}}}}
    decide:
      payment:
        rules: [{name: known, when: card.frauds > 0, then: review}]
        otherwise: approve
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, amount: 10}, expect: {outcome: approve, failed: []}}
