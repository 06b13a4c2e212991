// Package frozen tests that the working tree opens what every release has stored.
//
// testdata/releases has a directory for each release, written by that release's binary and never changed again:
//
//	node.tar.zst      the data directory of a standalone node that was killed, and a backup of it
//	node.json         what the node answered, and when it was killed
//	cluster.tar.zst   the data directories of three nodes that were killed, and from 0.9.0 their shared archive
//	cluster.json      what they answered
//
// The tests open them in simulated time, at the moment of the crash and ten years later. They compare the answers,
// continue the work, and check that what was pending happens once. They open the oldest and the newest release, or with
// GRANARY_FROZEN=between all others.
//
// testdata/scenario has the steps that write, ask and continue; see the type topic. A step for a new feature needs
// "since". The steps of a frozen release must keep their meaning, and the files in testdata/files their bytes.
//
// `make freeze RELEASE=X.Y.Z` records the working tree as a new release, or a commit if COMMIT is set.
package frozen
