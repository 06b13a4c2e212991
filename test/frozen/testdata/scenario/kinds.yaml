# The other built-in kinds.
since: 0.1.0

{{define "round"}}
  - publish:
    {{- range $i := 9}}
      - {grain: user/{{mod $i 3}}, type: Rated, id: "r{{$}}-{{$i}}", json: {product: "{{mod (add $i $) 5}}", halfStars: 9}}
    {{- end}}
      - {grain: user/0, type: Viewed, id: "v{{$}}", json: {product: seen}}
  - since: 0.2.0
    publish:
    {{- range $i := 12}}{{$at := hour (add $i (mul $ 12))}}
      - {grain: demand/tent, type: Sold, id: "{{$}}-{{$i}}", time: "{{$at}}", json: {units: {{add $i 1}}}}
      - {grain: monitor/m, type: Observed, id: "{{$}}-{{$i}}", time: "{{$at}}", json: {value: {{mul $i $i}}}}
      - {grain: instrument/i, type: Tick, id: "{{$}}-{{$i}}", time: "{{$at}}", json: {price: {{add $i 1}}, volume: 1}}
    {{- end}}
      - {grain: product/0, type: Categorized, id: "{{$}}", json: {categories: [camping]}}
      - {grain: feed/ada, type: Posted, id: "{{$}}", json: {post: "p{{$}}", author: bob, topic: tents}}
      - {grain: heartbeat/ada, type: Reading, id: "{{$}}", json: {bpm: 200}}
      - {grain: inbox/ada, type: Message, id: "{{$}}", json: {sender: bob, conversation: "c{{$}}", text: hi}}
      - {grain: portfolio/ada, type: Deposited, id: "{{$}}", json: {amount: 100}}
      - {grain: job/{{$}}, type: Start, id: "1", json: {owner: ada, parts: 1, timeoutSeconds: 3600}}
      - {grain: job/{{$}}, type: Report, id: "2", json: {part: 1}}
      - {grain: shipment/{{$}}, type: Booked, id: "1", time: "{{hour $}}", json: {lane: north, route: road}}
      - {grain: shipment/{{$}}, type: Delivered, id: "2", time: "{{hour (add $ 30)}}", json: {}}
{{end}}

sealed: {{template "round" 0}}
logged: {{template "round" 1}}

ask:
  - {call: GrainService/Get, with: {grain: user/0}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: product/1}, omit: [logicVersion]}
  - history: user/1
  - history: product/0
  - {since: 0.2.0, history: demand/tent}
  - {since: 0.2.0, history: monitor/m}
  {{- if since "0.2.0"}}
  - {call: GrainService/Get, with: {grain: instrument/i, atSeq: 20}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: feed/ada, atSeq: 2}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: inbox/ada, atSeq: 2}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: portfolio/ada}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: job/0, atSeq: 2}, omit: [logicVersion], when: now}
  - {call: GrainService/Get, with: {grain: shipment/1, atSeq: 2}, omit: [logicVersion]}
  - {call: GrainService/Get, with: {grain: lane/north}, omit: [logicVersion], when: now}
  {{- end}}

then:
  - publish:
      - {grain: user/0, type: Viewed, id: new, json: {product: seen}}
      - {grain: monitor/m, type: Observed, id: new, json: {value: 1}}
      - {grain: demand/tent, type: Sold, id: new, time: "{{hour 24}}", json: {units: 1}}
  - {call: GrainService/Get, with: {grain: user/0}, want: {state: {viewCount: "3"}}}
  - {call: GrainService/Get, with: {grain: product/seen}, await: {state: {viewCount: "3"}}}
  - {since: 0.2.0, call: GrainService/Get, with: {grain: monitor/m}, want: {state: {count: "25"}}}
