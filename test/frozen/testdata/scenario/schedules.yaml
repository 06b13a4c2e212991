# The schedules of actors, a call with a timeout, one that waits for a dead letter, and a script with _migrate.
since: 0.9.0
cluster: true

sealed:
  - run: app apply ${files}/clock.yaml --wait
  - run: app call clock job/cron cron '{"schedule":"30 2 29 2 *","zone":"Europe/Berlin"}'
  - run: app call clock job/ended every '{"schedule":1,"runs":2}'
  - run: app call clock job/impatient wait '{"method":"silent","seconds":7200}'

logged:
  - run: app call clock job/period every '{"schedule":7200}'
  - run: app call clock job/patient wait '{"method":"broken","seconds":null}'
  - {run: app actor clock job/ended, await: {state: {runs: 2}}}
  - {sql: "SELECT key FROM clock_pending WHERE kind = 'failed_call'", await: [{key: broken}]}

ask:
  - {when: now, sql: "SELECT * FROM clock_pending ORDER BY key"}
  - {when: now, run: app actor clock job/cron}
  - {when: now, run: app actor clock job/period}
  - run: app actor clock job/ended --calls
  - run: app actor clock job/patient

then:
  - run: deadletter drop --all granary.actor/clock/ --yes

finally: # the runs that an outage has missed merge into one
  - when: now
    sql: &jobs SELECT key, runs, errors, migrations FROM clock_job WHERE runs + errors + migrations > 0 ORDER BY key
    await:
      - {key: ended, runs: 2, migrations: 0}
      - {key: impatient, errors: 1, migrations: 0}
      - {key: patient, errors: 1, migrations: 0}
      - {key: period, runs: 1, migrations: 0}
  - when: later
    sql: *jobs
    await:
      - {key: cron, runs: 1, migrations: 0}
      - {key: ended, runs: 2, migrations: 0}
      - {key: impatient, errors: 1, migrations: 0}
      - {key: patient, errors: 1, migrations: 0}
      - {key: period, runs: 2, migrations: 0}
  - sql: SELECT key FROM clock_pending WHERE kind = 'schedule' AND due > datetime('now') ORDER BY key
    want: [{key: cron}, {key: period}]
  - sql: SELECT strftime('%m-%d %H:%M', due) AS utc FROM clock_pending WHERE key = 'cron'
    want: [{utc: "02-29 01:30"}]
