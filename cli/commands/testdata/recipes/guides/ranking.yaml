Describe the shop:
  tests:
    a new key:
      - {send: catalog, with: {item: tent, stock: 1}}
      - {send: catalog, with: {item: lamp, stock: 0}}
      - {rank: home, with: {id: r1, visitor: new}, expect: {items: [tent]}}
Try a model on half of the visitors:
  tests:
    a new key:
      - {send: catalog, with: {item: tent, stock: 1}}
      - {rank: home, with: {id: r$n, visitor: v$n}, repeat: 10, expect: {items: [tent]}}
