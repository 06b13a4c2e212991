# An app whose keys are erased.
app: clinic
events:
  visit: {fields: {id: string, patient: string, doctor: string, email: string, cents: int}, id: id}
  dispute: {fields: {visit: string}}
labels:
  fraud: {of: visit, by: dispute.visit}
entities:
  patient: {key: patient, features: {visits: {count: visit}}}
  doctor: {key: doctor, features: {visits: {count: visit}, emails: {last: visit.email, n: 8}}}
decide:
  visit: {entity: patient, rules: [{name: large, when: cents > 1000, then: review}]}
actors:
  reminder: {file: reminder.star, state: {patient: null}}
