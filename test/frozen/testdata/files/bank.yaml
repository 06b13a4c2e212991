# An app for what 0.8.0 added: scripted actors.
app: bank
edition: 2
events:
  sale: {fields: {id: string, user: string, cents: int}, id: id}
  receipt: {fields: {id: string, user: string}, id: id}
entities: {user: {key: user, features: {sales: {count: sale}, receipts: {count: receipt}}}}
actors:
  wallet: {file: wallet.star, state: {balance: 0}, events: {sale: user}}
