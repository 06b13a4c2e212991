# An app of edition 1 that is small enough for a cluster.
app: shop
events: {order: {fields: {id: string, at: time, user: string, cents: int}, id: id, time: at}}
entities:
  user:
    key: user
    ttl: 90d
    features:
      orders: {count: order}
decide: {order: {entity: user, rules: [{name: regular, when: user.orders > 2, then: review}]}}
