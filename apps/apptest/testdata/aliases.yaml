app: a
events:
  pay: {fields: {id: string}, id: id}
  result: {fields: {pay: string, charge: string}, alias: {of: pay, id: pay, as: charge}}
labels: {fraud: {of: pay}}
entities: {card: {key: id, features: {frauds: {count: fraud}, good: {count: pay, unless: fraud}}}}
tests:
  the first claim wins, until an event has the alias as its id:
    - {send: fraud_label, with: {id: ch}}
    - {send: result, with: {pay: p$n, charge: ch}, repeat: 2}
    - {send: pay, with: {id: p$n}, repeat: 2}
    - {get: card, key: p1, expect: {features: {frauds: 1, good: 0}}}
    - {get: card, key: p2, expect: {features: {frauds: 0}}}
    - {send: pay, with: {id: ch}}
    - {get: card, key: p1, expect: {features: {frauds: 0, good: 1}}}
    - {get: card, key: ch, expect: {features: {frauds: 1}}}
    - {send: result, with: {pay: p2, charge: other}}
    - {send: fraud_label, with: {id: other}}
    - {get: card, key: p2, expect: {features: {frauds: 1}}}
    - {send: result, with: {pay: p2, charge: "a\tb"}, expect: {refused: charge}}
