# An app of edition 2 with roles, a named list and a ranking.
app: market
edition: 2
events:
  transfer:
    fields: {id: string, at: time, sender: string, receiver: string, cents: int, domain: string}
    id: id
    time: at
  chargeback: {fields: {transfer: string, at: time}, time: at}
  view: {fields: {visitor: string, item: string}}
  home: {fields: {id: string, visitor: string}, id: id}
  click: {fields: {list: string, item: string}}
lists:
  domains: {type: string, ignore_case: true, columns: {risk: int}}
entities:
  account:
    roles: {payer: sender, payee: receiver}
    features:
      sent: {count: transfer, as: payer}
      received: {sum: transfer.cents, over: 30d, as: payee}
      frauds: {count: fraud, as: payer}
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item:
    key: item
    features:
      also: {together: view.item, by: visitor}
      clicks: {count: clicked}
labels:
  fraud: {of: transfer, by: chargeback.transfer, otherwise: false, after: 30d}
  clicked: {of: home, by: click.list, item: click.item, otherwise: false, after: 1d}
decide:
  transfer:
    entity: payer
    rules:
      - {name: listed, when: "domain in lists.domains && lists.domains[domain].risk > 5", then: review}
      - {name: odd, when: cents % 2 == 1, then: approve}
    # Unlike decline, this outcome opens no review, so its ids can be indexed.
    otherwise: declined
    allowed: approve
    stops: [declined]
rank:
  home:
    each: item
    from: {item.also: visitor.seen}
    exclude: visitor.seen
