Items chosen together:
  events: {view: {fields: {visitor: string, item: string}}, home: {fields: {visitor: string}}}
  rank: {home: {each: item, from: {item.also: visitor.seen}}}
  tests:
    a new key:
      - {rank: home, with: {visitor: new}, expect: {items: []}}
    a view leads to the item that went with it:
      - {send: view, with: {visitor: ada, item: i$n}, repeat: 2}
      - {send: view, with: {visitor: bob, item: i1}}
      - {rank: home, with: {visitor: bob}, expect: {items: [i2]}}
Products and sizes:
  events:
    catalog: {fields: {item: string, parent: string}, replaces: true}
    order: {fields: {visitor: string, item: string}}
    home: {fields: {visitor: string}}
  entities: {visitor: {key: visitor, features: {bought: {last: order.item, n: 8}}}}
  tests:
    a new key:
      - {rank: home, with: {visitor: new, items: [cap, tee]}, expect: {items: [cap, tee]}}
    one size is shown until any is bought:
      - {send: catalog, with: {item: size$n, parent: boots}, repeat: 3}
      - {rank: home, with: {visitor: ada, items: [size1, size2]}, expect: {items: [size1]}}
      - {send: order, with: {visitor: ada, item: size3}}
      - {rank: home, with: {visitor: ada, items: [size1, size2]}, expect: {items: []}}
Hiding and pinning items:
  events: {view: {fields: {visitor: string, item: string}}, home: {fields: {visitor: string}}}
  entities:
    visitor: {key: visitor, features: {views: {count: view}}}
    item: {key: item, features: {visitors: {distinct: view.visitor, over: 7d}}}
  tests:
    a new key:
      - {send: view, with: {visitor: ada, item: lamp}}
      - {list: promoted, entries: {tent: {position: 1}}}
      - {rank: home, with: {visitor: new}, expect: {items: [tent, lamp]}}
Revenue per visitor:
  events:
    view: {fields: {visitor: string, item: string}}
    home: {fields: {id: string, visitor: string}, id: id}
    click: {fields: {list: string, item: string}}
    order: {fields: {id: string, at: time, visitor: string, cents: int}, id: id, time: at, store: declared}
    refund: {fields: {id: string, visitor: string, order: string, cents: int}, id: id, store: declared}
  entities:
    visitor: {key: visitor, features: {views: {count: view}}}
    item: {key: item, features: {visitors: {distinct: view.visitor, over: 7d}}}
  labels: {clicked: {of: home, by: click.list, item: click.item, otherwise: false, after: 30m}}
  models: {ctr: {learn: clicked}}
  tests:
    a new key:
      - {send: view, with: {visitor: ada, item: lamp}}
      - {rank: home, with: {id: r$n, visitor: v$n}, repeat: 10, expect: {items: [lamp]}}
