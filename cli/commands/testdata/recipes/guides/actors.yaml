A first actor:
  tests:
    a new key:
      - {call: wallet.withdraw, key: ada, with: {cents: 1}, expect: {refused: insufficient funds}}
      - {get: wallet, key: ada, expect: {state: {balance: 0}}}
