Fields:
  entities: {card: {key: card, features: {orders: {count: order}}}}
  tests:
    a new key:
      - send: order
        with: {cents: 1, method: {card: {fingerprint: f}}, items: [{sku: tea, cents: 1}], email: A@Mail.Example, tags: [x]}
        expect: {features: {card.orders: 0, card: f, sku: tea, domain: mail.example, tags: [x]}}
    only the amount is required:
      - {send: order, with: {method: {card: {fingerprint: f}}}, expect: {refused: cents}}
      - {send: order, with: {cents: 1, method: {card: {fingerprint: f}}}, expect: {features: {domain: null}}}
Roles:
  events: {transfer: {fields: {sender: string, receiver: string, cents: int}}}
  tests:
    a new key:
      - {send: transfer, with: {sender: ada, receiver: bob, cents: 5}, expect: {features: {payee.received: 0}}}
      - {get: account, key: ada, expect: {features: {received: 0, seen: 1}}}
      - {get: account, key: bob, expect: {features: {received: 5, seen: 1}}}
Sessions and resets:
  events:
    view: {fields: {user: string}}
    payment: {fields: {user: string}}
    login: {fields: {user: string, ok: bool}}
  tests:
    a new key:
      - {get: user, key: ada, expect: {features: {pages: 0, looks: 0, failures: 0}}}
    each count starts again:
      - {send: view, with: {user: ada}}
      - {send: login, with: {user: ada, ok: false}}
      - {get: user, key: ada, expect: {features: {pages: 1, looks: 1, failures: 1}}}
      - {send: payment, with: {user: ada}}
      - {send: login, with: {user: ada, ok: true}}
      - {get: user, key: ada, after: 30m, expect: {features: {pages: 0, looks: 0, failures: 0}}}
