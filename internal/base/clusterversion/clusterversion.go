// Package clusterversion gates what a node writes on what every member of its cluster can read.
//
// To add a record type, a meta command or a message between nodes that an older binary would reject or misread, add a
// constant here, raise Latest, and use the feature only when the cluster version has reached that constant.
package clusterversion

// Cluster versions.
const (
	// Initial is the version of binaries that report none.
	Initial uint32 = 1
	// GrainRepair adds versions to the meta group and the state-replacement record to the journal.
	GrainRepair uint32 = 2
	// StatelessKinds marks the records of stateless kinds, and indexes some of them in place of snapshots.
	StatelessKinds uint32 = 3
	// Storage adds the manifest, the floor, truncated logs and grain deletion.
	Storage uint32 = 4
	// RowSegments adds segment format 2. This binary writes no other, so it seals only from this version on.
	RowSegments uint32 = 5
	// HeadSnapshots keeps a small snapshot in its grain's head key.
	HeadSnapshots uint32 = 6
	// TransientFields forwards fields of an event that are not journaled.
	TransientFields uint32 = 6
	// LongIDs remembers the ids of events with a fingerprint for longer, and lets a turn forget an id.
	LongIDs uint32 = 6
	// Operations adds cordons, preferred zones for leaders and the time of the last backup to the meta group.
	Operations uint32 = 7

	// Latest is the highest version that this binary supports.
	Latest = Operations
)
