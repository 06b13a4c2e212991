# An app of edition 1 with learnt and imported models, labels, lists and reviews.
since: 0.3.0

{{define "payment"}}'{"id":"h{{.}}","at":"{{hour .}}","card":"c{{mod . 7}}","shop":"s{{mod . 3}}","country":"NO","cents":
  {{- if mod . 8}}{{add 1000 .}}{{else}}{{add 91000 .}}{{end}}}'{{end}}
{{define "decide"}}{{/* a payment for each way to decide */}}
  - run: app send checkout payment '{"id":"learnt-{{.}}","at":"{{hour (add 400 .)}}","card":"c1","shop":"s1","country":"NO","cents":91200}' --wait
    want: {decisions: [{rule: learnt}]}
  - run: app send checkout payment '{"id":"imported-{{.}}","at":"{{hour (add 400 .)}}","card":"c2","shop":"s1","country":"AQ","cents":1200}' --wait
    want: {decisions: [{rule: imported}]}
  - run: app send checkout payment '{"id":"blocked-{{.}}","at":"{{hour (add 400 .)}}","card":"stolen","shop":"s1","country":"NO","cents":1200}' --wait
    want: {decisions: [{rule: block_list}]}
  - run: app send checkout payment '{"id":"allowed-{{.}}","at":"{{hour (add 400 .)}}","card":"trusted","shop":"s1","country":"AQ","cents":1200}' --wait
    want: {decisions: [{rule: allow_list}]}
{{end}}
{{define "preview"}}
    call: AppService/PreviewEvent
    with:
      app: checkout
      event: payment
      json: '{"id":"preview","at":"{{hour 500}}","card":"c1","shop":"s1","country":"NO","cents":91200}'
{{- end}}
{{define "case"}}
    call: ReviewService/ListCases
    with: {source: app/checkout, key: {{.}}}
{{- end}}

sealed:
  - run: app apply ${files}/checkout.yaml --wait
  {{- range $batch := 20}}
  - call: AppService/SendEvents
    with:
      app: checkout
      event: payment
      events: [{{range $i := 20}}{{template "payment" (add $i (mul $batch 20))}}, {{end}}]
  {{- end}}
  - call: AppService/SendEvents
    with:
      app: checkout
      event: chargeback
      batchId: history
      events: [{{range $i := 50}}'{"payment":"h{{mul $i 8}}","at":"{{hour (add 5 (mul $i 8))}}"}', {{end}}]
  - {run: app get checkout shop s0 s1 s2, await: [{features: {frauds: 17}}, {features: {frauds: 16}}, {features: {frauds: 17}}]}
  - await: {decision: {rule: learnt}} {{template "preview"}}

logged:
  - run: app block checkout card stolen
  - run: app allow checkout card trusted
  {{template "decide" 1}}
  {{template "decide" 2}}
  - await: {cases: [{}]} {{template "case" "imported-1"}}
    save: {case: cases.0.name}
  - {call: ReviewService/MarkCase, with: {name: "${case}", state: STATE_GENUINE}}
  - run: app send checkout chargeback '{"payment":"early","at":"{{hour 403}}"}' --wait
  - {call: AppService/ExplainDecision, with: {app: checkout, id: imported-1}, await: {labels: [{}]}}
  # Adding a model trains all models of the label, which leaves no training due that could change the preview.
  - run: app apply ${files}/checkout-2.yaml --wait
  - await: {decision: {scores: [{}, {}, {}, {}]}} {{template "preview"}}

ask:
  - run: app lists checkout
  - run: app history checkout
  - run: app get checkout card c0 stolen nobody --at {{hour 200}}
  - run: app get checkout card c1 --at {{hour 402}}
  - run: app get checkout shop s0 s1 --at {{hour 402}}
  {{- range $id := (words "h0 h201 learnt-1 imported-1 blocked-1 allowed-2")}}
  - {call: AppService/ExplainDecision, with: {app: checkout, id: {{$id}}}}
  {{- end}}
  - {{template "case" "learnt-1"}}
  - {{template "case" "imported-1"}}
  - when: now {{template "preview"}}
  - when: now
    call: AppService/SendEvents
    with: {app: checkout, event: payment, events: [{{template "payment" 0}}, {{template "payment" 399}}]}
  - sql: SELECT * FROM checkout_payment WHERE id IN ('h7', 'learnt-1') ORDER BY id
  - sql: SELECT * FROM checkout_payment_decisions WHERE id IN ('h8', 'h300', 'learnt-1', 'imported-2') ORDER BY id
  - sql: SELECT * FROM checkout_payment_features WHERE id IN ('h8', 'h300', 'imported-1') ORDER BY id
  - sql: SELECT shop, outcome, count(*), sum(cents), sum(card_payments) FROM checkout_payment_decisions GROUP BY 1, 2
  - sql: SELECT count(*), sum(fraud), sum(card_spent_30d), sum(shop_payments) FROM checkout_payment_features

then:
  - {run: app rollback checkout 2, want: {unchanged: true, version: 2}}
  - run: app unlist checkout card nobody # migrates the entries
  {{template "decide" 3}}
  - run: app send checkout payment '{"id":"early","at":"{{hour 402}}","card":"c4","shop":"s1","country":"NO","cents":1200}'
  {{- range $id := (words "h1 learnt-1 learnt-3")}}
  - run: app send checkout chargeback '{"payment":"{{$id}}","at":"{{hour 403}}"}'
  {{- end}}
  - save: {case: cases.0.name} {{template "case" "imported-2"}}
  - {call: ReviewService/MarkCase, with: {name: "${case}", state: STATE_FRAUD}}
  - run: app label checkout fraud h16 --false
  - await: {cases: [{state: STATE_FRAUD}]} {{template "case" "learnt-1"}}
  # A decline is no evidence of a genuine payment, although 0.3.0 did not mark it as stopped.
  - sql: SELECT stopped, fraud FROM checkout_payment_features WHERE id IN ('allowed-1', 'blocked-1') ORDER BY id
    want: [{stopped: 0, fraud: 0}, {stopped: 1, fraud: null}]
  - {run: app rollback checkout --wait, want: {version: 3, active: true}}
  - {run: app rollback checkout 1, want: {unchanged: true, version: 3}}

finally: # five frauds were added and one was withdrawn
  - {run: app get checkout shop s1, await: {features: {frauds: 20, payments: 146}}}
