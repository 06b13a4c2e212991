// Package clusterversion numbers the record types, meta commands and peer messages that every member must understand.
//
// To add one that the previous release would reject or misread, raise Latest, and use it only once the cluster has
// activated that version. Delete the gate when Floor reaches it. docs/operations/upgrades.md lists all versions.
package clusterversion

const (
	// Floor is the version of the previous release. It is always active, so nothing up to it has a gate.
	Floor uint32 = 8
	// Latest is the highest version that this binary supports.
	Latest uint32 = 8
)
