# An erasure that the crash interrupts. It has deleted the event, so only its journaled scope leads to the email address.
since: 0.9.0
cluster: true

{{define "stay"}}app send ward stay '{"id":"stay of {{.}}","patient":"{{.}}","email":"{{.}}@example.com","bed":"b1"}' --wait{{end}}

sealed:
  - run: app apply ${files}/ward.yaml --wait
  - run: {{template "stay" "ada"}}
  - run: {{template "stay" "bob"}}
  - {run: app actor ward nurse/b1, await: {state: {stays: 2}}}

ask:
  - run: app get ward patient bob

last:
  - {call: AppService/DeleteEntity, with: {app: ward, entity: patient, key: ada}, detach: true}
  - {run: app get ward bed b1, await: {features: {patients: [bob]}}}
  - {call: AppService/ListErasures, with: {app: ward}, await: {erasures: [{phase: redacting copies}]}}

recovered:
  - {call: AppService/ListErasures, with: {app: ward}, await: {erasures: null}}
  - run: app actor ward nurse/b1 --calls
    want:
      - {args: {event: {patient: bob, email: bob@example.com}}, effects: ['publish {"email":"bob@example.com"}']}
      - {args: {event: {patient: null, email: null}}, effects: ['publish {"email":null}']}
  - {run: app get ward bed b1, want: {features: {stays: 2, patients: [bob]}}}
  - {sql: SELECT patient FROM ward_stay, want: [{patient: bob}]}
