# Decides on each attempt before Stripe charges the card, and learns from Stripe's disputes and fraud warnings.
app: checkout

sources:
  stripe:  # POST /apps/checkout/sources/stripe; other types are acknowledged and counted
    verify: stripe
    # In a copy of the app for test mode, remove "body.livemode &&". An update repeats the whole object,
    # so one of only metadata or evidence would overturn a later verdict.
    where: body.livemode && (!body.type.endsWith('.updated') || !has(body.data.previous_attributes) ||
      has(body.data.previous_attributes.fraud_details) || has(body.data.previous_attributes.reason) ||
      has(body.data.previous_attributes.status))
    events:
      charge.succeeded: result
      charge.failed: result
      charge.expired: result
      payment_intent.payment_failed: result  # also without a charge, as after a failed authentication
      payment_intent.canceled: [result, report]
      charge.refunded: report
      charge.updated: report  # you have marked the charge as fraudulent or safe
      refund.created: report
      radar.early_fraud_warning.created: report
      charge.dispute.created: report
      charge.dispute.updated: report  # the reason may change
      charge.dispute.closed: report
      charge.dispute.funds_withdrawn: withdrawal  # an inquiry moves no money
      charge.dispute.funds_reinstated: reinstatement

events:
  payment:  # your checkout sends this, and puts its id into the PaymentIntent's metadata as "attempt"
    fields:
      id: {type: string, required: true}
      at: time
      customer: string  # for a guest, the id of the session
      card: {type: string, required: false}  # Stripe's fingerprint; some payment methods have none
      device: string
      cents: {type: int, required: true}  # in the currency's minor unit
      currency: string
      card_country: string
      shipping_country: string
      unit: {type: string, value: "has(currency) ? currency.lowerAscii() : 'default'"}
    id: id
    time: at
    store: declared
  result:
    fields:
      id: string
      at: {type: time, from: created}
      kind: {type: string, from: type}
      attempt: {type: string, from: data.object.metadata.attempt}
      charge: {type: string, from: data.object.id}
      code: {type: string, from: [data.object.outcome.reason, data.object.last_payment_error.decline_code]}
    id: id
    time: at
    alias: {of: payment, id: attempt, as: charge, where: kind == 'charge.succeeded'}  # a dispute names only the charge
    store: declared  # names and addresses are not stored
  report:
    fields:
      id: string
      at: {type: time, from: created}
      kind: {type: string, from: type}
      about: {type: string, from: [data.object.charge, data.object.metadata.attempt, data.object.id], required: true}
      reason: {type: string, from: [data.object.reason, data.object.cancellation_reason, data.object.fraud_details.user_report]}
      earlier: {type: string, from: [data.previous_attributes.reason, data.previous_attributes.fraud_details.user_report]}
      dispute: {type: string, from: data.object.id}
      status: {type: string, from: data.object.status}
      inquiry: {type: bool, value: "has(status) && status.startsWith('warning_')"}  # the bank only asks
      captured: {type: bool, from: data.object.captured}
      currency: {type: string, from: data.object.currency}
      refunded: {type: int, from: data.object.amount_refunded}  # the total so far
      # Stripe's minor units differ from ISO 4217 for three currencies.
      divisor: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      cents: {type: int, value: int(math.round(refunded / divisor))}
    id: id
    time: at
    store: declared
  withdrawal:
    fields:
      id: {type: string, from: data.object.id, required: true}  # the dispute's, as Stripe may send two events for it
      at: {type: time, from: created}
      kind: {type: string, from: type}
      charge: {type: string, from: data.object.charge, required: true}
      currency: {type: string, from: data.object.currency}
      stripe_amount: {type: int, from: data.object.amount}
      divisor: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      cents: {type: int, value: int(math.round(stripe_amount / divisor))}
    id: id
    time: at
    store: declared
  reinstatement:
    fields:
      id: {type: string, from: data.object.id, required: true}
      at: {type: time, from: created}
      kind: {type: string, from: type}
      charge: {type: string, from: data.object.charge, required: true}
      currency: {type: string, from: data.object.currency}
      stripe_amount: {type: int, from: data.object.amount}
      status: {type: string, from: data.object.status}
      moves: {type: [{amount: int, exchange_rate: double}], from: data.object.balance_transactions}
      # A dispute that is won in part ends as lost. Only its transactions, in your payout currency, have the part.
      returned:
        type: double
        value: "moves.filter(m, m.amount > 0).map(m, m.amount / (has(m.exchange_rate) ? m.exchange_rate : 1.0)).sum()"
      divisor: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      cents:
        type: int
        value: "int(math.round(-(has(returned) && status != 'won' ? returned : double(stripe_amount)) / divisor))"
    id: id
    time: at
    store: declared
  # Stripe's times are whole seconds, and of equal times the later arrival wins. These timers break such a tie by
  # repeating a dispute's later status a second later.
  escalation: {after: report, per: dispute, wait: 1s, where: kind == 'charge.dispute.updated' && !inquiry}
  ending: {after: report, per: dispute, wait: 1s, where: "status in ['warning_closed', 'won', 'lost']"}

labels:
  failed: {of: payment, by: result.attempt, value: kind != 'charge.succeeded'}  # a later success undoes it
  stolen:  # the bank or Radar has refused the card as stolen or fraudulent
    of: payment
    by: result.attempt
    where: kind != 'charge.succeeded' && has(code) &&
      code in ['stolen_card', 'lost_card', 'pickup_card', 'fraudulent', 'merchant_blacklist', 'highest_risk_level']
  refund: {of: payment, by: report.about, where: kind == 'charge.refunded' && captured, amount: report.cents, running: true}
  disputed: {of: payment, by: [withdrawal.charge, reinstatement.charge], amount: [withdrawal.cents, reinstatement.cents]}
  inquiry:  # true until an inquiry about fraud is closed, or becomes a dispute
    of: payment
    by: [report.about, escalation.about, ending.about]
    where: kind.startsWith('charge.dispute.') && (reason == 'fraudulent' || earlier == 'fraudulent')
    value: "reason == 'fraudulent' && inquiry && status != 'warning_closed'"
  won:  # the win has cleared the label fraud, although the payment may have a second dispute
    of: payment
    by: report.about
    where: status == 'won' && reason in ['fraudulent', 'unrecognized', 'debit_not_authorized']
  fraud:  # the README has a table of what sets and clears it
    of: payment
    by: [report.about, ending.about]
    where: kind.startsWith('radar.') || !inquiry && kind != 'charge.refunded' && (reason == 'fraudulent' ||
      reason in ['unrecognized', 'debit_not_authorized'] && status in ['lost', 'won'] ||
      has(earlier) && earlier == 'fraudulent' && !(reason in ['unrecognized', 'debit_not_authorized']))
    value: kind.startsWith('radar.') ||
      has(reason) && reason in ['fraudulent', 'unrecognized', 'debit_not_authorized'] && !(has(status) && status == 'won')
    after: 60d  # a payment without a report then counts as genuine, unless it failed

entities:
  customer:
    key: customer
    features:
      orders: {count: payment, over: 30d, outcome: [approve, review], unless: failed}
      cards: {distinct: payment.card, over: 1d}
      device: {last: payment.device}
      failures: {count: failed, over: 1d}
      stolen: {count: stolen, over: 7d}
  card:
    key: card
    features:
      customers: {distinct: payment.customer, over: 30d}
      failures: {count: failed, over: 1d}
      frauds: {count: fraud}  # a window would miss the dispute of an older payment
      inquiries: {count: inquiry}
      wins: {count: won}
      # Only its sign matters, so this may mix currencies. A sum that a rule reads must say so in its where.
      withheld: {sum: disputed.amount, where: has(unit)}
  device:
    key: device
    features:
      cards: {distinct: payment.card, over: [1h, 7d]}
      failures: {count: failed, over: 1h}
      stolen: {count: stolen, over: 7d}
      risk: {rate: fraud, over: 90d}
  account:  # amounts compare only within a currency
    key: [customer, unit]
    features:
      usual: {avg: payment.cents, over: 90d, outcome: [approve, review], unless: failed}
  dispute:  # the key of the timers
    key: dispute
    stale: 1s  # so that it owns no events, and they are erased with their payment
    ttl: 1d
    features:
      reports: {count: report, over: 1d, where: kind.startsWith('charge.dispute.')}

derive:
  ratio: cents / account.usual
  new_device: device != customer.device
  abroad: card_country != shipping_country
  # The model needs only the size of an amount, so rough minor units per dollar will do. Add your other currencies.
  size: >-
    cents / {'default': 100, 'usd': 100, 'eur': 90, 'gbp': 80, 'chf': 90, 'cad': 140, 'aud': 150, 'nzd': 170, 'sgd': 130,
    'hkd': 780, 'sek': 1000, 'nok': 1000, 'dkk': 700, 'pln': 400, 'czk': 2300, 'brl': 550, 'mxn': 1900, 'inr': 8500,
    'jpy': 150, 'krw': 1400}[unit]

models:
  risk:
    learn: fraud
    # Not cents and account.usual, whose unit depends on the currency.
    inputs: [size, ratio, new_device, abroad, customer.orders, customer.cards, customer.failures, customer.stolen,
      card.customers, card.failures, card.frauds, device.cards_1h, device.cards_7d, device.failures, device.stolen,
      device.risk]

decide:
  payment:
    entity: customer
    amount: cents
    # Of a dispute, a lost sale and a review, in the minor unit of your main currency. Replace them with yours.
    costs: {fee: 1500, margin: 0.3, review: 200}
    show: [card_country, shipping_country, customer.orders, device.cards_7d]
    rules:
      - {name: known_fraud, when: has(card.frauds) && card.frauds > 0, then: decline}
      - {name: card_testing, when: has(device.failures) && device.failures >= 3 && device.cards_1h >= 3, then: decline}
      - {name: many_failures, when: customer.failures >= 5 || has(card.failures) && card.failures >= 5, then: decline}
      - {name: high_risk, when: risk >= 0.8, then: decline}
      - {name: medium_risk, when: risk >= 0.3, then: review}
      - {name: second_dispute, when: has(card.wins) && card.wins > 0 && card.withheld > 0, then: review}
      - {name: open_inquiry, when: has(card.inquiries) && card.inquiries > 0, then: review}
      - {name: tried_stolen_card, when: customer.stolen > 0 || has(device.stolen) && device.stolen > 0, then: review}
      # The model replaces these rules once it is trained.
      - name: many_cards
        when: "!has(risk) && (customer.cards >= 3 || has(device.cards_7d) && device.cards_7d >= 4)"
        then: review
      - {name: shared_card, when: "!has(risk) && has(card.customers) && card.customers >= 3", then: review}
      - {name: new_and_abroad, when: "!has(risk) && customer.orders == 0 && has(abroad) && abroad", then: review}
      - {name: unusual, when: "!has(risk) && has(ratio) && ratio >= 5 && has(new_device) && new_device", then: review}
    otherwise: approve

tests:  # granary app test app.yaml
  a dispute reaches the card that paid, and not the one that failed:
    - {send: payment, with: {id: try$n, customer: eve, card: c$n, cents: 900}, repeat: 2}
    - {send: result, with: {type: charge.failed, data: {object: {id: ch_1, metadata: {attempt: try1}}}}}
    - {send: result, with: {type: charge.succeeded, data: {object: {id: ch_2, metadata: {attempt: try2}}}}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_2, reason: fraudulent}}}}
    - {get: customer, key: eve, expect: {features: {orders: 1}}}
    - {send: payment, with: {id: try3, customer: ada, card: c1, cents: 900}, expect: {outcome: approve}}
    - {send: payment, with: {id: try4, customer: bob, card: c2, cents: 900}, expect: {rule: known_fraud}}
    - {get: customer, key: bob, expect: {features: {orders: 0}}}
  an early notice of fraud may overtake its charge:
    - {send: payment, with: {id: try1, customer: eve, card: c1, cents: 900}}
    - {send: report, with: {type: radar.early_fraud_warning.created, data: {object: {charge: ch_1}}}}
    - {send: result, with: {type: charge.succeeded, data: {object: {id: ch_1, metadata: {attempt: try1}}}}}
    - {get: card, key: c1, expect: {features: {frauds: 1}}}
  a dispute counts however old its payment is:
    - {send: payment, with: {id: ch_1, customer: eve, card: c1, cents: 900}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_1, reason: fraudulent}}}, after: 400d}
    - {send: payment, with: {id: try2, customer: bob, card: c1, cents: 900}, expect: {rule: known_fraud}}
  a card is reviewed while an inquiry is open, and declined only after a dispute:
    - {send: payment, with: {id: ch_$n, customer: u$n, card: c$n, cents: 900}, repeat: 2}
    - send: report
      with: {type: charge.dispute.created, data: {object: {charge: ch_$n, reason: fraudulent, status: warning_needs_response}}}
      repeat: 2
    - {send: payment, with: {id: try1, customer: u1, card: c1, cents: 900}, expect: {rule: open_inquiry}}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {charge: ch_2, reason: fraudulent, status: needs_response}}}
      after: 5d
    - send: report
      with: {type: charge.dispute.closed, data: {object: {charge: ch_1, reason: fraudulent, status: warning_closed}}}
      after: 115d
    - {send: payment, with: {id: try2, customer: u1, card: c1, cents: 900}, expect: {outcome: approve}}
    - {get: card, key: c2, expect: {features: {frauds: 1, inquiries: 0}}}
  a card is reviewed after a lost and a won dispute of one payment, until both are won:
    - {send: payment, with: {id: ch_1, customer: ada, card: f, cents: 900}}
    - {send: withdrawal, with: {data: {object: {id: dp_$n, charge: ch_1, amount: 400}}}, repeat: 2}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: lost}}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_2, charge: ch_1, reason: fraudulent, status: won}}}
      after: 1d
    - {send: reinstatement, with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_2, charge: ch_1, amount: 400}}}}
    - {send: payment, with: {id: ch_2, customer: ada, card: f, cents: 900}, expect: {rule: second_dispute}}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: won}}}
      after: 1d
    - {send: reinstatement, with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_1, charge: ch_1, amount: 400}}}}
    - {send: payment, with: {id: ch_3, customer: ada, card: f, cents: 900}, expect: {outcome: approve}}
  the end of an inquiry may overtake its start in the same second:
    - {send: payment, with: {id: ch_1, customer: ada, card: f, cents: 900}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: warning_closed}}}
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: warning_needs_response}}}
      after: 0s
    - {get: card, key: f, after: 5s, expect: {features: {frauds: 0, inquiries: 0}}}
  an escalation may overtake its inquiry in the same second:
    - {send: payment, with: {id: ch_1, customer: ada, card: f, cents: 900}}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: needs_response}}}
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: warning_needs_response}}}
      after: 0s
    - {get: card, key: f, after: 5s, expect: {features: {frauds: 1, inquiries: 0}}}
  a win may overtake its dispute in the same second:
    - {send: payment, with: {id: ch_1, customer: ada, card: f, cents: 900}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: won}}}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: under_review}}}
      after: 0s
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: needs_response}}}
      after: 0s
    - {get: card, key: f, after: 5s, expect: {features: {frauds: 0, inquiries: 0}}}
  the money of several disputes adds up, and an inquiry takes none:
    - {send: payment, with: {id: ch_1, customer: ada, card: f, cents: 900}}
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_3, charge: ch_1, reason: fraudulent, status: warning_needs_response, amount: 900}}}
    - {get: card, key: f, expect: {features: {withheld: 0}}}
    - {send: withdrawal, with: {data: {object: {id: dp_1, charge: ch_1, amount: 300}}}, repeat: 2}
    - {send: withdrawal, with: {data: {object: {id: dp_2, charge: ch_1, amount: 600}}}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_3, charge: ch_1, reason: fraudulent, status: warning_closed}}}
    - {get: card, key: f, expect: {features: {withheld: 900}}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_2, charge: ch_1, reason: fraudulent, status: won}}}
    - {send: reinstatement, with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_2, charge: ch_1, amount: 600}}}}
    - {get: card, key: f, expect: {features: {withheld: 300}}}
  a success undoes a failed authentication:
    - {send: payment, with: {id: try1, customer: ada, card: c1, cents: 900}}
    - {send: result, with: {type: payment_intent.payment_failed, data: {object: {id: pi_1, metadata: {attempt: try1}}}}}
    - {get: customer, key: ada, expect: {features: {orders: 0, failures: 1}}}
    - {send: result, with: {type: charge.succeeded, data: {object: {id: ch_1, metadata: {attempt: try1}}}}}
    - {get: customer, key: ada, expect: {features: {orders: 1, failures: 0}}}
  a device is declined after three failed cards:
    - {send: payment, with: {id: try$n, customer: u$n, card: c$n, device: d1, cents: 100}, repeat: 3}
    - {send: result, with: {type: charge.failed, data: {object: {metadata: {attempt: try$n}}}}, repeat: 3}
    - {send: payment, with: {id: try4, customer: u4, card: c4, device: d1, cents: 100}, expect: {rule: card_testing}}
  a card and a customer are declined after five failures, for a day:
    - {send: payment, with: {id: try$n, customer: eve, card: c1, cents: 100}, repeat: 4}
    - {send: result, with: {type: charge.failed, data: {object: {metadata: {attempt: try$n}}}}, repeat: 4}
    - {send: payment, with: {id: try5, customer: eve, card: c1, cents: 100}, expect: {outcome: approve}}
    - {send: result, with: {type: charge.failed, data: {object: {metadata: {attempt: try5}}}}}
    - {send: payment, with: {id: try6, customer: eve, card: c2, cents: 100}, expect: {rule: many_failures}}
    - {send: payment, with: {id: try7, customer: bob, card: c1, cents: 100}, expect: {rule: many_failures}}
    - {send: payment, with: {id: try8, customer: eve, card: c1, cents: 100}, after: 1d, expect: {outcome: approve}}
  the next card after a stolen one is reviewed:
    - {send: payment, with: {id: try1, customer: eve, card: c1, device: d1, cents: 900}}
    - {send: result, with: {type: charge.failed, data: {object: {outcome: {reason: stolen_card}, metadata: {attempt: try1}}}}}
    - {send: payment, with: {id: try2, customer: eve, card: c2, cents: 900}, expect: {rule: tried_stolen_card}}
    - {send: payment, with: {id: try3, customer: bob, card: c3, device: d1, cents: 900}, expect: {rule: tried_stolen_card}}
  many cards or many customers are reviewed:
    - {send: payment, with: {id: a$n, customer: eve, card: a$n, device: d1, cents: 900}, repeat: 3, expect: {outcome: approve}}
    - {send: payment, with: {id: a4, customer: eve, card: a4, device: d1, cents: 900}, expect: {rule: many_cards}}
    - {send: payment, with: {id: a5, customer: bob, card: a5, device: d1, cents: 900}, expect: {rule: many_cards}}
    - {send: payment, with: {id: b$n, customer: u$n, card: b, cents: 900}, repeat: 3, expect: {outcome: approve}}
    - {send: payment, with: {id: b4, customer: u4, card: b, cents: 900}, expect: {rule: shared_card}}
  a first order with a foreign card is reviewed until there is a model:
    - send: payment
      with: {id: try1, customer: ada, cents: 900, card_country: US, shipping_country: DE}
      expect: {rule: new_and_abroad}
    - send: payment
      with: {id: try2, customer: bob, cents: 900, card_country: US, shipping_country: DE}
      scores: {risk: 0.1}
      expect: {outcome: approve}
  an amount is unusual only within its currency:
    - {send: payment, with: {id: try1, customer: ada, device: d1, cents: 900, currency: eur}}
    - {send: payment, with: {id: try2, customer: ada, device: d2, cents: 15000, currency: krw}, expect: {outcome: approve}}
    - {send: payment, with: {id: try3, customer: ada, device: d3, cents: 4500, currency: EUR}, expect: {rule: unusual}}
  the model does not take yen for cents:
    - {send: payment, with: {id: try1, customer: ada, cents: 9000, currency: eur}, expect: {features: {size: 100}}}
    - {send: payment, with: {id: try2, customer: bob, cents: 15000, currency: JPY}, expect: {features: {size: 100}}}
    - {send: payment, with: {id: try3, customer: eve, cents: 9000, currency: vnd}, expect: {features: {size: null}}}
  the score decides the rest:
    - {send: payment, with: {id: try1, customer: ada, cents: 900}, scores: {risk: 0.1}, expect: {outcome: approve}}
    - {send: payment, with: {id: try2, customer: ada, cents: 900}, scores: {risk: 0.5}, expect: {outcome: review}}
    - {send: payment, with: {id: try3, customer: ada, cents: 900}, scores: {risk: 0.9}, expect: {outcome: decline}}
