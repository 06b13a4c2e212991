# Scripted actors, with a call between two, an event, and a timer.
since: 0.8.0
cluster: true

sealed:
  - run: app apply ${files}/bank.yaml --wait
  - run: app call bank wallet/ada deposit '{"cents":500}' --id 1
  - run: app call bank wallet/bob forward '{"to":"ada","cents":5}' --id 2

logged:
  - run: app call bank wallet/eve deposit_later '{"cents":7}' --id 3
  - run: app send bank sale '{"id":"s1","user":"ada","cents":100}' --wait
  - {run: app get bank user ada, await: {features: {receipts: 1}}}

ask:
  - run: app actor bank wallet/ada
  - run: app actor bank wallet/ada --at-seq 1
  - run: app actor bank wallet/ada --calls
  - {when: now, run: app actor bank wallet/eve}
  - when: now
    run: app call bank wallet/bob forward '{"to":"ada","cents":5}' --id 2

then:
  - {run: app rollback bank 1, want: {unchanged: true}}
  - run: app call bank wallet/bob forward '{"to":"ada","cents":5}' --id 4
    want: {result: 410}
  - run: app send bank sale '{"id":"s2","user":"ada","cents":100}' --wait

finally:
  - {run: app get bank user ada, await: {features: {receipts: 2}}}
  - {run: app actor bank wallet/eve, await: {state: {balance: 7}}}
