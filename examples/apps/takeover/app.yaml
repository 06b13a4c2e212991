# Challenges or denies logins that look like an account takeover.
app: logins

events:
  login:
    fields: {id: string, at: time, user: string, ip: string, device: string, country: string, password_ok: bool}
    id: id
    time: at
    store: declared  # other members, such as a password, are not stored
  report: {fields: {login: string, was_me: bool}}  # the user's answer to "Was this you?"

labels:
  takeover: {of: login, by: report.login, value: "!was_me", after: 3d}

entities:
  user:
    key: user
    features:
      failures: {count: login, over: 15m, where: "!password_ok"}
      home: {top: login.country, over: 90d, where: password_ok}
      devices: {last: login.device, n: 10, where: password_ok}
      idle: {since_last: login, ahead: 0s, where: password_ok}
  ip:
    key: ip
    ttl: 30d
    features:
      users: {distinct: login.user, over: 1h}
      failures: {count: login, over: 1h, where: "!password_ok"}
      takeovers: {count: takeover, over: 30d}

derive:
  abroad: country != user.home
  new_device: "!(device in user.devices)"

models:
  risk: {learn: takeover, shadow: true}  # compare it with the rules before it may decide

decide:
  login:
    entity: user
    rules:
      - {name: stuffing, when: ip.users >= 10, then: deny}
      - {name: guessing, when: user.failures >= 5, then: deny}
      - {name: model, when: risk > 0.5, then: challenge, shadow: true}
      - {name: stranger, when: has(new_device) && new_device && abroad, then: challenge}
    otherwise: allow
    blocked: deny

tests:  # granary app test app.yaml
  a new device is challenged only abroad:
    - {send: login, with: {user: ada, ip: a, device: phone, country: SE, password_ok: true}, expect: {outcome: allow}}
    - {send: login, with: {user: ada, ip: a, device: laptop, country: SE, password_ok: true}, expect: {outcome: allow}}
    - {send: login, with: {user: ada, ip: a, device: phone, country: BR, password_ok: true}, expect: {outcome: allow}}
    - {send: login, with: {user: ada, ip: a, device: tablet, country: BR, password_ok: true}, expect: {outcome: challenge}}
  five wrong passwords lock a user out for 15 minutes:
    - {send: login, with: {user: ada, ip: a, password_ok: false}, repeat: 5, expect: {outcome: allow}}
    - {send: login, with: {user: ada, ip: a, password_ok: true}, expect: {outcome: deny, rule: guessing}}
    - {send: login, with: {user: ada, ip: a, password_ok: true}, after: 15m, expect: {outcome: allow}}
  the eleventh user from one address is denied:
    - {send: login, with: {user: u$n, ip: 203.0.113.7, password_ok: false}, repeat: 10, expect: {outcome: allow}}
    - {send: login, with: {user: ada, ip: 203.0.113.7, password_ok: false}, expect: {outcome: deny, rule: stuffing}}
  the model does not decide yet:
    - {send: login, with: {user: ada, ip: a, password_ok: true}, scores: {risk: 0.9}, expect: {outcome: allow, shadow: challenge}}
