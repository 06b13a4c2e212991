# API keys, a revoked certificate, and a subscription's allowed consumers. The other topics call anonymously.
since: 0.9.0

{{define "fingerprint"}}{{range 16}}c0de{{end}}{{end}}

sealed:
  - {run: "auth key create root --role admin --certs-dir ${certs}", save: {root: token}}
  - run: auth key create reader --role read:app/bank --role read:stream/probe.values --rate 1000 --token ${root}
    save: {reader: token, readerID: id}
  - {run: "auth key create revoked --role read --token ${root}", save: {revoked: token, revokedID: id}}
  - run: subscription create private --stream=probe.values --allow-consumer key:reader --token ${root}

logged:
  - {run: "auth key create expiring --role read --expires 90d --token ${root}", save: {expiring: token}}
  - run: auth key revoke ${revokedID} --token ${root}
  - run: auth cert revoke {{template "fingerprint"}} --token ${root}

ask:
  - {run: "auth key ls --token ${root}", omit: [status]}
  - run: auth cert ls --token ${root}
  - run: auth whoami --token ${reader}
  - run: app get bank user ada --token ${reader}
  - {run: "app get shop user ada --token ${reader}", fails: PERMISSION_DENIED}
  - {run: "auth whoami --token ${revoked}", fails: revoked}
  - {when: now, run: "auth whoami --token ${expiring}"}
  - {when: now, run: "consume private --wait=1s --max=1 --token ${expiring}", fails: PERMISSION_DENIED}

then:
  - {when: later, run: "auth whoami --token ${expiring}", fails: expired}
  - {run: "auth key create next --role read --token ${root}", save: {next: token}}
  - run: auth key revoke ${readerID} --token ${root}

finally:
  - {run: "auth whoami --token ${next}", want: {principal: "key:next"}}
  - {run: "auth whoami --token ${reader}", fails: revoked}
  - run: auth key ls --token ${root}
    want: [{name: root}, {name: reader}, {name: revoked}, {name: expiring}, {name: next}]
