# Follows Stripe's charges through failures, refunds and disputes, and queues suspicious ones for review.
app: charges

sources:
  stripe:  # POST /apps/charges/sources/stripe; other types are acknowledged and counted
    verify: stripe
    # In a copy of the app for test mode, remove "body.livemode &&". An update repeats the whole object,
    # so one of only metadata or evidence would overturn a later verdict.
    where: body.livemode && (!body.type.endsWith('.updated') || !has(body.data.previous_attributes) ||
      has(body.data.previous_attributes.fraud_details) || has(body.data.previous_attributes.reason) ||
      has(body.data.previous_attributes.status))
    events:
      charge.succeeded: [charge, update]  # an attempt, and the news of its result
      charge.failed: [charge, update, failure]
      charge.captured: update
      charge.expired: update
      charge.refunded: update
      payment_intent.canceled: [update, report]  # a released authorization
      charge.updated: report  # you have marked the charge as fraudulent or safe
      refund.created: report
      radar.early_fraud_warning.created: report
      charge.dispute.created: report
      charge.dispute.updated: report  # the reason may change
      charge.dispute.closed: report
      charge.dispute.funds_withdrawn: withdrawal  # an inquiry moves no money
      charge.dispute.funds_reinstated: reinstatement

events:
  charge:
    fields:  # only values that stay the same in every webhook about a charge
      id: {type: string, from: data.object.id, required: true}
      at: {type: time, from: data.object.created}
      customer: {type: string, from: data.object.customer}
      guest: {type: bool, value: "!has(customer)"}  # as with Payment Links
      intent: {type: string, from: data.object.payment_intent}
      card: {type: string, from: data.object.payment_method_details.card.fingerprint}
      currency: {type: string, from: data.object.currency}
      stripe_amount: {type: int, from: data.object.amount}
      # Stripe's minor units differ from ISO 4217 for three currencies.
      unit: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      cents: {type: int, value: int(math.round(stripe_amount / unit))}
    id: id
    time: at
    store: declared  # names and addresses are not stored
  failure:
    fields:
      id: {type: string, from: data.object.id, required: true}
      at: {type: time, from: data.object.created}
      customer: {type: string, from: data.object.customer}
      guest: {type: bool, value: "!has(customer)"}
      intent: {type: string, from: data.object.payment_intent}
      card: {type: string, from: data.object.payment_method_details.card.fingerprint}
    id: id
    time: at
    store: declared
  update:
    fields:
      id: string
      at: {type: time, from: created}
      kind: {type: string, from: type}
      charge: {type: string, from: [data.object.latest_charge, data.object.id], required: true}
      captured: {type: bool, from: data.object.captured}
      code: {type: string, from: data.object.outcome.reason}
      currency: {type: string, from: data.object.currency}
      api_version: string
      authorized: {type: int, from: data.object.amount}
      taken: {type: int, from: [data.object.amount_captured, data.object.amount]}
      returned: {type: int, from: data.object.amount_refunded}  # the total so far
      # Older API versions report the rest of a partial capture as refunded.
      rest: {type: int, value: "!has(taken) || has(api_version) && api_version >= '2025-03-31' ? 0 : authorized - taken"}
      unit: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      captured_cents: {type: int, value: int(math.round(taken / unit))}
      refunded_cents: {type: int, value: int(math.round((returned - rest) / unit))}
    id: id
    time: at
    store: declared
  report:
    fields:
      id: string
      at: {type: time, from: created}
      kind: {type: string, from: type}
      charge: {type: string, from: [data.object.charge, data.object.latest_charge, data.object.id], required: true}
      reason: {type: string, from: [data.object.reason, data.object.cancellation_reason, data.object.fraud_details.user_report]}
      earlier: {type: string, from: [data.previous_attributes.reason, data.previous_attributes.fraud_details.user_report]}
      dispute: {type: string, from: data.object.id}
      status: {type: string, from: data.object.status}
      inquiry: {type: bool, value: "has(status) && status.startsWith('warning_')"}  # the bank only asks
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
      unit: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      cents: {type: int, value: int(math.round(stripe_amount / unit))}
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
      unit: {type: double, value: "!has(currency) ? 1.0 : currency in ['isk', 'ugx'] ? 100.0 : currency == 'mga' ? 0.01 : 1.0"}
      cents:
        type: int
        value: "int(math.round(-(has(returned) && status != 'won' ? returned : double(stripe_amount)) / unit))"
    id: id
    time: at
    store: declared
  # Stripe's times are whole seconds, and of equal times the later arrival wins. These timers break such a tie by
  # repeating a dispute's later status a second later.
  escalation: {after: report, per: dispute, wait: 1s, where: kind == 'charge.dispute.updated' && !inquiry}
  ending: {after: report, per: dispute, wait: 1s, where: "status in ['warning_closed', 'won', 'lost']"}

labels:
  stolen:  # the bank or Radar has refused the card as stolen or fraudulent
    of: charge
    by: update.charge
    where: kind == 'charge.failed' && has(code) &&
      code in ['stolen_card', 'lost_card', 'pickup_card', 'fraudulent', 'merchant_blacklist', 'highest_risk_level']
  unpaid: {of: charge, by: update.charge,
    where: "kind == 'charge.refunded' ? !captured : !(kind in ['charge.succeeded', 'charge.captured'])"}
  capture: {of: charge, by: update.charge, where: "kind in ['charge.succeeded', 'charge.captured'] && captured",
    amount: update.captured_cents, running: true}
  refund: {of: charge, by: update.charge, where: kind == 'charge.refunded' && captured && refunded_cents > 0,
    amount: update.refunded_cents, running: true}
  chargeback: {of: charge, by: [withdrawal.charge, reinstatement.charge], amount: [withdrawal.cents, reinstatement.cents]}
  inquiry:  # true until an inquiry about fraud is closed, or becomes a dispute
    of: charge
    by: [report.charge, escalation.charge, ending.charge]
    where: kind.startsWith('charge.dispute.') && (reason == 'fraudulent' || earlier == 'fraudulent')
    value: "reason == 'fraudulent' && inquiry && status != 'warning_closed'"
  won:  # the win has cleared the label fraud, although the payment may have a second dispute
    of: charge
    by: report.charge
    where: status == 'won' && reason in ['fraudulent', 'unrecognized', 'debit_not_authorized']
  fraud:  # the README has a table of what sets and clears it
    of: charge
    by: [report.charge, ending.charge]
    where: kind.startsWith('radar.') || !inquiry && (reason == 'fraudulent' ||
      reason in ['unrecognized', 'debit_not_authorized'] && status in ['lost', 'won'] ||
      has(earlier) && earlier == 'fraudulent' && !(reason in ['unrecognized', 'debit_not_authorized']))
    value: kind.startsWith('radar.') ||
      has(reason) && reason in ['fraudulent', 'unrecognized', 'debit_not_authorized'] && !(has(status) && status == 'won')
    otherwise: false
    unless: unpaid  # such a charge cannot be disputed, so it does not count as genuine, and its case closes

entities:
  customer:
    key: customer
    features:
      cards: {distinct: charge.card, over: 1d}
      failures: {count: failure, over: 1h}
      stolen: {count: stolen, over: 7d}
  card:
    key: card
    features:
      failures: {count: failure, over: 1d}
      frauds: {count: fraud}  # a window would miss the dispute of an older payment
      inquiries: {count: inquiry}
      wins: {count: won}
      # Only its sign matters, so this may mix currencies. A sum that a rule reads must say so in its where.
      withheld: {sum: chargeback.amount, where: has(currency)}
  account:  # amounts add up only within a currency
    key: [customer, currency]
    features:
      orders: {count: charge, over: 90d, unless: unpaid}
      paid: {sum: capture.amount, over: 90d}
      refunded: {sum: refund.amount, over: 90d}
      disputed: {sum: chargeback.amount, over: 90d}
  intent:  # one payment page, which is all that links the cards of a guest
    key: intent
    ttl: 2d
    features:
      cards: {distinct: charge.card, over: 1d}
      failures: {count: failure, over: 1d}
      stolen: {count: stolen, over: 1d}
  crowd:  # all guests together, for a bot that opens a new page for each card
    key: guest
    stale: 1s
    features:
      charges: {count: charge, over: 10m}
      failures: {count: failure, over: 10m}
  dispute:  # the key of the timers
    key: dispute
    stale: 1s  # so that it owns no events, and they are erased with their payment
    ttl: 1d
    features:
      reports: {count: report, over: 1d, where: kind.startsWith('charge.dispute.')}

decide:
  charge:  # Stripe reports a charge after the fact, so no rule declines
    entity: customer
    rules:
      - {name: known_fraud, when: has(card.frauds) && card.frauds > 0, then: review}
      - {name: second_dispute, when: has(card.wins) && card.wins > 0 && card.withheld > 0, then: review}
      - {name: open_inquiry, when: has(card.inquiries) && card.inquiries > 0, then: review}
      - {name: card_testing, when: has(customer.cards) && customer.cards >= 3 && customer.failures >= 3, then: review}
      - {name: page_testing, when: has(intent.cards) && intent.cards >= 3 && intent.failures >= 3, then: review}
      - {name: guest_testing, when: guest && crowd.failures >= 10 && crowd.failures > crowd.charges / 2, then: review}
      - {name: many_failures, when: has(card.failures) && card.failures >= 5, then: review}
      - name: tried_stolen_card
        when: has(customer.stolen) && customer.stolen > 0 || has(intent.stolen) && intent.stolen > 0
        then: review
      - name: refund_abuse
        when: has(account.orders) && account.orders >= 3 && account.refunded > account.paid / 2
        then: review

tests:  # granary app test app.yaml
  a failed charge is not paid:
    - {send: charge, with: {data: {object: {id: ch_$n, customer: ada, amount: 1000, currency: eur}}}, repeat: 2}
    - {send: update, with: {type: charge.failed, data: {object: {id: ch_1}}}}
    - {send: update, with: {type: charge.succeeded, data: {object: {id: ch_2, captured: true, amount: 1000}}}}
    - {get: account, key: ada/eur, expect: {features: {orders: 1, paid: 1000}}}
  a released authorization is neither paid nor refunded:
    - {send: charge, with: {data: {object: {id: ch_$n, customer: ada, amount: 1000, currency: eur}}}, repeat: 2}
    - {send: update, with: {type: charge.refunded, data: {object: {id: ch_1, captured: false, amount_refunded: 1000}}}}
    - {send: update, with: {type: payment_intent.canceled, data: {object: {id: pi_2, latest_charge: ch_2}}}}
    - {get: account, key: ada/eur, expect: {features: {orders: 0, paid: 0, refunded: 0}}}
  the rest of a partial capture is neither paid nor refunded:
    - {send: charge, with: {data: {object: {id: ch_$n, customer: ada, amount: 1000, currency: eur}}}, repeat: 2}
    - send: update
      with: {type: charge.captured, data: {object: {id: ch_$n, captured: true, amount: 1000, amount_captured: 300}}}
      repeat: 2
    - send: update
      with: {type: charge.refunded, api_version: "2024-06-20",
        data: {object: {id: ch_1, captured: true, amount: 1000, amount_captured: 300, amount_refunded: 700}}}
    - send: update
      with: {type: charge.refunded, api_version: 2025-03-31.basil,
        data: {object: {id: ch_2, captured: true, amount: 1000, amount_captured: 300, amount_refunded: 50}}}
    - {get: account, key: ada/eur, expect: {features: {paid: 600, refunded: 50}}}
  only the money that a dispute has taken counts, and only once:
    - {send: charge, with: {data: {object: {id: ch_1, customer: ada, amount: 1000, currency: eur}}}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_1, amount: 600}}}}
    - {get: account, key: ada/eur, expect: {features: {disputed: 0}}}
    - {send: withdrawal, with: {data: {object: {id: dp_1, charge: ch_1, amount: 600}}}, repeat: 2}
    - {get: account, key: ada/eur, expect: {features: {disputed: 600}}}
    - send: reinstatement
      with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_1, charge: ch_1, amount: 600}}}
    - {get: account, key: ada/eur, expect: {features: {disputed: 0}}}
  of a dispute that is won in part, the rest counts:
    - {send: charge, with: {data: {object: {id: ch_$n, customer: ada, amount: 1000, currency: eur}}}, repeat: 2}
    - send: reinstatement
      with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_1, charge: ch_1, amount: 1000, status: lost,
        balance_transactions: [{amount: -1000}, {amount: 300}]}}}
      repeat: 2
    - {send: withdrawal, with: {data: {object: {id: dp_$n, charge: ch_$n, amount: 1000}}}, repeat: 2}
    - {get: account, key: ada/eur, expect: {features: {disputed: 1700}}}
    - send: reinstatement  # in another payout currency
      with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_2, charge: ch_2, amount: 1000, status: lost,
        balance_transactions: [{amount: 500, exchange_rate: 1.25}, {amount: -1100, exchange_rate: 1.1}]}}}
    - {get: account, key: ada/eur, expect: {features: {disputed: 1300}}}
  the latest total of the refunds counts:
    - {send: charge, with: {data: {object: {id: ch_1, customer: ada, amount: 1000, currency: eur}}}}
    - {send: update, with: {type: charge.refunded, data: {object: {id: ch_1, captured: true, amount_refunded: 300}}}}
    - {send: update, with: {type: charge.refunded, data: {object: {id: ch_1, captured: true, amount_refunded: 500}}}}
    - {get: account, key: ada/eur, expect: {features: {refunded: 500}}}
  an amount in ISK has no minor unit:
    - {send: charge, with: {data: {object: {id: ch_1, customer: ada, amount: 50000, currency: isk}}}}
    - send: update
      with: {type: charge.refunded, data: {object: {id: ch_1, captured: true, amount_refunded: 10000, currency: isk}}}
    - {send: update, with: {type: charge.captured, data: {object: {id: ch_1, captured: true, amount: 50000, currency: isk}}}}
    - {send: withdrawal, with: {data: {object: {id: dp_1, charge: ch_1, amount: 40000, currency: isk}}}}
    - {get: account, key: ada/isk, expect: {features: {paid: 500, refunded: 100, disputed: 400}}}
  an amount in MGA has a minor unit:
    - {send: charge, with: {data: {object: {id: ch_1, customer: ada, amount: 57, currency: mga}}}}
    - {send: update, with: {type: charge.captured, data: {object: {id: ch_1, captured: true, amount: 57, currency: mga}}}}
    - {get: account, key: ada/mga, expect: {features: {paid: 5700}}}
  a customer who got most of the money back is reviewed:
    - send: charge
      with: {data: {object: {id: ch_$n, customer: ada, amount: 1000, currency: eur}}}
      repeat: 3
      expect: {outcome: approve}
    - {send: update, with: {type: charge.succeeded, data: {object: {id: ch_$n, captured: true, amount: 1000}}}, repeat: 3}
    - send: update
      with: {type: charge.refunded, data: {object: {id: ch_$n, captured: true, amount_refunded: 800}}}
      repeat: 2
    - {send: charge, with: {data: {object: {id: ch_4, customer: ada, currency: eur}}}, expect: {rule: refund_abuse}}
  a second dispute does not clear a fraud:
    - send: charge
      with: {data: {object: {id: ch_1, customer: ada, currency: eur, payment_method_details: {card: {fingerprint: f}}}}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_1, reason: fraudulent}}}}
    - {send: report, with: {type: charge.dispute.created, data: {object: {charge: ch_1, reason: duplicate}}}}
    - send: charge
      with: {data: {object: {id: ch_2, payment_method_details: {card: {fingerprint: f}}}}}
      expect: {rule: known_fraud, failed: []}
  a notice of fraud marks the card at any age, and a won dispute clears it:
    - {send: charge, with: {data: {object: {id: ch_1, customer: ada, payment_method_details: {card: {fingerprint: f}}}}}}
    - {send: report, with: {type: radar.early_fraud_warning.created, data: {object: {charge: ch_1}}}, after: 400d}
    - {get: card, key: f, expect: {features: {frauds: 1}}}
    - {send: report, with: {type: charge.dispute.closed, data: {object: {charge: ch_1, reason: fraudulent, status: won}}}}
    - {send: reinstatement, with: {data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, amount: 600}}}}
    - {get: card, key: f, expect: {features: {frauds: 0}}}
  a card is reviewed only while an inquiry is open:
    - {send: charge, with: {data: {object: {id: ch_1, payment_method_details: {card: {fingerprint: f}}}}}}
    - send: report
      with: {type: charge.dispute.created, data: {object: {charge: ch_1, reason: fraudulent, status: warning_needs_response}}}
    - send: charge
      with: {data: {object: {id: ch_2, payment_method_details: {card: {fingerprint: f}}}}}
      expect: {rule: open_inquiry}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {charge: ch_1, reason: fraudulent, status: warning_closed}}}
      after: 120d
    - {get: card, key: f, expect: {features: {frauds: 0, inquiries: 0}}}
  a card is reviewed after a lost and a won dispute of one payment, until both are won:
    - {send: charge, with: {data: {object: {id: ch_1, currency: eur, payment_method_details: {card: {fingerprint: f}}}}}}
    - {send: withdrawal, with: {data: {object: {id: dp_$n, charge: ch_1, amount: 400}}}, repeat: 2}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: lost}}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_2, charge: ch_1, reason: fraudulent, status: won}}}
      after: 1d
    - {send: reinstatement, with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_2, charge: ch_1, amount: 400}}}}
    - send: charge
      with: {data: {object: {id: ch_2, currency: usd, payment_method_details: {card: {fingerprint: f}}}}}
      expect: {rule: second_dispute}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: won}}}
      after: 1d
    - {send: reinstatement, with: {type: charge.dispute.funds_reinstated, data: {object: {id: dp_1, charge: ch_1, amount: 400}}}}
    - send: charge
      with: {data: {object: {id: ch_3, payment_method_details: {card: {fingerprint: f}}}}}
      expect: {outcome: approve}
  the end of an inquiry may overtake its start in the same second:
    - {send: charge, with: {data: {object: {id: ch_1, payment_method_details: {card: {fingerprint: f}}}}}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: warning_closed}}}
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: warning_needs_response}}}
      after: 0s
    - {get: card, key: f, after: 5s, expect: {features: {frauds: 0, inquiries: 0}}}
  an escalation may overtake its inquiry in the same second:
    - {send: charge, with: {data: {object: {id: ch_1, payment_method_details: {card: {fingerprint: f}}}}}}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: needs_response}}}
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: warning_needs_response}}}
      after: 0s
    - {get: card, key: f, after: 5s, expect: {features: {frauds: 1, inquiries: 0}}}
  a win may overtake its dispute in the same second:
    - {send: charge, with: {data: {object: {id: ch_1, payment_method_details: {card: {fingerprint: f}}}}}}
    - send: report
      with: {type: charge.dispute.closed, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: won}}}
    - send: report
      with: {type: charge.dispute.updated, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: under_review}}}
      after: 0s
    - send: report
      with: {type: charge.dispute.created, data: {object: {id: dp_1, charge: ch_1, reason: fraudulent, status: needs_response}}}
      after: 0s
    - {get: card, key: f, after: 5s, expect: {features: {frauds: 0, inquiries: 0}}}
  a charge after three failed cards is reviewed:
    - send: charge
      with: {data: {object: {id: ch_$n, customer: eve, payment_method_details: {card: {fingerprint: f$n}}}}}
      repeat: 3
    - {send: failure, with: {data: {object: {id: ch_$n, customer: eve, payment_method_details: {card: {fingerprint: f$n}}}}}, repeat: 3}
    - {send: charge, with: {data: {object: {id: ch_4, customer: eve}}}, expect: {rule: card_testing}}
  a guest who has tried three cards on one page is reviewed:
    - send: charge
      with: {data: {object: {id: ch_$n, payment_intent: pi_1, payment_method_details: {card: {fingerprint: f$n}}}}}
      repeat: 3
    - {send: failure, with: {data: {object: {id: ch_$n, payment_intent: pi_1, payment_method_details: {card: {fingerprint: f$n}}}}}, repeat: 3}
    - {send: charge, with: {data: {object: {id: ch_4, payment_intent: pi_1}}}, expect: {rule: page_testing}}
    - {send: charge, with: {data: {object: {id: ch_5, payment_intent: pi_2}}}, expect: {outcome: approve, failed: []}}
  guests are reviewed while most of their charges fail:
    - {send: charge, with: {data: {object: {id: ch_$n, payment_intent: pi_$n}}}, repeat: 10}
    - {send: failure, with: {data: {object: {id: ch_$n, payment_intent: pi_$n}}}, repeat: 10}
    - {send: charge, with: {data: {object: {id: ch_11}}}, after: 5s, expect: {rule: guest_testing}}
    - {send: charge, with: {data: {object: {id: ch_12, customer: ada}}}, expect: {outcome: approve}}
    - {send: charge, with: {data: {object: {id: ch_13}}}, after: 10m, expect: {outcome: approve}}
  a card that works after five failures is reviewed:
    - {send: charge, with: {data: {object: {id: ch_$n, payment_method_details: {card: {fingerprint: f}}}}}, repeat: 5}
    - {send: failure, with: {data: {object: {id: ch_$n, payment_method_details: {card: {fingerprint: f}}}}}, repeat: 5}
    - send: charge
      with: {data: {object: {id: ch_6, payment_method_details: {card: {fingerprint: f}}}}}
      expect: {rule: many_failures}
  the next card after a stolen one is reviewed:
    - {send: charge, with: {data: {object: {id: ch_1, customer: eve, payment_intent: pi_1}}}}
    - {send: update, with: {type: charge.failed, data: {object: {id: ch_1, outcome: {reason: stolen_card}}}}}
    - {send: charge, with: {data: {object: {id: ch_2, customer: eve}}}, expect: {rule: tried_stolen_card}}
    - {send: charge, with: {data: {object: {id: ch_3, payment_intent: pi_1}}}, expect: {rule: tried_stolen_card}}
