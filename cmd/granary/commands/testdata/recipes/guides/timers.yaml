Declare the timer:
  tests:
    a new key:
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 30m, expect: {outcome: remind, failed: []}}
    a payment overtakes its order:
      - {send: payment, with: {order: o1, user: ada}}
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 30m, expect: {rule: paid}}
Declare the timer (2):
  tests:
    a new key:
      - {send: order, with: {order: o1, user: ada}}
      - {fired: unpaid, after: 10s, expect: {outcome: remind, failed: []}}
