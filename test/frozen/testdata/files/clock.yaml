# An app with the schedules, timeouts and migrations of actors.
app: clock
actors:
  job: {file: job.star, state: {runs: 0, errors: 0, migrations: 0}}
