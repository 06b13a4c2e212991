# A topic, a subscription with acknowledged and leased messages, and views.
since: 0.2.0
cluster: true

{{define "orders"}}
    call: TopicService/Publish
    with:
      topic: orders
      batchId: "{{.}}"
      messages:
      {{- range $i := 6}}
        - {key: "{{$i}}", text: "{{$}}-{{$i}}", headers: {event-time: "{{hour (add $i (mul 24 $))}}"}}
      {{- end}}
{{- end}}

sealed:
  - run: topic create orders
  - run: subscription create billing --stream=orders --from=beginning --lease=1s
  - run: view create large --from=beginning 'SELECT key, value FROM probe_append WHERE value % 50 = 0 AND value > 0'
  - run: >-
      view create daily --from=beginning --window=24h --settle=100ms --idle=1h
      'SELECT :window_start AS day, count(*) AS orders FROM orders'
  - {{template "orders" 0}}
  - run: consume billing --wait=20s --max=4

logged:
  - {{template "orders" 1}}
  - call: TopicService/Publish
    with: {topic: orders, producer: till, messages: [{sequence: 1, key: "0", text: till, headers: {event-time: "{{hour 30}}"}}]}
  - run: consume billing --wait=20s --max=3
  - {call: SubscriptionService/Pull, with: {subscription: billing, maxMessages: 1, wait: 3s}, await: {messages: [{}]}}
  - {sql: SELECT count(*) AS n FROM large, await: [{n: 4}]}
  - {sql: SELECT count(*) AS n FROM daily, await: [{n: 1}]}

ask:
  - run: topic ls
  - sql: SELECT * FROM orders ORDER BY data
  - sql: SELECT * FROM large ORDER BY data
  - {when: now, sql: SELECT * FROM daily ORDER BY data}
  - when: now {{template "orders" 1}}

then:
  - {call: SubscriptionService/GetSubscription, with: {subscription: billing}, want: {status: {acked: "7", lag: "6"}}}
  - {{template "orders" 2}}
  - run: consume billing --wait=20s --max=12

finally:
  - {call: SubscriptionService/GetSubscription, with: {subscription: billing}, want: {status: {acked: "19", lag: null}}}
  - {sql: "SELECT count(*) AS n, count(DISTINCT data) AS different FROM large", await: [{n: 6, different: 6}]}
  - {sql: "SELECT data ->> 'orders' AS orders FROM daily ORDER BY data LIMIT 2", await: [{orders: 6}, {orders: 7}]}
