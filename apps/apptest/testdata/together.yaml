app: store
events:
  view: {fields: {visitor: string, item: int}}
  home: {fields: {visitor: string}}
entities:
  visitor: {key: visitor, features: {seen: {last: view.item, n: 8}}}
  item: {key: item, features: {also: {together: view.item, by: visitor, n: 2}}}
labels: {bought: {of: home}}
rank: {home: {each: item, from: [{item.also: visitor.seen}]}}
tests:
  one:
  - {send: view, with: {visitor: ada, item: $n}, repeat: 4}
  - {send: view, with: {visitor: bob, item: 1}}
  - {rank: home, with: {visitor: bob}, expect: {items: [2, 3]}}
  - {send: bought_label, with: '{"id":"h","item":2}', expect: {refused: whole list}}
