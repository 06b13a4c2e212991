# A shop owns its orders, so erasing a buyer must redact the events of another key.
app: desk
events:
  order: {fields: {id: string, shop: string, buyer: string, cents: int}, id: id, owner: shop}
entities:
  shop: {key: shop, features: {orders: {count: order}}}
  buyer: {key: buyer, features: {orders: {count: order}}}
labels:
  fraud: {of: order}
decide:
  order:
    entity: shop
    rules:
      - {name: large, when: cents > 1000, then: review}
