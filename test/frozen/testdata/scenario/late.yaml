# Before 0.6.0, a shop's state could not count the payments before one that is over a day late. The working tree corrects
# that count in the training set, and leaves the journaled decision as it was.
since: 0.3.0

{{define "pay"}}'{"id":"{{.}}","at":"{{hour .}}","card":"{{.}}","shop":"shop","cents":1}'{{end}}

logged:
  - run: app apply ${files}/late.yaml --wait
  {{- range $i := 20}}
  - {call: AppService/SendEvents, with: {app: late, event: payment, waitAll: true, events: [{{template "pay" (mul $i 10)}}]}}
  {{- end}}
  - {call: AppService/SendEvents, with: {app: late, event: payment, waitAll: true, history: true, events: [{{template "pay" 25}}]}}
  - {call: AppService/SendEvents, with: {app: late, event: payment, waitAll: true, events: [{{template "pay" 26}}]}}

ask:
  - sql: SELECT id, shop_payments, _incomplete FROM late_payment_decisions WHERE id IN ('25', '26') ORDER BY id
  - since: 0.4.0 # a row that is marked as live keeps what its decision saw
    when: now
    sql: SELECT shop_payments, _incomplete FROM late_payment_features WHERE id = '26'

then:
  - {sql: "SELECT shop_payments, _incomplete FROM late_payment_features WHERE id = '25'", want: [{shop_payments: 3}]}
  - when: now # later, the cards might have expired with their payments
    sql: SELECT shop_payments, _incomplete FROM late_payment_features WHERE id = '25'
    want: [{shop_payments: 3, _incomplete: null}]
  - before: 0.4.0
    when: now
    sql: SELECT shop_payments, _incomplete FROM late_payment_features WHERE id = '26'
    want: [{shop_payments: 4, _incomplete: null}]
  - run: app send late payment {{template "pay" 27}} --wait
  - sql: SELECT shop_payments, _incomplete FROM late_payment_decisions WHERE id = '27'
    want: [{shop_payments: 5, _incomplete: null}]
