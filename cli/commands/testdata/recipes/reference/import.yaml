Stock updates:
  tests:
    a new key:
      - {send: catalog, with: {product: tent, stock: 3}}
      - {get: product, key: tent, expect: {features: {stock: 3, price: null, catalog_delisted: null}}}
    an update keeps the other values:
      - {send: catalog, with: {product: tent, stock: 1, price: 90, category: camping}}
      - {send: catalog, with: {product: tent, stock: 3}}
      - {get: product, key: tent, expect: {features: {stock: 3, price: 90, category: camping}}}
