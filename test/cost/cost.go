// Package cost has only tests. They measure what a decision of a small app costs from the client to the disk, with the
// client and one node in the same process:
//
//	go test ./test/cost -run '^$' -bench SmallDecision/stream -benchtime 30000x -memprofile mem.prof
package cost
