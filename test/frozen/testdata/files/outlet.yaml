# An app for what 0.7.0 added: timers, merged feeds, aliases and lines. Its orders are also refunded.
app: outlet
edition: 2
events:
  order: {fields: {id: string, at: time, buyer: string, cents: int, items: [{sku: string, units: int}]}, id: id, time: at}
  line: {each: order.items}
  charged: {fields: {order: string, charge: string}, alias: {of: order, id: order, as: charge}}
  update: {fields: {id: string, at: time, charge: string, status: string, cents: int}, id: id, time: at}
  cart: {fields: {at: time, user: string}, id: user, time: at}
  idle: {after: cart, wait: 1s, per: user, unless: login}
  gone: {after: visit, wait: 2h, per: user, unless: login}
  visit: {fields: {user: string}, id: user}
  login: {fields: {at: time, user: string}, time: at}
  payout: {fields: {at: time, user: string}, time: at}
labels:
  fraud: {of: order, by: update.charge, where: status == 'disputed'}
  flagged: {of: order, by: update.charge, where: status == 'flagged'}
  failed: {of: order, by: update.charge, where: status == 'failed'}
  refund: {of: order, by: update.charge, where: status == 'refunded', amount: update.cents}
entities:
  buyer:
    key: buyer
    features:
      spent: {sum: order.cents, outcome: approve, unless: failed}
      refunded: {sum: refund.amount}
      frauds: {count: fraud}
      flags: {count: flagged}
  product: {key: sku, features: {units: {sum: line.units}}}
  user: {key: user, features: {logins: {count: login}, payouts: {count: payout}}}
decide:
  order: {entity: buyer, rules: [{name: limit, when: cents > 5000, then: decline}]}
  payout: {}
