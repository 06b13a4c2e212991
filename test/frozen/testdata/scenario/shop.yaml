# An app with imports, a deleted key, and a backfill that the crash interrupts.
since: 0.3.0
cluster: true

{{define "order"}}app send shop order '{"id":"{{.}}","at":"{{hour .}}","user":"ada","cents":100}' --wait{{end}}

sealed:
  - run: app apply ${files}/shop.yaml --wait
  - run: import app shop order ${files}/shop-orders.csv --history
  - run: {{template "order" 10}}
  - run: {{template "order" 11}}
  - run: app send shop order '{"id":"d","at":"{{hour 11}}","user":"deleted","cents":1}' --wait

logged:
  - run: {{template "order" 12}}
  - run: {{template "order" 13}}
  - run: app delete shop user deleted --yes

ask:
  - {run: app get shop user ada imported deleted, omit: [version]}
  - run: app explain shop 13
  - {run: app explain shop d, fails: "exit "}
  - when: now
    run: {{template "order" 10}}
  - sql: SELECT id, at, user, cents, outcome, rule, user_orders FROM shop_order_decisions ORDER BY at

last:
  - {run: "app apply ${files}/shop-2.yaml --yes", want: {active: false}}

recovered:
  - {run: "app get shop user imported --at {{hour 3}}", await: {version: 2, features: {spent: 46}}}

then:
  - {when: now, run: "import app shop order ${files}/shop-orders.csv --history", want: {published: 0, alreadyImported: 4}}
  - {run: "import app shop order ${files}/shop-orders-more.csv --history", want: {published: 1, alreadyImported: 4}}
  - run: {{template "order" 14}}
    want: {decisions: [{rule: regular}]}

finally:
  - {run: app get shop user ada imported, want: [{features: {orders: 5}}, {features: {orders: 5}}]}
