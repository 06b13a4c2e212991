Erasing a person:
  tests:
    a new key:
      - {get: visitor, key: phone, expect: {features: {views: 0}}}
      - {send: login, with: {visitor: phone, user: ada}}
      - {get: user, key: ada, expect: {features: {cookies: [phone]}}}
