# An app for what 0.5.0 added: retractions, undone imports, a pinned model and a catalogue.
app: depot
edition: 2
events:
  order: {fields: {id: string, at: time, buyer: string, cents: int}, id: id, time: at}
  catalog: {fields: {item: string, stock: int}, replaces: true}
  home: {fields: {buyer: string}}
entities:
  buyer:
    key: buyer
    features:
      orders: {count: order}
      largest: {max: order.cents}  # cannot subtract, so a retraction recomputes it from history
      frauds: {count: fraud}
  item: {key: item, features: {stock: {last: catalog.stock}}}
labels:
  fraud: {of: order, otherwise: false, after: 1d}
models:
  risk: {learn: fraud}
decide:
  order:
    rules:
      - {name: risky, when: risk > 0.5, then: review, shadow: true}
rank:
  home:
    each: item
    from: {current: item.stock}
