# Snapshots, sends, streams, rejections, reminders and dead letters. The kind counter is in ../main.go.
since: 0.1.0
cluster: true

{{define "appends"}}
  - publish:
    {{- range $i := 70}}{{$v := add $i $}}
      - {grain: probe/a, type: Append, id: "{{$v}}", json: {value: {{$v}}, to: "{{mod $v 4}}", amount: 2}}
    {{- end}}
      - {grain: probe/a, type: Announce, id: "announce {{$}}", json: {value: {{$}}, times: 2}}
      - {grain: counter/a, type: Append, id: "{{$}}", json: {}}
{{end}}

sealed:
  {{template "appends" 100}}
  - publish:
      - {grain: probe/clock, type: Remind, id: "1", json: {value: 1, afterMicros: 1}}
      - {grain: probe/clock, type: Remind, id: "2", json: {value: 2, afterMicros: 7200000000}}
      - {grain: probe/clock, type: Remind, id: "3", json: {value: 3, afterMicros: 7200000000}}
      - {grain: probe/clock, type: Remind, id: "4", json: {value: 4, everyMicros: 864000000000}}
      - {grain: counter/sealed, type: Append, id: "1", json: {}}
  - {call: EventService/Publish, with: {events: [{grain: counter/sealed, type: Forget, id: "2", json: {}}]}}
  - &question
    call: EventService/Ask
    with: {event: {grain: probe/asked, type: Question, id: "1", json: {value: 5, to: other}}}

logged:
  {{template "appends" 200}}
  - publish: [{grain: probe/clock, type: Forget, id: "5", json: {value: 3}}]
  - call: EventService/Publish
    with:
      events:
        - {grain: counter/logged, type: Forget, id: "1", json: {}}
        - {grain: probe/rejected, type: Append, id: "1", json: {value: 0}}

ask:
  - {call: GrainService/List, with: {kind: probe, prefix: a}}
  - {call: GrainService/Get, with: {grain: probe/a}}
  - {call: GrainService/Get, with: {grain: probe/1}}
  - {call: GrainService/Get, with: {grain: counter/a}, omit: [logicVersion]}
  - history: probe/a
  - history: probe/rejected
  - history: counter/a
  - history: probe/clock
  - {when: now, call: GrainService/ListReminders, with: {kind: probe}}
  - {call: DeadLetterService/List, with: {kind: counter}}
  - {call: DeadLetterService/Get, with: {grain: counter/sealed, seq: 2}}
  - {<<: *question, when: now}
  - when: now
    call: EventService/Publish
    with:
      events:
        - {grain: probe/a, type: Append, id: "100", json: {value: 100, to: "0", amount: 2}}
        - {grain: probe/a, type: Append, id: "269", json: {value: 269, to: "1", amount: 2}}
  - {since: 0.2.0, sql: "SELECT key, _seq, balance FROM probe WHERE key != 'clock' ORDER BY key"}

recovered: # the crash came between the two turns
  - {call: GrainService/Get, with: {grain: counter/receiver}, await: {seq: "1", state: {value: "7"}}}

then:
  {{template "appends" 300}}
  - {call: GrainService/Get, with: {grain: probe/a}, want: {seq: "213", state: {balance: "-420"}}}
  - {call: GrainService/Get, with: {grain: probe/1}, await: {seq: "54", state: {balance: "108"}}}
  - {call: GrainService/Get, with: {grain: counter/a}, want: {logicVersion: 2, state: {count: "12"}}}
  - {run: deadletter retry --all counter --yes, want: [{outcome: folded}, {outcome: folded}]}
  - {call: GrainService/Get, with: {grain: counter/sealed}, want: {seq: "3", state: {count: null}}}
  - {run: replay probe --exit-code, want: {differingEvents: 0, failedGrains: 0, incompleteGrains: 0}}

finally:
  - {call: DeadLetterService/List, with: {kind: counter}, want: {deadLetters: null}}
  - when: now
    call: GrainService/Get
    with: {grain: probe/clock}
    await: {state: {reminded: ["1", "2"], unexpected: null, early: null}}
  - when: later # a periodic reminder fires once for the whole gap
    call: GrainService/Get
    with: {grain: probe/clock}
    await: {state: {reminded: ["1", "2", "4"], unexpected: null, early: null}}
