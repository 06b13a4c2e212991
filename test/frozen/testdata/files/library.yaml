# An app whose history expires.
app: library
events:
  loan: {fields: {id: string, reader: string, days: int}, id: id}
entities:
  reader: {key: reader, features: {loans: {count: loan}, days: {sum: loan.days}}}
decide:
  loan: {entity: reader, rules: [{name: long, when: days > 100, then: review}]}
