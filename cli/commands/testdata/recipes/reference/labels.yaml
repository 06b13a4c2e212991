Failed payments:
  events:
    payment: {fields: {id: string, card: string}, id: id}
    result: {fields: {attempt: string, ok: bool}}
    chargeback: {fields: {payment: string}}
  entities: {card: {key: card, features: {rate: {rate: fraud, over: 30d}}}}
  tests:
    a new key:
      - {get: card, key: ada, expect: {features: {rate: null}}}
    a failed payment leaves the rate:
      - {send: payment, with: {id: p$n, card: ada}, repeat: 3}
      - {send: result, with: {attempt: p1, ok: false}}
      - {send: chargeback, with: {payment: p2}}
      - {get: card, key: ada, expect: {features: {rate: 0.5}}}
