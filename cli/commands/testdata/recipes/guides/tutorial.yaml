5. Add a feature:
  before: |
    events: {payment: {fields: {card: string, device: string}}}
    entities:
      device:
        key: device
        features:
          payments: {count: payment, over: 1h}
    decide:
      payment:
        rules:  # the first match decides
          - {name: burst, when: device.payments > 9, then: review}
  tests:
    a new key:
      - {send: payment, with: {card: ada, device: d}, expect: {features: {device.cards_7d: 0}}}
      - {get: device, key: d, expect: {features: {cards_7d: 1}}}
6. Try a rule in the shadow:
  tests:
    a new key:
      - {send: payment, with: {card: c$n, device: d}, repeat: 2, expect: {matched: [], failed: []}}
      - {send: payment, with: {card: c3, device: d}, expect: {outcome: approve, shadow: decline}}
