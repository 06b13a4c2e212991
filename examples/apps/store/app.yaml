# Recommends products on a shop's home page, product pages and cart, and tests a learnt ranking by its revenue.
app: store

events:
  catalog:
    fields:
      item: string
      parent: string
      category: string
      price: double  # from a shop's export, the sale price while the sale is on
      stock: int
      partial: {type: bool, value: "(has(stock) || has(price)) && !has(parent) && !has(category)"}
      shop: {type: string, value: "'main'"}
    replaces: true  # a row is the item's whole record, unless it has only the stock or the price
  # visitor is a browser's cookie. Add user, the account, once it has logged in.
  view: {fields: {at: time, visitor: string, user: string, item: string}, time: at, store: declared}
  login: {fields: {visitor: string, user: string}, store: declared}
  ban: {fields: {visitor: string, user: string, item: string}, store: declared}  # "never show me this"
  # Requests for lists, and clicks on their items. A click without a visitor could not be erased with the person.
  home:
    fields:
      {id: string, visitor: string, user: string, category: string, max_price: double,
       shop: {type: string, value: "'main'"}}
    id: id
  similar:
    fields: {id: string, visitor: string, user: string, page: string, shop: {type: string, value: "'main'"}}
    id: id
  cart:
    fields: {id: string, visitor: string, user: string, contents: [string], shop: {type: string, value: "'main'"}}
    id: id
  click: {fields: {list: string, visitor: {type: string, required: true}, user: string, item: string}, store: declared}
  similar_click:
    fields: {list: string, visitor: {type: string, required: true}, user: string, item: string}
    store: declared
  cart_click:
    fields: {list: string, visitor: {type: string, required: true}, user: string, item: string}
    store: declared
  order:
    fields: {id: string, at: time, visitor: string, user: string, items: [string], cents: int, currency: string}
    id: id           # a redelivery counts once,
    store: declared  # even if its other members differ
    time: at
  refund: {fields: {id: string, order: string, cents: int}, id: id, store: declared}

lists:
  promoted: {type: string, columns: {position: int}}

entities:
  visitor:
    key: visitor
    features:  # only as a guest, because several accounts may share a browser
      seen: {last: view.item, n: 8, where: "!has(user)"}
      bought: {last: order.items, n: 100, where: "!has(user)"}
      banned: {last: ban.item, n: 100, where: "!has(user)"}
  user:
    key: user
    features:
      cookies: {last: login.visitor, n: 32}
      seen: {last: view.item, n: 8}
      bought: {last: order.items, n: 100}
      banned: {last: ban.item, n: 100}
  item:
    key: item
    features:
      stock: {last: catalog.stock, where: "has(stock) || !partial"}
      price: {last: catalog.price, where: "has(price) || !partial"}
      parent: {last: catalog.parent, n: 1}  # with n, no row clears it
      category: {last: catalog.category, where: "!partial"}
      # An update lists an item again only if it has delisted: false.
      catalog_delisted: {last: catalog.delisted, where: "!partial || has(delisted)"}
      age: {since_first: catalog}  # an input of the model
      views: {count: view, over: [1h, 7d]}
      visitors: {distinct: view.visitor, over: 7d}    # popularity, in which a crawler counts once
      also: {together: view.item, by: visitor, n: 64, damped: true}  # what the same visitors viewed
      with: {together: order.items, by: visitor}                     # and ordered
  product:
    key: parent
    features:
      sizes: {top: catalog.item, n: 32}
  shop:  # one key for the whole catalogue
    key: shop
    stale: 1s
    features:
      first_record: {first: catalog.item, where: "has(category) || has(parent)"}

derive:
  # A price lists a new key only in a shop without categories and parents. Elsewhere it is an update of an unknown key.
  known: has(item.catalog_delisted) || !has(shop.first_record)
  logged_in: has(user)  # a guest has no user, so that field is not reported as missing

labels:
  clicked: {of: home, by: click.list, item: click.item, after: 30m}
  similar_clicked: {of: similar, by: similar_click.list, item: similar_click.item, after: 30m}
  cart_clicked: {of: cart, by: cart_click.list, item: cart_click.item, after: 30m}
  refunded: {of: order, by: refund.order}  # erasing a buyer then erases their refunds

models:
  ctr: {learn: clicked}

rank:
  home:
    each: item
    from:
      - request  # the caller's own items
      - {item.also: visitor.seen}
      - {item.also: user.seen}
      - {item.with: visitor.bought}
      - {item.with: user.bought}
      - {visitor.seen: user.cookies}  # what the user viewed as a guest in other browsers
      - {current: item.visitors, match: {item.category: category}}
      - {product.sizes: item.parent}  # the sizes of a product share their popularity and pairs
    exclude: [visitor.seen, user.seen, visitor.bought, user.bought, visitor.banned, user.banned,
              {visitor.bought: user.cookies}, {visitor.banned: user.cookies}]
    pin: lists.promoted        # these take their positions
    product: item.parent       # a block or an exclusion covers all sizes
    at_most: {item.parent: 1}  # one size of each product
    where: >-
      (has(item.catalog_delisted) || has(item.price)) && known &&
      item.stock > 0 && (!has(max_price) || item.price <= max_price) &&
      (!has(category) || item.category == category)
    score: {control: source.score, learnt: ctr}
    shares: {learnt: 0.2}
    split: visitor  # a visitor always gets the same variant
    explore: 0.05   # the share of positions for new items, which have few impressions
    revenue: {orders: order.cents, refunds: refund.cents, by: refund.order}
  similar:
    each: item
    from: [{item.also: page}, {current: item.visitors}, {product.sizes: item.parent}]
    exclude: [page, visitor.bought, user.bought, visitor.banned, user.banned,
              {visitor.bought: user.cookies}, {visitor.banned: user.cookies}]
    product: item.parent
    at_most: {item.parent: 1}
    where: (has(item.catalog_delisted) || has(item.price)) && known && item.stock > 0
  cart:
    each: item
    from: [{item.with: contents}, {current: item.visitors}, {product.sizes: item.parent}]
    exclude: [contents, visitor.bought, user.bought, visitor.banned, user.banned,
              {visitor.bought: user.cookies}, {visitor.banned: user.cookies}]
    product: item.parent
    at_most: {item.parent: 1}
    where: (has(item.catalog_delisted) || has(item.price)) && known && item.stock > 0

tests:  # granary app test app.yaml
  a visitor gets what others viewed with the same item:
    - {send: catalog, with: {item: tent, price: 90, stock: 5}}
    - {send: catalog, with: {item: stove, price: 60, stock: 5}}
    - {send: view, with: {visitor: bob, item: tent}}
    - {send: view, with: {visitor: bob, item: stove}}
    - {send: view, with: {visitor: ada, item: tent}}
    - {rank: home, with: {visitor: ada}, expect: {items: [stove]}}
  sold-out and expensive items are left out:
    - {send: catalog, with: {item: stove, category: camping, price: 60, stock: 0}}
    - {send: catalog, with: {item: kayak, category: camping, price: 900, stock: 2}}
    - {send: catalog, with: {item: lantern, category: camping, price: 25, stock: 30}}
    - {rank: home, with: {visitor: ada, category: camping, max_price: 100}, expect: {items: [lantern]}}
  a stock update keeps the price:
    - {send: catalog, with: {item: stove, category: camping, price: 60, stock: 0}}
    - {send: catalog, with: {item: stove, stock: 3}}
    - {rank: home, with: {visitor: ada, category: camping, max_price: 100}, expect: {items: [stove]}}
  a stock update does not bring back a delisted item:
    - {send: catalog, with: {item: stove, price: 60, stock: 5}}
    - {send: catalog, with: {item: stove, delisted: true}}
    - {send: catalog, with: {item: stove, price: 50, stock: 3}}
    - {rank: home, with: {visitor: ada}, expect: {items: []}}
    - {send: catalog, with: {item: stove, category: camping, price: 60, stock: 3}}
    - {rank: home, with: {visitor: ada}, expect: {items: [stove]}}
  an item without a category can be listed again:
    - {send: catalog, with: {item: stove, delisted: true}}
    - {send: catalog, with: {item: stove, price: 60, stock: 3, delisted: false}}
    - {rank: home, with: {visitor: ada}, expect: {items: [stove]}}
  an ordered item is not offered again:
    - {send: catalog, with: {item: pan, category: kitchen, stock: 20}}
    - {rank: home, with: {visitor: ada, category: kitchen}, expect: {items: [pan]}}
    - {send: order, with: {visitor: ada, items: [pan], cents: 4000}}
    - {rank: home, with: {visitor: ada, category: kitchen}, expect: {items: []}}
  a stock update does not list an unknown key:
    - {send: catalog, with: {item: unreleased, stock: 50}}
    - {rank: home, with: {visitor: ada, items: [unreleased]}, expect: {items: []}}
    - {rank: similar, with: {visitor: ada, page: tent}, expect: {items: []}}
    - {rank: cart, with: {visitor: ada, contents: [tent]}, expect: {items: []}}
  a price lists no unknown key once the catalogue has categories:
    - {send: catalog, with: {item: helmet, category: cycling, price: 40, stock: 6}}
    - {block: item, key: helmet}
    - {send: catalog, with: {item: HELMET-M, price: 15, stock: 2}}
    - {rank: home, with: {visitor: ada}, expect: {items: []}}
    - {rank: similar, with: {visitor: ada, page: tent}, expect: {items: []}}
    - {rank: cart, with: {visitor: ada, contents: [tent]}, expect: {items: []}}
  a blocked product stays hidden in all sizes after a new price:
    - {send: catalog, with: {item: helmet-$n, parent: helmet, price: 40, stock: 6}, repeat: 2}
    - {block: item, key: helmet}
    - {send: catalog, with: {item: helmet-1, price: 30, stock: 5}}
    - {rank: home, with: {visitor: ada}, expect: {items: []}}
    - {rank: similar, with: {visitor: ada, page: tent}, expect: {items: []}}
    - {rank: cart, with: {visitor: ada, contents: [tent]}, expect: {items: []}}
  the buyer of one size is offered no other, even once that size is delisted:
    - {send: catalog, with: {item: boots-$n, parent: boots, stock: 6}, repeat: 2}
    - {send: order, with: {id: o1, visitor: ada, items: [boots-1], cents: 9000}}
    - {send: catalog, with: {item: boots-1, delisted: true}}
    - {rank: home, with: {visitor: ada}, expect: {items: []}}
    - {rank: home, with: {visitor: bob}, expect: {items: [boots-2]}}
  a list has one size of a product:
    - {send: catalog, with: {item: jacket-$n, parent: jacket, stock: 6}, repeat: 2}
    - {rank: home, with: {visitor: ada, items: [jacket-1, jacket-2]}, expect: {items: [jacket-1]}}
  a pinned item takes its position, and a blocked one is hidden:
    - {send: catalog, with: {item: mug-$n, price: 8, stock: 6}, repeat: 3}
    - {list: promoted, entries: {mug-3: {position: 1}}}
    - {block: item, key: mug-1}
    - {rank: home, with: {visitor: ada}, expect: {items: [mug-3, mug-2]}}
  a product page starts with what others viewed with it:
    - {send: catalog, with: {item: mug-$n, category: kitchen, price: 9, stock: 6}, repeat: 3}
    - {send: view, with: {visitor: v$n, item: mug-2}, repeat: 3}
    - {send: view, with: {visitor: bob, item: mug-1}}
    - {send: view, with: {visitor: bob, item: mug-3}}
    - {rank: similar, with: {visitor: ada, page: mug-1}, expect: {items: [mug-3, mug-2]}}
  the cart starts with what others ordered with it:
    - {send: catalog, with: {item: mug-$n, category: kitchen, price: 9, stock: 6}, repeat: 3}
    - {send: order, with: {id: o1, visitor: bob, items: [mug-1, mug-3], cents: 1800}}
    - {rank: cart, with: {visitor: ada, contents: [mug-1]}, expect: {items: [mug-3, mug-2]}}
  a guest's views follow them after a login:
    - {send: catalog, with: {item: mug-$n, category: kitchen, price: 9, stock: 6}, repeat: 2}
    - {send: view, with: {visitor: v$n, item: mug-1}, repeat: 3}
    - {send: view, with: {visitor: phone, item: mug-2}}
    - {rank: home, with: {id: a, visitor: laptop, user: ada}, expect: {items: [mug-1, mug-2]}}
    - {send: login, with: {visitor: phone, user: ada}}
    - {rank: home, with: {id: b, visitor: laptop, user: ada}, expect: {items: [mug-2, mug-1]}}
  a guest's bans and orders follow them after a login:
    - {send: catalog, with: {item: mug-$n, category: kitchen, price: 9, stock: 6}, repeat: 3}
    - {send: ban, with: {visitor: phone, item: mug-1}}
    - {send: order, with: {id: o1, visitor: phone, items: [mug-2], cents: 900}}
    - {send: login, with: {visitor: phone, user: ada}}
    - {rank: home, with: {visitor: laptop, user: ada}, expect: {items: [mug-3]}}
    - {rank: similar, with: {visitor: laptop, user: ada, page: tent}, expect: {items: [mug-3]}}
    - {rank: cart, with: {visitor: laptop, user: ada}, expect: {items: [mug-3]}}
  a ban hides an item from that shopper alone:
    - {send: catalog, with: {item: mug-$n, category: kitchen, price: 9, stock: 6}, repeat: 2}
    - {send: ban, with: {visitor: phone, user: ada, item: mug-1}}
    - {send: ban, with: {visitor: tablet, item: mug-1}}
    - {rank: home, with: {visitor: tablet}, expect: {items: [mug-2]}}
    - {rank: cart, with: {visitor: laptop, user: ada}, expect: {items: [mug-2]}}
    - {rank: similar, with: {visitor: tablet, page: mug-2}, expect: {items: []}}
    - {rank: home, with: {visitor: bob}, expect: {items: [mug-1, mug-2]}}
  a ban covers all sizes:
    - {send: catalog, with: {item: boots-$n, parent: boots, stock: 6}, repeat: 2}
    - {send: ban, with: {visitor: phone, user: ada, item: boots-1}}
    - {send: ban, with: {visitor: bob, item: boots}}
    - {rank: home, with: {visitor: phone, user: ada}, expect: {items: []}}
    - {rank: cart, with: {visitor: laptop, user: ada}, expect: {items: []}}
    - {rank: similar, with: {visitor: bob, page: tent}, expect: {items: []}}
  the accounts of a shared browser stay apart:
    - {send: catalog, with: {item: mug-$n, category: kitchen, price: 9, stock: 6}, repeat: 3}
    - {send: view, with: {visitor: v$n, item: mug-1}, repeat: 3}
    - {send: view, with: {visitor: w$n, item: mug-2}, repeat: 2}
    - {send: login, with: {visitor: family, user: ada}}
    - {send: view, with: {visitor: family, user: bob, item: mug-3}}
    - {send: ban, with: {visitor: family, user: bob, item: mug-1}}
    - {send: order, with: {id: o1, visitor: family, user: bob, items: [mug-2], cents: 900}}
    - {rank: home, with: {visitor: phone, user: ada}, expect: {items: [mug-1, mug-2, mug-3]}}
    - {rank: home, with: {visitor: family, user: ada}, expect: {items: [mug-1, mug-2, mug-3]}}
    - {rank: home, with: {visitor: laptop, user: bob}, expect: {items: []}}
  the sizes of a product share their popularity:
    - {send: catalog, with: {item: boots-$n, parent: boots, stock: 6}, repeat: 3}
    - {send: catalog, with: {item: mug-$n, category: kitchen, stock: 6}, repeat: 2}
    - {send: view, with: {visitor: v$n, item: boots-$n}, repeat: 3}
    - {send: view, with: {visitor: w$n, item: mug-1}, repeat: 2}
    - {send: view, with: {visitor: x$n, item: mug-2}, repeat: 4}
    - {rank: cart, with: {visitor: ada}, expect: {items: [mug-2, boots-1, mug-1]}}
  the sizes of a product share what was ordered with them:
    - {send: catalog, with: {item: boots-$n, parent: boots, stock: 6}, repeat: 2}
    - {send: catalog, with: {item: wax, category: care, stock: 6}}
    - {send: catalog, with: {item: mug, category: kitchen, stock: 6}}
    - {send: view, with: {visitor: v$n, item: mug}, repeat: 3}
    - {send: order, with: {id: o1, visitor: bob, items: [boots-1, wax], cents: 9900}}
    - {send: catalog, with: {item: boots-1, stock: 0}}
    - {rank: cart, with: {visitor: ada, contents: [boots-2]}, expect: {items: [wax, mug]}}
    - {rank: cart, with: {visitor: ada, contents: [wax]}, expect: {items: [boots-2, mug]}}
  a redelivered order counts once:
    - {send: order, with: '{"id": "o1", "visitor": "ada", "items": ["pan"], "delivery": 1}'}
    - {send: order, with: '{"id": "o1", "visitor": "ada", "items": ["pan"], "delivery": 2}'}
    - {get: visitor, key: ada, expect: {features: {bought: [pan]}}}
