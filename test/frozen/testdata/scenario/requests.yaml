# HTTP requests of actors. The type carrier says how the mock treats each id. Ten years later, all have timed out.
since: 0.9.0
cluster: true

{{define "shipped"}}{results: 1, errors: 0, echo: {request: "PUT /parcels/7?fast=true 2 box%5Bgrams%5D=500"}}{{end}}
{{define "failed"}}{results: 0, errors: 1}{{end}}

sealed:
  - run: app apply ${files}/post.yaml --wait
  - run: app call post parcel/done ship
  - run: app call post parcel/waiting ship

logged:
  - run: app call post parcel/waiting-canceled ship
  - {run: app actor post parcel/done, await: {state: {{template "shipped"}}}}
  - {run: app actor post parcel/waiting-canceled, await: {requests: [{failure: HTTP 500 Internal Server Error}]}}

ask:
  - run: app actor post parcel/done --calls
  - {when: now, run: app actor post parcel/waiting}
  - when: now
    sql: SELECT * FROM post_pending WHERE key != 'interrupted' ORDER BY key
    want: [{kind: request}, {kind: request}]

last:
  - run: app call post parcel/interrupted ship

recovered:
  - {when: now, run: app actor post parcel/interrupted, await: {state: {{template "shipped"}}}}
  - {when: later, run: app actor post parcel/interrupted, await: {state: {{template "failed"}}}}

then:
  - run: app call post parcel/waiting-canceled cancel
  - {run: app actor post parcel/waiting-canceled, await: {state: {{template "failed"}}}}
  - run: app call post parcel/open ship
  - {run: app actor post parcel/open, await: {state: {{template "shipped"}}}}

finally:
  - {when: now, run: app actor post parcel/waiting, await: {state: {{template "shipped"}}}}
  - {when: later, run: app actor post parcel/waiting, want: {state: {{template "failed"}}}}
  - run: app call post parcel/last ship
  - {when: now, run: app actor post parcel/last, await: {state: {echo: {served: [interrupted, last, open, waiting]}}}}
  - {when: later, run: app actor post parcel/last, await: {state: {echo: {served: [last, open]}}}}
  - {sql: "SELECT count(*) AS n FROM post_parcel WHERE results + errors = 1", want: [{n: 6}]}
  - {sql: "SELECT count(*) AS n FROM post_pending", want: [{n: 0}]}
