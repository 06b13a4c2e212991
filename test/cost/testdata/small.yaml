app: small
events:
  payment:
    fields: {id: string, at: time, cents: int, card: string, shop: string, device: string}
    id: id
    time: at
entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d, 7d]}
      spent: {sum: payment.cents, over: [1d, 7d]}
      mean: {avg: payment.cents, over: 30d}
      most: {max: payment.cents, over: 30d}
      shops: {distinct: payment.shop, over: 7d}
  device:
    key: device
    features:
      tries: {count: payment, over: [10m, 1d]}
      cards: {distinct: payment.card, over: 7d}
  shop:
    key: shop
    stale: 1s
    features:
      tries: {count: payment, over: 1d}
      mean: {avg: payment.cents, over: 1d}
decide:
  payment:
    entity: card
    rules:
      - {name: burst, when: card.tries_10m >= 10, then: decline}
      - {name: ring, when: device.cards >= 5, then: review}
