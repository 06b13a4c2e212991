Aliases:
  tests:
    a new key:
      - {get: card, key: ada, expect: {features: {frauds: 0}}}
