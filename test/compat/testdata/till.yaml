# Each sale starts a timer and calls a clerk, who charges it at the bank and then sends its receipt.
# A schedule sweeps up the clerk's sales.
app: till
events:
  sale: {fields: {id: string, user: string}, id: id}
  receipt: {fields: {id: string, user: string}, id: id}
  survey: {after: sale, wait: 2s, per: ticket}
entities:
  user: {key: user, features: {sales: {count: sale}, receipts: {count: receipt}, surveys: {count: survey}}}
  ticket: {key: id, features: {sales: {count: sale}}}
actors:
  clerk: {file: till.star, state: {balance: 0, receipts: 0, filed: 0, unswept: 0, swept: 0}, events: {sale: user, receipt: user}}
endpoints:
  bank: {url: "http://bank.example"}
