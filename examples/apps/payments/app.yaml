# Features for card payments. From this directory:
#   granary app apply app.yaml
#   granary import app payments payment payments.csv
#   granary app get payments card c1 --at 2026-03-02T12:00:00Z
app: payments

events:
  payment:
    fields:
      id: string
      at: time
      card: string
      merchant: string
      device: string
      cents: int
      country: string
      declined: bool
    id: id    # an id counts once
    time: at  # windows use this time, not the time of arrival
    store: declared  # other members of a payment are not stored

entities:
  card:
    key: card
    features:
      tries: {count: payment, over: [10m, 1d]}  # a list makes tries_10m and tries_1d
      declines: {count: payment, over: 1d, where: declined}
      spent: {sum: payment.cents, over: 1d, where: "!declined"}
      mean: {avg: payment.cents, over: 30d}
      spread: {stddev: payment.cents, over: 30d}
      p95: {quantile: payment.cents, q: 0.95, over: 90d}
      countries: {distinct: payment.country, over: 7d}
      home: {top: payment.country, over: 90d}
      merchants: {last: payment.merchant, n: 3}  # without over, a feature covers all time
      age: {since_first: payment}                # in seconds
      idle: {since_last: payment, ahead: 0s}

  merchant:
    key: merchant
    features:
      payments: {count: payment, over: 1h}
      decline_rate: {avg: payment.declined, over: 7d}
      smallest: {min: payment.cents, over: 7d}
      largest: {max: payment.cents, over: 7d}
      top_countries: {top: payment.country, n: 3, over: 30d}

  device:
    key: device  # a payment without a device skips this entity
    ttl: 180d    # a device that is idle for this long is deleted
    features:
      cards: {distinct: payment.card, over: [1d, 7d]}

  card_merchant:
    key: [card, merchant]  # read as c1/grocer
    features:
      visits: {count: payment, over: 90d}

# CEL on an event's fields and its entities' features. "granary app preview" shows these values.
derive:
  ratio: cents / card.mean
  abroad: country != card.home
  first_visit: card_merchant.visits == 0
