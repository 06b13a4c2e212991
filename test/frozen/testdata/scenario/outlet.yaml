# Aliases, lines, refunds, merged feeds and timers.
since: 0.7.0

{{define "order"}}
  - run: app send outlet order '{"id":"o{{.}}","at":"{{hour (mul 24 .)}}","buyer":"ada","cents":1000,"items":[{"sku":"peg","units":8}]}' --wait
  - run: app send outlet charged '{"order":"o{{.}}","charge":"ch{{.}}"}' --wait
  # The first label names the previous order by its alias, and the second waits for the next.
  - run: app send outlet update '{"id":"d{{.}}","at":"{{hour (mul 24 .)}}","charge":"ch{{add . -1}}","status":"disputed"}' --wait
  - run: app send outlet update '{"id":"f{{.}}","at":"{{hour (mul 24 (add . 1))}}","charge":"ch{{add . 1}}","status":"flagged"}' --wait
{{end}}
{{define "feeds"}}{{/* two paused feeds whose events alternate in time, although all payouts are published first */}}
  {{- range $i, $event := (words "payout login")}}
  - run: topic create {{$}}_{{$event}}
  - run: subscription create {{$}}_{{$event}} --stream {{$}}_{{$event}} --app=outlet --event {{$event}} --paused
  - call: TopicService/Publish
    with:
      topic: {{$}}_{{$event}}
      batchId: backlog
      messages:
      {{- range $pair := 3}}
        - {key: {{$}}, text: '{"user":"{{$}}","at":"{{hour (add (mul 2 $pair) (add 1 (mul -1 $i)))}}"}'}
      {{- end}}
  {{- end}}
{{end}}

sealed:
  - run: app apply ${files}/outlet.yaml --wait
  {{template "order" 0}}
  - run: app send outlet order '{"id":"approved","at":"{{hour 0}}","buyer":"approved","cents":1000}' --wait
  - run: app send outlet order '{"id":"declined","at":"{{hour 0}}","buyer":"declined","cents":9000}' --wait
  {{- range $id := (words "approved declined")}}
  - run: app send outlet update '{"id":"{{$id}}","at":"{{hour 1}}","charge":"{{$id}}","status":"refunded","cents":30}' --wait
  {{- end}}

logged:
  {{template "order" 1}}
  - run: app send outlet cart '{"user":"fired"}'
  - {sql: SELECT user FROM outlet_idle, await: [{user: fired}]}
  - run: app send outlet visit '[{"user":"waiting"},{"user":"cancelled"}]' --wait
  - run: app send outlet login '{"user":"cancelled"}' --wait
  {{template "feeds" "running"}}
  - run: subscription resume running_payout running_login
  - {run: app get outlet user running, await: {features: {logins: 3, payouts: 3}}}
  {{template "feeds" "paused"}}
  - run: app send outlet cart '{"user":"held"}' # by the paused feeds
  - {call: AppService/GetAppStats, with: {app: outlet}, await: {timers: {due: "1"}}}

ask:
  - run: app get outlet buyer ada approved declined
  - run: app get outlet product peg
  - run: app explain outlet ch0
  - sql: SELECT user, at FROM outlet_idle
  - sql: SELECT user, user_logins, user_payouts FROM outlet_payout_decisions ORDER BY at

then:
  {{template "order" 2}}
  - {run: app get outlet buyer ada, await: {features: {spent: 3000, frauds: 2, flags: 2}}}
  - run: subscription resume paused_payout paused_login
  - sql: SELECT user_logins AS logins FROM outlet_payout_decisions WHERE user = 'paused' ORDER BY at
    await: [{logins: 1}, {logins: 2}, {logins: 3}]
  - run: app retract outlet order ch0 --yes
  # The refund of a declined order frees no room, once this feature of 0.8.0 has been backfilled.
  - run: app apply ${files}/outlet-freed.yaml --wait --yes

finally:
  - {run: app get outlet buyer approved declined, want: [{features: {freed: 30}}, {features: {freed: 0, refunded: 30}}]}
  - {run: app get outlet product peg, want: {features: {units: 16}}}
  - {sql: SELECT user FROM outlet_idle ORDER BY user, await: [{user: fired}, {user: held}]}
  - {sql: SELECT user FROM outlet_gone, await: [{user: waiting}]}
