app: checkout
events:
  payment:
    fields: {id: string, at: time, card: string, shop: string, cents: int, country: string}
    id: id
    time: at
  chargeback: {fields: {payment: string, at: time}, time: at}
entities:
  card:
    key: card
    features:
      payments: {count: payment}
      spent: {sum: payment.cents, over: [1h, 30d]}
      usual: {avg: payment.cents, over: 30d}
      countries: {last: payment.country, n: 3}
  shop:
    key: shop
    features:
      payments: {count: payment}
      cards: {distinct: payment.card, over: 7d}
      frauds: {count: fraud}
      risk: {rate: fraud, over: 30d}
      # more features
derive:
  ratio: cents / card.usual
  share: cents / card.spent_30d
labels:
  fraud: {of: payment, by: chargeback.payment, otherwise: false, after: 1d}
models:
  # The amount alone separates the frauds, so the order in which examples arrive cannot bias this model.
  own: {learn: fraud, inputs: [cents]}
  wide: {learn: fraud}
  theirs: {file: model.txt}
decide:
  payment:
    entity: card
    rules:
      - {name: learnt, when: own > 0.2, then: decline}
      - {name: imported, when: theirs > 0.5, then: review}
      - {name: spree, when: card.spent_1h + cents > 5000, then: review, shadow: true}
