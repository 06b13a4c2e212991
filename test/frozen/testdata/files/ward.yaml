# An erasure that changes a bed waits for a minute, before it goes on to the actors.
app: ward
events:
  stay: {fields: {id: string, patient: string, email: string, bed: string}, id: id}
entities:
  patient: {key: patient, features: {stays: {count: stay}}}
  bed: {key: bed, stale: 1m, features: {stays: {count: stay}, patients: {last: stay.patient, n: 8}}}
actors:
  nurse: {file: nurse.star, state: {stays: 0}, events: {stay: bed}}
