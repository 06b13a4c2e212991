# Retractions, undone imports, a pinned model and a catalogue.
since: 0.5.0

{{define "import"}}import app depot order ${files}/orders-{{.}}.csv --history --label-delay=1h{{end}}
{{define "order"}}app send depot order '{"id":"{{.}}","at":"{{hour 1}}","buyer":"ada","cents":{{.}}}' --wait{{end}}
{{define "preview"}}
    call: AppService/PreviewEvent
    with: {app: depot, event: order, json: '{"id":"preview","at":"{{hour 1}}","buyer":"nobody","cents":4100}'}
{{- end}}
{{define "items"}}
    call: AppService/Rank
    with: {app: depot, event: home, json: '{"buyer":"eve"}', fresh: true}
{{- end}}

sealed:
  - run: app apply ${files}/depot.yaml --wait
  - run: {{template "import" 1}}
  - await: {decision: {scores: [{}]}} {{template "preview"}}
  - {run: "app apply ${files}/depot-pinned.yaml --wait", await: {active: true}}
  - run: {{template "order" 100}}
  - run: {{template "order" 200}}
  - run: {{template "order" 900}}
  - run: app label depot fraud 100
  - run: app label depot fraud 200
  - run: import app depot catalog ${files}/catalog-1.csv

logged:
  - run: app retract depot order 900 --yes
  - run: app retract depot fraud_label 100 --yes
  - run: {{template "import" "kept"}}
  - run: {{template "import" "wrong"}}
    save: {import: importId}
  - run: import undo ${import} --yes
  - run: import app depot catalog ${files}/catalog-2.csv --complete
  - await: {ranking: {items: [{key: stove}, {key: tent}]}} {{template "items"}}

ask:
  - when: now # a retry does not bring it back
    run: {{template "order" 900}}
  - run: app get depot buyer ada bob
  - {call: AppService/ExplainDecision, with: {app: depot, event: order, id: "900"}}
  - run: import ls --limit 4
  - await: {decision: {scores: [{training: "1"}]}} {{template "preview"}}

then:
  - {run: import ls --limit 4, save: {delisting: 1.id, kept: 3.id}}
  - await: {ranking: {items: [{key: stove}, {key: tent}]}} {{template "items"}}
  - run: app retract depot order 200 --yes
  - run: {{template "import" "wrong"}} # the undo has freed their ids
  - run: import undo ${kept} --yes
  - run: import undo ${delisting} --yes
  - run: {{template "import" 2}}

finally:
  - run: app get depot buyer ada bob
    want: [{features: {orders: 1, largest: 100, frauds: 0}}, {features: {orders: 2, largest: 5000, frauds: 2}}]
  - await: {ranking: {items: [{key: lamp}, {key: tent}, {key: stove}]}} {{template "items"}}
  - want: {decision: {scores: [{training: "1"}]}} {{template "preview"}}
