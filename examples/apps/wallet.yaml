# Wallets that hold and transfer money. Each wallet is an actor: it has its own state and runs one call at a time.
app: bank

actors:
  wallet:
    file: wallet.star                # its functions are the wallet's methods
    state: {balance: 0, holds: {}}   # the state of a new wallet

# granary app test runs these without a node. Each test starts with empty wallets.
tests:
  a deposit returns the new balance:
    - {call: wallet.deposit, key: ada, with: {cents: 500}, expect: {result: 500}}
    - {call: wallet.deposit, key: ada, with: {cents: 250}, expect: {result: 750}}
    - {call: wallet.deposit, key: ada, with: {cents: -1}, expect: {refused: positive integer}}

  a transfer moves money:
    - {call: wallet.deposit, key: ada, with: {cents: 500}}
    - {call: wallet.transfer, key: ada, with: {to: bob, cents: 200}, expect: {result: {ok: true}}}
    - {get: wallet, key: ada, expect: {state: {balance: 300}}}
    - {get: wallet, key: bob, expect: {state: {balance: 200}}}

  a rejection changes nothing:
    - {call: wallet.deposit, key: ada, with: {cents: 100}}
    - {call: wallet.transfer, key: ada, with: {to: bob, cents: 200}, expect: {refused: insufficient funds}}
    - {get: wallet, key: ada, expect: {state: {balance: 100}}}

  a hold ends by itself:
    - {call: wallet.deposit, key: ada, with: {cents: 500}}
    - {call: wallet.hold, key: ada, with: {id: taxi, cents: 200, seconds: 600}}
    - {get: wallet, key: ada, after: 9m, expect: {state: {balance: 300, holds: {taxi: 200}}}}
    - {get: wallet, key: ada, after: 1m, expect: {state: {balance: 500, holds: {}}}}

  a hold is released once:
    - {call: wallet.deposit, key: ada, with: {cents: 500}}
    - {call: wallet.hold, key: ada, with: {id: taxi, cents: 200}}
    - {call: wallet.hold, key: ada, with: {id: taxi, cents: 200}, expect: {refused: this hold exists}}
    - {call: wallet.release, key: ada, with: {id: taxi}, repeat: 2}
    - {get: wallet, key: ada, after: 1h, expect: {state: {balance: 500, holds: {}}}}
