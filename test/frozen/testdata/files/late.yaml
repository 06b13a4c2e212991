# An app that gets late events.
app: late
events: {payment: {fields: {id: string, at: time, card: string, shop: string, cents: int}, id: id, time: at}}
entities:
  card: {key: card, ttl: 90d, features: {payments: {count: payment}}}
  shop: {key: shop, features: {payments: {count: payment}}}
decide: {payment: {entity: card, rules: [{name: large, when: cents > 99, then: review}]}}
