Declare the timer:
  tests:
    a new key:
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 30m, expect: {outcome: remind, failed: []}}
      - {get: user, key: ada, expect: {features: {missed: 1}}}
    a payment overtakes its order:
      - {send: payment, with: {order: o1, user: ada}}
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 30m, expect: {rule: paid}}
      - {get: user, key: ada, expect: {features: {missed: 0}}}
Declare the timer (2):
  tests:
    a new key:
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 10s, expect: {outcome: remind, failed: []}}
