// Package entry is the journal's byte format: entries, the records inside them, and the frame they are stored in. It is
// pure: bytes in, values out. Here never live files, Pebble, clocks or goroutines.
//
// Invariant: what [Builder] writes, every later version of this package reads, and what a version cannot honour it
// refuses by name instead of skipping it. Golden files in testdata hold every released form.
//
// # Notation
//
// uv is an unsigned LEB128 varint, sv a zig-zag one, bytes a uv length followed by that many bytes, name a uv index into
// the entry's table of names. Fixed-size integers are little-endian. CRC is CRC-32C (Castagnoli).
//
// # Frame: what is stored under a log key
//
//	byte    frame format, 1
//	byte    Raft entry type (0 normal, 1 and 2 configuration change)
//	uv      Raft term
//	…       data of the Raft entry: empty, a configuration change, or an entry as below
//	4 bytes CRC over the shard id and the index (8 bytes each, big-endian, not stored here) and all of the above,
//	        so that a value found under a wrong key is noticed. This rule holds for every frame format, so that
//	        damage can always be told from a later version
//
// # Entry: what a leader proposes
//
//	byte    entry format, 1
//	uv      codec of the records (0 as they are)
//	uv      compression dictionary id (0 none)
//	uv      encryption key id (0 none)
//	uv      feature level: a reader below it must stop (5 with type 19 or extension 22, 4 with extensions 12 to
//	        20, 3 with types 15 to 18, 2 with type 14, otherwise 1)
//	uv      shard lineage
//	uv      execution term: the term in which the turns ran
//	uv      index that the leader gave this entry
//	uv      index of the data entry before it (0 none)
//	uv      time base, Unix microseconds
//	uv      number of names, then each as bytes
//	uv      number of records, then each as uv length and a record
//	4 bytes CRC over all of the above
//
// Lineage, execution term, index and previous data entry are the fence of speculation: where one of them does not match the
// place the entry has in the log, the entry is void as a whole.
//
// # Record
//
//	byte    type
//	uv      presence: bit i set when field i is there
//	…       the fields that are there, in the order of their bits
//
//	bit  field
//	 0   tenant            name
//	 1   grain             name of the kind, key as bytes
//	 2   seq               uv, the grain's own 1, 2, 3 …
//	 3   back              uv, index of this entry minus that of the last earlier entry with a numbered record of the grain;
//	                       absent in a grain's first entry; the same for all records of a grain in one entry
//	 4   time              uv, journal time minus time base, microseconds
//	 5   event             name, full name of the event's message
//	 6   event time        sv, Unix nanoseconds
//	 7   source            name
//	 8   id                bytes
//	 9   producer          name, then uv epoch
//	10   sequence          uv, the producer's
//	11   cause             uv lineage, uv index, uv ordinal of the record that sent this event
//	12   sender            uv shard, uv number of the effect in the cause, name of the kind, key as bytes
//	13   hops              uv
//	14   trace             bytes, a W3C traceparent as text; a send passes it on unchanged
//	15   headers           uv count, then name and value as bytes each
//	16   schema            uv, schema id of payload or state
//	17   logic             uv, version of the kind's logic that ran
//	18   digest            8 bytes, of the effects and the reply, see below
//	19   payload           bytes
//	20   effects           uv count, then effects
//	21   reply             bytes, see below
//	22   expiry            uv, journal time after which the record may go, microseconds
//	23   state after       bytes, the state a remote handler answered
//	24   reason            bytes, why a void record was refused or a dead letter died
//	25   timer             uv, id of the reminder that fired
//	26   snapshot          uv chunk, uv chunks, uv codec, uv key id, 8 bytes XXH64 of the whole state,
//	                       uv count of pending reminders, then each as uv id, uv due time, name of the event, bytes
//	27   extensions        uv count, then uv id and bytes each; a reader that does not know an odd id must stop
//
// The ordinal of a record is its place in the entry, from 0. A snapshot record has the seq of the record it follows and
// takes none of its own.
//
// A logic change names a kind, with an empty key, and in logic a version: behind it no grain of that kind in the shard has
// records of a lower version that are not covered by a snapshot.
//
// A settlement names a grain and the seq of a dead letter of it that was open, and in reason how it was settled: "retried"
// or "dropped". Behind a retry it is in the entry of the second run, behind that record. The second run has the event, event
// time, source, sender, hops, trace and payload of the dead letter, but no id, producer, sequence and cause; and the header
// granary-retry-of says the seq in decimal. So a record with a sender and no cause was taken in before and moves no inbox.
//
// A state replacement (type 14) takes the next seq of its grain, names the running version in logic and describes the
// repair in reason. A snapshot with the same seq follows it immediately and holds the new state. Replay never crosses
// it. Reminders and dead letters are not affected.
//
// Extension 6 has no data and marks a numbered record of a stateless kind. If its seq is a multiple of 256, the record
// is a seek point: it gets a snap key, and reads as a snapshot of the empty state.
//
// Extension 2 is the state digest of a turn: 8 bytes, the XXH64 of the encoded state after it. Only some turns have
// one. Extension 4 marks a digest written by a handler that was known to contradict earlier digests. It names those
// turns, of grains of the same kind, each as uv seq and key as bytes.
//
// Extension 10 is the value that a turn computed from other grains, in wire form. The event's handler defines its type.
//
// Extension 12 marks a snapshot of one chunk that replicas keep in the grain's head. It has uv flags, and locates the
// grain's last numbered record: uv distance in indexes, uv distance in journal time, uv ordinal. Flag 1, exclusive,
// says that this record is covered, and is either the grain's first or follows a head snapshot. The numbered record
// after a head snapshot, unless it is a tombstone, has one of two extensions without data: 14, covered, if a head
// snapshot follows it immediately, and otherwise 16, spill. All three need cluster version 6.
//
// Extension 18 is the fingerprint of an event with an id: 8 bytes, not all 0. Extension 20 has the 8-byte hash of each
// id that the record's turn has forgotten. Both need cluster version 6.
//
// A split is alone in its entry. Its payload is: uv shard that gets the upper half, then the first hash of the shard that is
// split, the first of the upper half, and the last, 8 bytes each. The shard that is made of it begins with the same log up to
// here; from the next entry on it has a lineage of its own, which is its id.
//
// A field is present only if it is not zero. Where it has several parts, the kind (of grain, sender and to), the name of
// the producer, the index of the cause or the number of the chunk decides, and is never zero in a field that is there.
//
// The digest is XXH64 over, for each effect: uv type, kind, key, event and payload as bytes each, uv due, uv timer, stream
// and reply token as bytes each, with zeros and empty bytes for what is absent, and uv every if it is there; and then the reply as bytes. Where that
// gives 0, it is 1. A record without effects and reply has none.
//
// # Storage records
//
// These need cluster version 4. Types 15, 16 and 18 are alone in their entries.
//
//	 6  tombstone        takes the grain's next seq and deletes the grain, which starts again at seq 1 in a later entry
//	10  compaction mark  keeps the ordinal of a record that was removed from a segment; it has no effect
//	15  manifest change  the payload is below
//	16  floor            seq is the new floor; no effect unless it is above the old one and sealed
//	17  erasure          a grain of a related shard was deleted; seq is the last index with records to erase
//	18  prune            of the shard's next 256 heads, drops the grains that a split gave away
//
// A manifest change is uv expected version, uv index up to which erasures are complete, and three lists, each with a uv
// count: removed names as bytes, the added segments, and marks as bytes and uv. A segment is its name as
// bytes, then uv size, checksum, first index, last index, first and last journal time.
//
// Extension 8 has no data and marks a snapshot that was taken for the floor. It may be in a later entry than its seq.
//
// # Redactions
//
// A redaction (type 19) names a grain and replaces some of its earlier records. Its payload is uv count, then an
// excerpt with one record as bytes for each. It takes no seq, and is first in its entry. If the shard owns the grain
// and its kind has a state, a state replacement and its snapshot follow, and nothing else. One that a restore has
// written has a reason and is alone.
//
// Extension 22 has no data. It marks a replacement, and every turn of the grain from the first replacement up to the
// redaction. Such a turn has no state digest, and its replay need not give its effects. Both need cluster version 8.
//
// # Excerpt: records that outlive their entry
//
//	uv      number of records, then the original ordinal of each as uv
//	…       an entry with only these records and the original index; lineage, term and previous data entry are 0
//
// # Effect
//
//	byte    type: 1 send, 2 reminder, 3 cancel, 4 publish, 5 defer
//	uv      presence
//	 0   to                name of the kind, key as bytes
//	 1   event             name
//	 2   payload           bytes
//	 3   due               uv, journal time in microseconds
//	 4   timer             uv
//	 5   stream            name
//	 6   reply token       bytes
//	 7   every             uv, microseconds between the firings of a reminder that repeats
//
// A send with a reply token is no event of its target, but the reply to the event that the token names: its event and
// payload are those of the reply. There it becomes an answer: a record with the grain and the seq of the event that is
// answered, the event, payload, cause and sender of the send, and no seq of its own. One that has no effect, because the
// event was answered before, did not defer or is not there, has the reason. A defer has no fields. A reply, in a record, is a google.protobuf.Any in wire form.
package entry
