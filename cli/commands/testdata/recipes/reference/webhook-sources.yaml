# App tests bypass sources. TestDocumentedSources in apps/write/source delivers to these.
Senders:
  events: {view: {fields: {userId: string}}}
  entities: {user: {key: userId, features: {views: {count: view}}}}
  tests:
    a new key:
      - {send: view, with: {userId: ada}, expect: {features: {user.views: 0}}}
Other signatures:
  events: {payment: {fields: {card: string}}}
  entities: {card: {key: card, features: {payments: {count: payment}}}}
  tests:
    a new key:
      - {send: payment, with: {card: ada}, expect: {features: {card.payments: 0}}}
