# Sealing, a split, deletion and retention.
since: 0.1.0
cluster: true

sealed:
  - publish:
      - {grain: probe/deleted, type: Append, id: "1", json: {value: 1}}
      - {grain: probe/erased, type: Append, id: "1", json: {value: 1}}
  - {since: 0.2.0, run: retention set --kind probe --max-age 90d --idle-ttl 365d}
  - {since: 0.2.0, run: retention set --kind account --max-age 90d}
  - {since: 0.2.0, run: retention set --stream probe.values --max-age 30d}

seal: # the halves of the split share their segments
  - {since: 0.2.0, run: storage compact --wait}
  - run: shard split 1

logged:
  - {since: 0.2.0, call: RetentionService/DeleteGrain, with: {grain: probe/deleted}}

ask:
  - {since: 0.2.0, run: retention ls}
  - {since: 0.2.0, call: GrainService/List, with: {kind: probe}, omit: [seq, time]}
  - history: probe/erased

then:
  - {when: later, since: 0.2.0, run: retention resume, fails: "--yes"}
  - {call: RetentionService/DeleteGrain, with: {grain: probe/erased}}
  - run: storage compact --wait

finally:
  - {call: GrainService/History, with: {grain: probe/erased}, want: {records: null}}
