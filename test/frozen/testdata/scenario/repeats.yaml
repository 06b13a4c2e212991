# The amount of an attempt, which version 8 of account keeps to tell a repeat from another payment.
since: 0.9.0

{{define "authorize"}}
    call: EventService/Ask
    with:
      event:
        grain: account/repeated
        type: Authorize
        id: "{{.}}"
        time: "{{hour 400}}"
        json: {transactionId: attempt, merchant: repeated, amountCents: {{.}}}
{{- end}}

logged:
  - {{template "authorize" 100}}

ask:
  - {call: GrainService/Get, with: {grain: account/repeated}, omit: [logicVersion]}

then:
  - fails: already attempted {{template "authorize" 200}}
