Points:
  events: {payment: {fields: {card: string, domain: string}}}
  entities: {card: {key: card, features: {seen: {count: payment}}}}
  lists: {disposable: {type: string}}
  tests:
    a new key:
      - {send: payment, with: {card: ada, domain: mail.example}, expect: {outcome: approve, failed: []}}
    a regular card stays below the threshold:
      - {list: disposable, entries: [spam.example]}
      - {send: payment, with: {card: ada, domain: spam.example}, repeat: 21, expect: {points: 30, outcome: review}}
      - {send: payment, with: {card: ada, domain: spam.example}, expect: {points: 20, outcome: approve}}
Earlier decisions:
  events: {payment: {fields: {card: string, domain: string}}}
  decide: {payment: {rules: [{name: throwaway, when: domain == 'spam.example', then: decline}]}}
  tests:
    a new key:
      - {get: card, key: ada, expect: {features: {declines: 0, throwaway_age: null}}}
      - {send: payment, with: {card: ada, domain: spam.example}}
      - {send: payment, with: {card: ada, domain: mail.example}}
      - {get: card, key: ada, expect: {features: {declines: 1, throwaway_age: 2}}}
