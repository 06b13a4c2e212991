Declare the lists:
  tests:
    a new key:
      - {send: signup, with: {id: s1, user: ada, domain: mail.example, ip: 192.0.2.7}, expect: {outcome: approve, failed: []}}
    listed keys match:
      - {list: disposable, entries: [spam.example]}
      - {list: places, entries: {192.0.2.0/24: {country: BR}}}
      - {send: signup, with: {id: s1, user: eve, domain: Spam.Example, ip: 192.0.2.7}, expect: {matched: [throwaway, abroad]}}
