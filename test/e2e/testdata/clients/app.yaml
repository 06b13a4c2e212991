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
lists:
  sites: {type: string, columns: {rank: int, share: double, note: string}}
models:
  risk: {learn: bad, shadow: true}
decide:
  hit:
    entity: user
    rules:
      - {name: large, when: n > 9007199254740992, then: review}
      - {name: listed, when: "lists.sites['*'].rank > 0", points: 3}
      - {name: unknown, when: site in lists.sites, then: decline, shadow: true}
actors:
  counter: {file: counter.star, state: {n: 0}}
