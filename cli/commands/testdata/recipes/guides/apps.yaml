From a CSV file to a feature:
  tests:
    a new key:
      - {get: card, key: ada, expect: {features: {tries_10m: 0, spend: null}}}
    two cards share a device:
      - {send: payment, with: {id: p$n, card: c$n, device: d, cents: 100}, repeat: 2}
      - {get: device, key: d, expect: {features: {cards: 2}}}
Versions:
  tests:
    a new key:
      - {send: payment, with: {id: p1, card: ada, shop: s, cents: 100}, expect: {features: {shop.largest: null, ratio: null}}}
      - {send: payment, with: {id: p2, card: ada, shop: s, cents: 300}, expect: {features: {shop.largest: 100, ratio: 3}}}
