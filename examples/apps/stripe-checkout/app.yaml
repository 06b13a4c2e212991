# Decides on each attempt before Stripe charges the card, and learns from Stripe's disputes and fraud warnings.
app: checkout
edition: 2

sources:
  stripe:  # POST /apps/checkout/sources/stripe; other types are acknowledged and counted
    verify: stripe
    where: body.livemode  # remove this line in a copy of the app for test mode
    events:
      charge.succeeded: charge
      charge.failed: failure
      payment_intent.payment_failed: failure  # also without a charge, as after a failed authentication
      payment_intent.canceled: failure
      radar.early_fraud_warning.created: report
      charge.dispute.created: report
      charge.dispute.closed: report

events:
  payment:  # your checkout sends this, and puts its id into the PaymentIntent's metadata as "attempt"
    fields:
      id: {type: string, required: true}
      at: time
      customer: {type: string, required: true}
      card: string  # Stripe's fingerprint
      device: string
      cents: {type: int, required: true}  # in one currency; convert the others before you send them
      card_country: string
      shipping_country: string
    id: id
    time: at
    store: declared
  charge:
    fields:
      id: {type: string, from: data.object.id, required: true}
      at: {type: time, from: created}
      attempt: {type: string, from: data.object.metadata.attempt}
    id: id
    time: at
    alias: {of: payment, id: attempt, as: id}  # a dispute names only the charge
    store: declared  # names and addresses are not stored
  failure:
    fields:
      id: string
      at: {type: time, from: created}
      attempt: {type: string, from: data.object.metadata.attempt}
    id: id
    time: at
    store: declared
  report:
    fields:
      id: string
      at: {type: time, from: created}
      kind: {type: string, from: type}
      charge: {type: string, from: data.object.charge, required: true}
      reason: {type: string, from: data.object.reason}
      status: {type: string, from: data.object.status}
    id: id
    time: at
    store: declared

labels:
  failed: {of: payment, by: failure.attempt}
  fraud:  # a warning or a dispute sets it, and winning that dispute clears it
    of: payment
    by: report.charge
    where: kind.startsWith('radar.') ||
      has(reason) && reason == 'fraudulent' && (kind == 'charge.dispute.created' || has(status) && status == 'won')
    value: kind != 'charge.dispute.closed'
    otherwise: false
    after: 60d
    unless: failed  # a failed payment cannot be disputed, so it does not count as genuine

entities:
  customer:
    key: customer
    features:
      orders: {count: payment, over: 30d, outcome: [approve, review], unless: failed}
      usual: {avg: payment.cents, over: 90d, outcome: [approve, review], unless: failed}
      cards: {distinct: payment.card, over: 1d}
      device: {last: payment.device, ahead: 0s}
  card:
    key: card
    features:
      customers: {distinct: payment.customer, over: 30d}
      frauds: {count: fraud}  # a window would miss the dispute of an older payment
  device:
    key: device
    features:
      cards: {distinct: payment.card, over: [1h, 7d], ahead: 1h}
      failures: {count: failed, over: 1h}
      risk: {rate: fraud, over: 90d}

derive:
  ratio: cents / customer.usual
  new_device: device != customer.device
  abroad: card_country != shipping_country

models:
  risk: {learn: fraud}

decide:
  payment:
    entity: customer
    amount: cents
    costs: {fee: 1500, margin: 0.3, review: 200}  # of a dispute, a lost sale and a review; replace them with yours
    show: [card_country, shipping_country, customer.orders, device.cards_7d]
    rules:
      - {name: known_fraud, when: has(card.frauds) && card.frauds > 0, then: decline}
      - {name: card_testing, when: has(device.failures) && device.failures >= 3 && device.cards_1h >= 3, then: decline}
      - {name: high_risk, when: risk >= 0.8, then: decline}
      - {name: medium_risk, when: risk >= 0.3, then: review}
    otherwise: approve

tests:  # granary app test app.yaml
  a dispute reaches the card that paid, and not the one that failed:
    - {send: payment, with: {id: try$n, customer: eve, card: c$n, cents: 900}, repeat: 2}
    - {send: failure, with: {data: {object: {metadata: {attempt: try1}}}}}
    - {send: charge, with: {data: {object: {id: ch_2, metadata: {attempt: try2}}}}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_2, reason: fraudulent}}}}
    - {get: customer, key: eve, expect: {features: {orders: 1}}}
    - {send: payment, with: {id: try3, customer: ada, card: c1, cents: 900}, expect: {outcome: approve}}
    - {send: payment, with: {id: try4, customer: bob, card: c2, cents: 900}, expect: {rule: known_fraud}}
    - {get: customer, key: bob, expect: {features: {orders: 0}}}
  an early notice of fraud may overtake its charge:
    - {send: payment, with: {id: try1, customer: eve, card: c1, cents: 900}}
    - {send: report, with: {type: radar.early_fraud_warning.created, data: {object: {charge: ch_1}}}}
    - {send: charge, with: {data: {object: {id: ch_1, metadata: {attempt: try1}}}}}
    - {get: card, key: c1, expect: {features: {frauds: 1}}}
  only a won dispute clears the card:
    - {send: payment, with: {id: try$n, customer: ada, card: c$n, cents: 900}, repeat: 2}
    - {send: charge, with: {data: {object: {id: ch_$n, metadata: {attempt: try$n}}}}, repeat: 2}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_$n, reason: fraudulent}}}, repeat: 2}
    - {send: report, with: {type: charge.dispute.closed, data: {object: {charge: ch_1, reason: fraudulent, status: won}}}}
    - {send: report, with: {type: charge.dispute.closed, data: {object: {charge: ch_2, reason: fraudulent, status: lost}}}}
    - {get: card, key: c1, expect: {features: {frauds: 0}}}
    - {get: card, key: c2, expect: {features: {frauds: 1}}}
  a dispute counts however old its payment is:
    - {send: payment, with: {id: ch_1, customer: eve, card: c1, cents: 900}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_1, reason: fraudulent}}}, after: 400d}
    - {send: payment, with: {id: try2, customer: bob, card: c1, cents: 900}, expect: {rule: known_fraud}}
  a lost parcel is no fraud:
    - {send: payment, with: {id: try1, customer: ada, card: c1, cents: 900}}
    - {send: charge, with: {data: {object: {id: ch_1, metadata: {attempt: try1}}}}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_1, reason: product_not_received}}}}
    - {get: card, key: c1, expect: {features: {frauds: 0}}}
  a device is declined after three failed cards:
    - {send: payment, with: {id: try$n, customer: u$n, card: c$n, device: d1, cents: 100}, repeat: 3}
    - {send: failure, with: {data: {object: {metadata: {attempt: try$n}}}}, repeat: 3}
    - {send: payment, with: {id: try4, customer: u4, card: c4, device: d1, cents: 100}, expect: {rule: card_testing}}
  the score decides the rest:
    - {send: payment, with: {id: try1, customer: ada, cents: 900}, scores: {risk: 0.1}, expect: {outcome: approve}}
    - {send: payment, with: {id: try2, customer: ada, cents: 900}, scores: {risk: 0.5}, expect: {outcome: review}}
    - {send: payment, with: {id: try3, customer: ada, cents: 900}, scores: {risk: 0.9}, expect: {outcome: decline}}
