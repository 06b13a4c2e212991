# History and messages that have expired.
since: 0.9.0
cluster: true

{{define "loan"}}app send library loan '{"id":"l{{.}}","reader":"ada","days":{{.}}}' --wait{{end}}
{{define "reader"}}granary.entity/library/reader/ada{{end}}

sealed:
  - run: app apply ${files}/library.yaml --wait
  - run: subscription create loans --stream=app.decisions/library --from=beginning
  - run: {{template "loan" 1}}
  - run: {{template "loan" 2}}
  - run: storage compact --wait # history expires up to a snapshot
  - run: retention set --app library --before 0s
  - run: {{template "loan" 3}}

logged:
  - run: {{template "loan" 4}}

ask:
  - {call: GrainService/Get, with: {grain: {{template "reader"}}, atSeq: 1}, fails: history before seq 3 has expired}
  - history: {{template "reader"}}
  - {sql: SELECT id FROM library_loan ORDER BY id, want: [{id: l3}, {id: l4}]}
  - {run: app get library reader ada, want: {features: {loans: 4, days: 10}}}
  - {run: app explain library l1, fails: UNKNOWN_DECISION}
  - run: app explain library l3
  - when: now # its id outlives the event
    run: {{template "loan" 1}}
    want: {accepted: 0}

then:
  - run: {{template "loan" 5}}
  - {run: consume loans --wait=20s --max=3, want: [{}, {}, {}]}

finally:
  - {run: app get library reader ada, want: {features: {loans: 5, days: 15}}}
  - {sql: SELECT id FROM library_loan ORDER BY id, want: [{id: l3}, {id: l4}, {id: l5}]}
  - call: SubscriptionService/GetSubscription
    with: {subscription: loans}
    want: {status: {acked: "3", expired: "2", lag: null}}
