# Accounts and merchants, with the fraud policy and a trained model.
since: 0.1.0

{{define "charge"}}
      - grain: account/{{mod . 8}}
        type: Charged
        id: "c{{.}}"
        time: "{{hour .}}"
        json:
          transactionId: "c{{.}}"
          merchant: "{{mod . 3}}"
          amountCents: {{if mod . 5}}{{add 1000 .}}{{else}}{{add 91000 .}}{{end}}
{{- end}}
{{define "authorize"}}
    call: EventService/Ask
    with:
      format: STATE_FORMAT_JSON
      event:
        grain: account/0
        type: Authorize
        id: "{{.}}"
        time: "{{hour 400}}"
        json: {transactionId: "{{.}}", merchant: "{{.}}", amountCents: 90000}
{{- end}}

sealed:
  - {since: 0.2.0, run: "fraud policy apply ${files}/policy.json"}
  - publish:
    {{- range $i := 320}}{{template "charge" $i}}
      - grain: account/{{mod $i 8}}
        type: Labelled
        id: "l{{$i}}"
        time: "{{hour $i}}"
        json:
          transactionId: "c{{$i}}"
          merchant: "{{mod $i 3}}"
          fraud: {{eq (mod $i 5) 0}}
          {{if not (since "0.2.0")}}chargedAtMicros: {{add 1577836800000000 (mul $i 3600000000)}}{{end}}
    {{- end}}
  - {since: 0.2.0, call: GrainService/ListReminders, with: {kind: granary.trainer}, await: {reminders: null}}

logged:
  - publish: {{range $i := 16}}{{template "charge" (add 320 $i)}}{{end}}
  - since: 0.2.0
    publish: [{grain: account/1, type: Refunded, id: r, json: {refundId: r, transactionId: c321, merchant: "0", amountCents: 5}}]
  - {since: 0.2.0, call: GrainService/ListReminders, with: {kind: granary.trainer}, await: {reminders: null}}
  - {{template "authorize" "1"}}

ask:
  - {call: GrainService/Get, with: {grain: account/1}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: merchant/0}, omit: [logicVersion]}
  - history: account/0
  - history: merchant/1
  - {call: GrainService/Query, with: {grain: account/2, type: Profile, json: {}, atSeq: 50}, omit: [logicVersion]}
  - when: now {{template "authorize" "1"}}
  - {since: 0.2.0, when: now, run: fraud model}
  - {since: 0.2.0, run: fraud explain account/0 1}
  - {since: 0.2.0, run: fraud explain account/0 c8 --all}
  - {since: 0.2.0, sql: "SELECT key, _seq, count, cents, max_cents FROM account ORDER BY key"}
  - {since: 0.2.0, sql: "SELECT * FROM account_events WHERE key = '1' AND seq % 30 = 1 ORDER BY seq"}
  - {since: 0.2.0, sql: "SELECT merchant, count(*), sum(amount_cents), max(event_time) FROM account_charged GROUP BY 1"}
  - {since: 0.2.0, sql: "SELECT count(*) FROM fraud_alerts"}

then:
  - publish: {{template "charge" 336}}
  - {call: GrainService/Get, with: {grain: account/0}, want: {state: {count: "43"}}}
  - {call: GrainService/Get, with: {grain: merchant/0}, await: {state: {count: "113"}}}
  - {since: 0.2.0, run: fraud explain account/0 1, save: {model: decision.modelVersion}}
  - since: 0.2.0 {{template "authorize" "blocked"}}
    want: {json: {outcome: OUTCOME_DECLINE, modelVersion: "${model}", policyVersion: "1", degraded: null}}
  - {run: replay account, want: {failedGrains: 0, incompleteGrains: 0}}
