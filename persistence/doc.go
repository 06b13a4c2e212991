// Package persistence stores the journal, and all that is derived from it, in one Pebble store per node. It does not
// know what an event means: turns, routing and consensus are in the layers above. internal/entry defines the bytes of
// entries and records.
//
// A node opens one [Store]. For each shard, the Raft goroutine appends to a [Log], and the shard's goroutine owns an
// [Index]: it calls [Index.Apply] for each committed entry in order, and [Index.Checkpoint] from time to time. Reads go
// to a family of keys, such as [Heads], [IDs] or [Timers]. After a restart, [Store.OpenIndex] returns the last
// checkpoint, and the caller applies the later entries again. Other goroutines read through the Store.
//
// Invariant: at every checkpoint, a shard's keys are equal to what the entries up to the applied index give, and none
// of them needs an entry at or below the floor.
//
// The subpackages are:
//
//   - journal: decides which entries of a Raft log take effect
//   - segment: the immutable files that hold sealed history
//   - archive: the object store for segments and backups
//   - retention: retention policies, and what a rewrite of a segment drops
//   - pebbledb: Pebble behind types that are quick to compile against
//   - datadir: detects the loss of synced data in a Pebble directory
//   - chunk: reads Pebble's WAL and MANIFEST files, and distinguishes corruption from a torn write
//   - private: keeps stored data from the other users of a machine
//   - verify: a second, independent reader that checks a data directory
//
// # Keys
//
// A key is the shard id (8 bytes, big-endian), one byte for the type, and the rest; so a shard is one span of keys.
// Shard 0 is the node itself. Integers in keys are big-endian, in values they are unsigned LEB128 varints (uv) unless a
// width is given (then little-endian). "grain" in a key is tenant, 0x00, kind, 0x00, key: none of them may hold 0x00.
//
//	type  name      rest                      value
//	0x00  descent   -                         uv n, n × (uv lineage, uv last index of its entries), oldest first; first and last
//	                                          hash of the shard's grains (8 bytes each); uv newest shard that was made
//	                                          of a part of it; see below
//	0x01  log       index (8)                 a frame, see package entry
//	0x02  hard      -                         uv term, uv vote, uv commit
//	0x03  applied   -                         uv index, uv term, uv start, uv lineage, uv last data entry, uv last journal
//	                                          time (µs), 8 bytes digest, then a raftpb.ConfState
//	0x04  head      grain                     uv seq, uv index of the entry with the last record, uv its journal time (µs);
//	                                          then nothing, or the inline state: what a state key of this seq would hold;
//	                                          or 0x00 and a head snapshot, see below
//	0x05  snap      grain, 0x00, seq (8)      uv index, uv ordinal of the first chunk, uv journal time (µs)
//	0x06  inbox     source lineage (8)        uv index, uv ordinal, uv effect of the last send taken in
//	0x07  outbox    -                         uv index: all sends of the entries up to here were taken in by their targets;
//	                                          a hint: any smaller value is right too
//	0x08  producer  id                        uv epoch, uv watermark, uv journal time (µs) of the last record, uv count,
//	                                          then each of the newest entries with its events as uv last sequence, uv index
//	0x09  id        bucket (8), hash (8)      uv index, uv ordinal, uv journal time (µs), 8 bytes hash of the body
//	0x0a  timer     0x00, due (8), grain,     empty; due is a journal time (µs)
//	                0x00, id (8)
//	0x0a  timer     0x01, grain, 0x00, id (8) uv due, uv µs between firings (0: it fires once), uv index, uv ordinal, uv effect
//	                                          that set the reminder
//	0x0b  state     grain                     uv seq, uv version of the kind's logic; uv seq, uv index, uv ordinal, uv journal
//	                                          time (µs) of the last snapshot at or below that seq (all 0: none); then the state
//	                                          and 8 bytes digest, the XXH64 of the state and of seq (8, little-endian)
//	0x0c to 0x0f    reserved                  0x0c group, 0x0d tier, 0x0e key, 0x0f lineage
//	0x10  quarantine  (shard 0 only) shard    uv 1: in quarantine, 2: removed; then the reason as text: this replica must not be
//	                (8), replica (8)          opened any more; outside the span of its shard, so that nothing deletes it
//	0x11  logic     kind                      uv index of the last logic change (0 none), uv count, then each era as uv version,
//	                                          uv index of the entry it begins with, see below
//	0x12  reply     bucket (8), grain, 0x00,  uv index, uv ordinal of the answer to the event of the grain with this seq
//	                seq (8)
//	0x13  dead      grain, 0x00, seq (8)      uv index, uv ordinal, uv journal time (µs): an open dead letter, see below
//	                -                         uv index: the keys above are those of the log up to here
//	0x14  meta      - (shard 1<<63 only)      the state of the meta group, then its XXH64 (8 bytes), see below
//	0x7f  node      - (shard 0 only)          JSON: format, goarch, shards (how many), node_id; split_off, store_id, cluster_id,
//	                                          cluster_name, boot_epoch, birth_vote, peers, each absent if empty, see [Identity]
//
// The hash of an id is XXH64 over grain (as above), 0x00, source, 0x00, id; the hash of a body is XXH64 over type, 0x00,
// payload. The bucket is the journal time of the record in units of 6 hours; that of a reply is the answer's, so
// that it outlives the id of the event, and is looked for from the bucket of the event on. An answer with a reason has no key. The digest of applied is chained: XXH64 over
// the digest before (8 bytes) and the last 4 bytes (the CRC) of each data entry.
//
// The id, receipt and outcome of a record with a fingerprint (extension 18) are in a long bucket: 1<<32 plus its
// journal time in units of 16 days. The fingerprint replaces the hash of the body. A checkpoint drops the long buckets
// that ended 32 days before the last record. Extension 20 deletes id keys of both kinds.
//
// Shard 1<<63 is the meta group ([MetaShard]): it has log and hard keys as any shard, the data of its entries is not an entry
// as in package entry, and all that is derived from them is one meta key, which is written together with applied. Of that,
// lineage is the shard id, start, last data entry and last journal time are 0, and the digest is that of the state.
//
// # Configurations
//
// Who replicates a shard is said by its log: an entry of Raft's types 1 (raftpb.ConfChange) and 2 (raftpb.ConfChangeV2) changes
// it, has no records, and is no data entry. The first configuration is not in the log: it is the one voter that the cluster began
// with, replica 1. The ConfState of applied is the one behind the applied index. A shard without an applied key on a node that
// did not form the cluster waits for an image, with no configuration at all. A vote in hard is a replica id: the node in the low
// 32 bits, above it a number that counts the replicas of the shard.
//
// # What is written when
//
// An append writes log and hard keys, with one sync for all shards of the node. Applying an entry changes memory only;
// a checkpoint writes all derived keys that changed since the last one, coalesced, in one unsynced batch together with
// applied. A crash so costs a replay of the entries behind the last checkpoint and nothing else.
//
// A state key is a snapshot that is not in the log: the state of a busy grain as of some checkpoint. It may be older than
// the head, and it may be missing; it only shortens the way from the last snapshot. The entries behind the last checkpoint
// are kept in memory as well.
//
// A state of up to 2 KiB stands in the head instead, if it is that of the head's seq (docs/adr/0007): the grain is then
// loaded by one look-up. It is never older than the state key, which may stay behind. A head that is written for newer
// records without their state takes the place of the one with the older state; a version that knows no inline states
// reads the three numbers and writes heads without them.
//
// The eras of a kind say which version of its logic ran where: an era begins with the first record that names another
// version than the record of the kind before it. A logic change drops the eras of lower versions: no grain has records of
// them behind its last snapshot. If that leaves none, it begins one itself (docs/adr/0008).
//
// A dead key is written for a dead letter and goes with the settlement that names its seq. The one without a grain is
// written with every checkpoint. Where it is missing or names another index than applied, a version that knows no dead keys
// has applied entries: then the log up to applied is read when the shard is opened, and the next checkpoint writes them.
//
// A timer is a reminder that is pending: set by an effect, not canceled, and not at its end. A numbered record with a timer
// id is its firing, whatever came of the turn. That is the end of one that fires once. One that repeats, with e between
// firings, is due next at the first due + n × e that is behind the journal time of the firing. In one record the firing
// comes before the effects, and those come in their order. Both keys of a timer are written and deleted together; the event
// is in the log, or pinned.
//
// A grain's records are found from its head backwards: each names the entry before it that has records of the grain
// (docs/adr/0001). Snapshots have keys of their own, so that a moment in the past is found without walking from the
// end.
//
// # Splits
//
// A split is an entry by which a shard gives the grains of its upper half to another one, which is made of it on each node that
// has a replica ([Clone]): it has the same log up to that entry, under its own keys, and goes on from there under a lineage of
// its own. So nothing that names an index has to be changed. Both have a descent key from then on, and what is stored of a
// grain that is the other's is hidden until it is pruned. A store with such a shard has format 2, and split_off says how many
// shards came so: a version that knows no splits does not open it. Until the entry is applied, the new shard has the lineage of
// the old one, and is not open.
//
// # The floor
//
// Three indexes divide a shard's history: start <= floor <= sealed (docs/adr/0027). Up to sealed, entries are in the
// segments of the [Manifest]. Up to the floor, whatever is still needed of them is pinned, that is, copied to keys. Up
// to start, this replica has deleted its log keys. Heads, timers and other keys keep their original indexes.
//
// A shard's first storage record raises the store to format 3 and adds these keys. An entry with such a record is
// checkpointed at once. A boundary is uv index, uv term, uv last data entry and 8 bytes chained digest. Package entry
// defines excerpts, segments and manifest changes.
//
//	type  name      rest                           value
//	0x15  pin       grain, 0x00, 0x00, 0 (8)       uv seq, uv ordinal; valid if the head is at or below the floor
//	                grain, 0x00, 0x01, index (8)   excerpt: the newest snapshot and the numbered records after it
//	                grain, 0x00, 0x02, id (8)      excerpt: a timer record with a pending reminder's event and payload
//	                grain, 0x00, 0x03, seq (8)     excerpt: an open dead letter
//	0x16  outcome   bucket (8), grain, 0x00,       excerpt: type, seq, time, reason, reply and defer effect of a turn
//	                seq (8), 0x00 or 0x01          (0x00); type, seq, time, event and payload of its answer (0x01).
//	                                               An app's decision adds logic, event and value, without features
//	0x17  receipt   bucket (8), index (8)          receipts of the entry's events with ids
//	0x18  receipt   uv length, producer, index (8) receipts of the producer's events in one of its newest entries
//	0x19  erasure   0x00, grain                    uv last index to erase, uv index of the newest erasure
//	                0x01, index (8), grain         uv last index to erase, uv journal time (µs); for a redaction 0,
//	                                               the time, and uv first index with a replaced record
//	                0x02, index (8), ordinal (4)   uv index of the redaction, then an excerpt: the record's replacement
//	0x1a  segment   first index (8)                a segment
//	0x1b  manifest  -                              uv sealed, then a manifest change without segments
//	0x1c  floor     -                              boundary; then 0x01 if pruning is done, or 0x00 and its next grain
//	0x1d  local     -                              boundary of start, uv last entry with an event, uv estimate of the
//	                                               unsealed bytes, then the newest replica id of each node as uv
//
// A receipt is uv ordinal, uv seq, uv 2 × record type (plus 1 if the turn had a reason, reply or defer effect), uv
// sequence and, unless that is 0, uv [EventCheck]. Keys with a bucket expire together with ids.
//
// When the floor passes a record of a grain, the grain's pins and snap keys up to the floor are dropped if they are
// older than its newest snapshot. If its last record up to the floor is stateless and no snapshot follows, an empty
// snapshot is pinned at that record's position, with a snap key. The snapshot named in a stored state may be gone.
//
// A tombstone, an erasure of another shard's grain and a prune record remove every key that names the grain. Ids and
// receipts hold only hashes and numbers and stay, so a retried event does not bring the grain back.
//
// # Redactions
//
// A redaction (docs/adr/0062) is an erasure that replaces records instead of dropping them. The first one raises the
// store to format 6. Its keys stay until the manifest says that it is complete, and reads apply them meanwhile. The
// outcomes, reminders and dead letters of replaced records are pinned as replaced. Other pins go when the floor passes
// the snapshot that follows the redaction.
//
// # Head snapshots
//
// A snapshot with extension 12 is stored in its grain's head, and gets no snap key and no pin. The first one raises the
// store to format 5. Unlike an inline state, it is primary data and equal on all replicas. Its bytes are the data of
// the extension, uv ordinal of the snapshot, uv version of the logic, the low 4 bytes of its digest, and the state.
//
// The grain's next record overwrites the head. Either another head snapshot follows it (extension 14), or it spills the
// old one (extension 16): that gets a snap key, and a pin at once if it is exclusive or below the floor.
//
// The floor skips covered records and exclusive snapshots. When it passes any other record of a grain that has a head
// snapshot and no snap key above the floor, it drops the grain's snap keys, its state key and the pins of its state.
//
// # Images
//
// An image is all keys of a shard as of a checkpoint, but hard, quarantine, and log keys behind the applied index ([Image],
// [Incoming]). It is sent as chunks, each of at most 256 KiB and a byte for its kind:
//
//	1 begin  uv format (2 if the log is truncated, otherwise 1), uv shard, uv estimated bytes, in format 2 the
//	         boundary after which the log starts, then the value of applied
//	2 data   the next bytes of a table
//	3 table  uv size, 8 bytes XXH64 of the bytes of the table that ends here
//	4 end    uv tables, uv bytes of all tables, uv keys
//
// A table is one of Pebble, of about 32 MiB, compressed with Snappy, and has set keys only. Tables follow each other
// in the order of their keys, and none has both log keys and others, so that none spans hard. The receiver keeps them in
// incoming/SHARD-N of the data folder, which is emptied when the store is opened, and takes them in together with a table that
// has hard, in the place of all keys of the shard, as one change.
package persistence
