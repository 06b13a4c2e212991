# An app of edition 2 with roles, a named list, stops and a ranking.
since: 0.4.0

{{define "transfer"}}'{"id":"t{{.}}","at":"{{hour .}}","sender":"a{{mod . 5}}","receiver":"a{{mod . 3}}","cents":{{add 1000 .}},"domain":"
  {{- if eq (mod . 10) 9}}RISKY{{else}}other{{end}}.example"}'{{end}}
{{define "round"}}
  {{- range $i := 10}}
  - {call: AppService/SendEvents, with: {app: market, event: transfer, waitAll: true, events: [{{template "transfer" (add $ $i)}}]}}
  {{- end}}
  - run: app send market chargeback '[{"transfer":"t{{$}}","at":"{{hour $}}"},{"transfer":"t{{add $ 11}}","at":"{{hour (add $ 11)}}"}]'
  - run: app list market domains --add '{"key":"{{$}}.example","risk":1}'
  - run: app rank market home '{"id":"list{{$}}","visitor":"bob"}' --fresh
    want: {items: [{key: stove}]}
  - run: app send market click '{"list":"list{{$}}","item":"stove"}'
{{end}}

sealed:
  - run: app apply ${files}/market.yaml --wait
  - run: app list market domains --add '{"key":"risky.example","risk":9}'
  - run: app send market view '{"visitor":"ada","item":"tent"}' --wait
  - run: app send market view '{"visitor":"ada","item":"stove"}' --wait
  - run: app send market view '{"visitor":"bob","item":"tent"}' --wait
  # The trainer samples no decline that is older than these, so the ids of the others have only a record's position.
  {{- range $i := 12}}
  - run: app send market transfer '{"id":"d{{$i}}","at":"{{hour 200}}","sender":"d{{$i}}","receiver":"d","cents":2}' --wait
  {{- end}}
  {{template "round" 0}}

logged: {{template "round" 10}}

ask:
  - run: app list market domains
  - run: app get market account a0 a1 --at {{hour 20}}
  - run: app get market item stove
  {{- range $id := (words "t0 t4 t9 t11 t16 list0 list10")}}
  - {call: AppService/ExplainDecision, with: {app: market, id: {{$id}}}}
  {{- end}}
  - {call: ReviewService/ListCases, with: {source: app/market}}
  - when: now
    call: AppService/SendEvents
    with: {app: market, event: transfer, events: [{{template "transfer" 4}}, {{template "transfer" 19}}]}
  - when: now
    run: app rank market home '{"id":"list0","visitor":"bob"}' --fresh
  - sql: SELECT * FROM market_transfer_decisions WHERE id IN ('t4', 't19') ORDER BY id

then:
  - {run: app rollback market 1, want: {unchanged: true, version: 1}}
  {{template "round" 20}}
  - run: app send market chargeback '{"transfer":"t6","at":"{{hour 30}}"}'
  - {call: AppService/ExplainDecision, with: {app: market, id: t29}, want: {decision: {rule: listed}}}
  - {call: AppService/DeleteEntity, with: {app: market, entity: account, key: a4}}

finally:
  - {run: app get market account a1, want: {features: {sent: 6, frauds: 3}}}
  - {run: app get market item stove, want: {features: {clicks: 3}}}
  - {call: AppService/ExplainDecision, with: {app: market, id: t4}, fails: "404"}
  - call: AppService/GetAppStats
    with: {app: market}
    want: {decisions: [{total: {count: "42", labels: [{positives: "6"}]}}]}
