# Decides on card payments, and learns from chargebacks.
app: cards

events:
  payment:
    fields: {id: string, at: time, card: string, shop: string, device: string, cents: int}
    id: id
    time: at
    store: declared  # other members, such as a card's security code, are not stored
  chargeback: {fields: {payment: string}}

labels:
  fraud: {of: payment, by: chargeback.payment, after: 3d}

entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d]}
      spend: {avg: payment.cents, over: 30d}
      device: {last: payment.device, ahead: 0s}
  device:
    key: device
    features:
      cards: {distinct: payment.card, over: 7d}
      risk: {rate: fraud, over: 30d}
  shop:
    key: shop
    stale: 1s  # a large shop is a hot key
    features:
      risk: {rate: fraud, over: 30d}

derive:
  ratio: cents / card.spend
  new_device: device != card.device

models:
  risk: {learn: fraud}

decide:
  payment:
    entity: card
    costs: {fee: 1500, margin: 0.3, review: 200}  # of a chargeback, a lost sale and a review; replace them with yours
    rules:
      - {name: burst, when: card.tries_10m >= 10, then: decline}
      - {name: model, when: risk > 0.5, then: decline}
      - {name: ring, when: device.cards >= 5, then: review, shadow: true}
    otherwise: approve

tests:  # granary app test app.yaml
  the eleventh payment in ten minutes is declined:
    - {send: payment, with: {card: ada, cents: 100}, repeat: 10, expect: {outcome: approve}}
    - {send: payment, with: {card: ada, cents: 100}, expect: {outcome: decline, rule: burst}}
    - {send: payment, with: {card: ada, cents: 100}, after: 10m, expect: {outcome: approve}}
  a high score declines:
    - {send: payment, with: {card: ada, cents: 100}, scores: {risk: 0.4}, expect: {outcome: approve}}
    - {send: payment, with: {card: ada, cents: 100}, scores: {risk: 0.6}, expect: {outcome: decline, rule: model}}
  the sixth card on a device would be reviewed:
    - {send: payment, with: {card: c$n, device: laptop}, repeat: 5, expect: {shadow: approve}}
    - {send: payment, with: {card: ada, device: laptop}, expect: {outcome: approve, shadow: review}}
  a chargeback raises the risk of the device:
    - {send: payment, with: {id: p$n, card: ada, device: phone}, repeat: 4}
    - {send: chargeback, with: {payment: p1}}
    - {get: device, key: phone, expect: {features: {risk: 0.25}}}
