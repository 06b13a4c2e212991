# Redacted history, an erasure that has failed, and the verdicts of a case.
since: 0.9.0
cluster: true

{{define "visit"}}{{$w := words .}}{{/* id, patient and doctor */ -}}
  app send clinic visit '{"id":"{{index $w 0}}","patient":"{{index $w 1}}","doctor":"{{index $w 2}}","email":"
  {{- index $w 1}}@example.com","cents":2000}' --wait
{{- end}}
{{define "cases"}}
    call: ReviewService/ListCases
    with: {source: app/clinic, key: eve}
{{- end}}

sealed: # these erasures have rewritten the segments
  - run: app apply ${files}/clinic.yaml --wait
  - run: {{template "visit" "v1 ada house"}}
  - run: {{template "visit" "v2 bob house"}}
  - run: {{template "visit" "v3 bob grey"}}
  - run: {{template "visit" "v4 bob quinn"}}
  - run: {{template "visit" "v5 eve house"}}
  - run: {{template "visit" "v6 kim house"}}
  - run: app delete clinic patient ada --yes
  - run: app delete clinic doctor grey --yes
  - await: {cases: [{}]} {{template "cases"}}
    save: {verdicts: cases.0.name}
  - {call: ReviewService/MarkCase, with: {name: "${verdicts}", state: STATE_FRAUD, note: first}}

logged: # the segments still have what these have erased
  - run: app delete clinic doctor quinn --yes
  - run: app call clinic reminder/next keep '{"patient":"kim"}'
  - {run: app delete clinic patient kim --yes, fails: ERASURE_INCOMPLETE}
  - {call: ReviewService/MarkCase, with: {name: "${verdicts}", state: STATE_GENUINE, note: second}}

ask:
  - sql: SELECT id, patient, doctor, email FROM clinic_visit ORDER BY id
    want: [{id: v2, doctor: house}, {id: v3, doctor: null}, {id: v4, doctor: null}, {id: v5, doctor: house}]
  - sql: SELECT * FROM clinic_visit_decisions ORDER BY id
  - run: app get clinic doctor house
    want: {features: {visits: 4, emails: [eve@example.com, bob@example.com]}}
  - run: app explain clinic v3
  - run: app explain clinic v4
  - {call: GrainService/History, with: {grain: granary.entity/clinic/patient/bob}}
  - {call: GrainService/History, with: {grain: granary.entity/clinic/doctor/house}}
  - {call: ReviewService/ListCases, with: {source: app/clinic}}
  - {call: ReviewService/GetCase, with: {name: "${verdicts}"}, want: {verdicts: [{}, {}]}}
  - call: AppService/ListErasures
    with: {app: clinic}
    omit: [records, reported, restored] # a restore makes another attempt
    want: {erasures: [{entity: patient}]}
  - when: now # a retry does not bring the key back
    run: {{template "visit" "v1 ada house"}}
    want: {accepted: 0}
  - when: now
    run: {{template "visit" "v4 bob quinn"}}
    want: {accepted: 0}

then:
  - run: app call clinic reminder/next keep '{"patient":null}'
  - run: app delete clinic patient kim --yes
  - run: app retract clinic visit v4 --yes
  - run: {{template "visit" "v7 ada house"}}
  - {call: ReviewService/MarkCase, with: {name: "${verdicts}", state: STATE_FRAUD, note: third}}

finally:
  - {call: AppService/ListErasures, with: {app: clinic}, want: {erasures: null}}
  - {run: app get clinic patient ada bob, want: [{features: {visits: 1}}, {features: {visits: 2}}]}
  - run: app get clinic doctor house
    want: {features: {visits: 5, emails: [ada@example.com, eve@example.com, bob@example.com]}}
  - call: ReviewService/GetCase
    with: {name: "${verdicts}"}
    want: {verdicts: [{note: first}, {note: second}, {note: third}]}
