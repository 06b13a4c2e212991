app: a
edition: 2
events:
  pay: {id: id, fields: {id: string, card: string, cents: int}}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {n: {count: pay}}}}
models:
  theirs: {file: model.json}
  twin: {file: model.json}
  ours: {learn: fraud}
  pinned: {learn: fraud, pin: 3}
decide:
  pay:
    rules:
      - {name: theirs, when: theirs == 0.25, points: 1}
      - {name: twin, when: twin == 0.25, points: 1}
      - {name: high, when: theirs > 0.8, points: 1}
      - {name: ours, when: has(ours), points: 1}
      - {name: pinned, when: has(pinned) && pinned == 0.5, points: 1}
tests:
  a score replaces one model for one step:
    - {send: pay, with: {cents: 1}, expect: {matched: [theirs, twin]}}
    - {send: pay, with: {cents: 1}, after: 0s, scores: {theirs: 0.9}, expect: {matched: [high, twin]}}
    - {send: pay, with: {cents: 1}, after: 0s, scores: {pinned: 0.5}, expect: {matched: [theirs, twin, pinned]}}
    - {send: pay, with: {cents: x}, scores: {ours: 0, pinned: 0.5}, expect: {refused: cents}}
    - {send: pay, with: {cents: 1}, after: 0s, expect: {matched: [theirs, twin]}}
  a learnt model stays untrained:
    - {send: pay, with: {id: good$n, cents: 1}, repeat: 250}
    - {send: fraud_label, with: {id: good$n, value: false}, repeat: 250}
    - {send: pay, with: {id: bad$n, cents: 900}, repeat: 50}
    - {send: fraud_label, with: {id: bad$n}, repeat: 50}
    - {send: pay, with: {cents: 900}, after: 1d, expect: {matched: [theirs, twin]}}
