# A webhook source, labels with amounts, pinned items and an app's retention policy.
since: 0.6.0

{{define "webhook"}}{{/* sells a tent, and refunds a part of the first sale */}}
  {{- $sale := printf `{"type":"sold","id":"%d","at":%q,"card":"ada","item":"tent","cents":%d}` . (hour .) (add 1000 .)}}
  {{- $refund := printf `{"type":"refunded","id":"r%d","at":%q,"sale":"0","cents":30,"total":%d}` . (hour .) (mul 30 (add . 1))}}
  {{- $body := printf "[%s,%s]" $sale $refund}}
    call: SourceService/SendToSource
    with: {app: kiosk, source: shop, body: {{base64 $body}}, headers: {X-Shopify-Hmac-Sha256: {{hmac "example" $body}}}}
{{- end}}

sealed:
  - run: app apply ${files}/kiosk.yaml --wait
  - run: retention set --app kiosk --max-age 400d
  - {call: SourceService/SetSourceSecrets, with: {app: kiosk, source: shop, secrets: [example]}}
  - await: {} {{template "webhook" 0}}
  - run: app list kiosk promoted --add '{"key":"pinned","position":1}'

logged:
  - {{template "webhook" 1}}

ask:
  - when: now {{template "webhook" 0}}
  - run: app get kiosk card ada
  - run: app explain kiosk 0 --event sale
  - sql: SELECT cents, outcome, card_sales FROM kiosk_sale_decisions ORDER BY cents
  - sql: SELECT total(cents) FROM kiosk_refund

then:
  - {run: app rollback kiosk 1, want: {unchanged: true}}
  - want: {accepted: 2} {{template "webhook" 2}}
  - call: SourceService/SendToSource
    with: {app: kiosk, source: shop, body: {{base64 "{}"}}, headers: {X-Shopify-Hmac-Sha256: {{hmac "wrong" "{}"}}}}
    fails: SIGNATURE_INVALID
  - run: app rank kiosk home '{"card":"ada"}' --fresh
    want: {items: [{key: pinned}, {key: tent}]}

finally:
  - {run: app get kiosk card ada, want: {features: {sales: 3, kept: 2, parts: 90, totals: 90}}}
