The app:
  tests:
    a new key:
      - {call: account.pay_out, key: ada, with: {id: p1, cents: 1}, expect: {refused: not possible}}
    a refused payout is refunded:
      - {send: sale, with: {id: s1, seller: ada, cents: 900}}
      - {call: account.pay_out, key: ada, with: {id: p1, cents: 500}}
      - {respond: bank, status: 402, expect: {id: ada/p1}}
      - {get: account, key: ada, expect: {state: {balance: 900, payouts: {p1: refused by the bank}}}}
