Declare the source:
  tests:
    a new key:
      - {get: customer, key: ada, expect: {features: {spent: 0}}}
      - {send: payment, with: {data: {object: {id: ch_1, customer: ada, amount: 900}}}}
      - {get: customer, key: ada, expect: {features: {spent: 900}}}
