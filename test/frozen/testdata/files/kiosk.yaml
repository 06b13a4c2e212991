# An app for what 0.6.0 added: a webhook source, labels with amounts and pinned items.
app: kiosk
edition: 2
sources:
  shop: {verify: shopify, by: type, events: {sold: sale, refunded: refund}}
events:
  sale: {fields: {id: string, at: time, card: string, item: string, cents: int}, id: id, time: at}
  refund: {fields: {id: string, at: time, sale: string, cents: int, total: int}, id: id, time: at}
  home: {fields: {card: string}}
lists:
  promoted: {type: string, columns: {position: int}}
labels:
  part: {of: sale, by: refund.sale, amount: refund.cents}
  total: {of: sale, by: refund.sale, amount: refund.total, running: true}
entities:
  card:
    key: card
    features:
      sales: {count: sale}
      kept: {count: sale, unless: part}
      parts: {sum: part.amount}
      totals: {sum: total.amount}
      bought: {last: sale.item, n: 8}
  item: {key: item, features: {sales: {count: sale}}}
decide:
  sale:
    entity: card
    rules:
      - {name: large, when: cents > 1000, then: review}
rank:
  home: {each: item, from: card.bought, pin: lists.promoted}
