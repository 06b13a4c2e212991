app: a
edition: 2
events:
  view: {id: id, fields: {id: string, card: string}}
  pay: {id: id, fields: {id: string, card: string}}
  home: {id: id, fields: {id: string}}
entities:
  card: {key: card, features: {views: {count: view}}}
labels: {fraud: {of: pay}, clicked: {of: home_shown}}
models: {risk: {learn: fraud}}
decide:
  pay: {holdout: 0.2, rules: [{name: all, when: has(risk) && risk > 0.5, then: decline}]}
rank:
  home: {each: card, from: request, score: card.views, explore: 0.5}
tests:
  the retry of an event without a decision has its first features:
    - {send: view, with: {id: v, card: c}}
    - {send: view, with: {id: v, card: c}, expect: {features: {card.views: 0}}}
    - {send: view, with: {id: v, card: c}, after: 767h, expect: {features: {card.views: 0}}}
    - {send: view, with: {id: v, card: c}, after: 1h, expect: {features: {card.views: 1}}}
  an event without an id is never held out:
    - {send: pay, with: {card: c}, repeat: 50, scores: {risk: 1}, expect: {outcome: decline}}
  the same ids are held out in every run:
    - {send: pay, with: {id: p$n, card: c}, repeat: 5, scores: {risk: 1}, expect: {outcome: decline}}
    - {send: pay, with: {id: p6, card: c}, scores: {risk: 1}, expect: {outcome: approve, matched: [all]}}
  a ranking without an id explores the same positions in every run:
    - {send: pay, with: {id: p, card: c}}
    - {rank: home, with: {items: [a, b, c, d, e]}, expect: {items: [d, e, a, b, c]}}
    - {rank: home, with: {items: [a, b, c, d, e]}, expect: {items: [b, a, d, c, e]}}
