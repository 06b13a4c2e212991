app: tally
edition: 2
events:
  hit:
    fields: {user: string, site: string, n: int, at: time}
    time: at
labels:
  bad: {of: hit}
entities:
  user:
    key: user
    features:
      hits: {count: hit}
  site:
    key: site
    features:
      hits: {count: hit}
      largest: {max: hit.n}
decide:
  hit:
    entity: user
    rules:
      - {name: large, when: n > 9007199254740992, then: review}
