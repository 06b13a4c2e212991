// Package test is the layer of the tests that need more than one package. The Makefile has a target for each, and
// docs/design/testing.md describes them.
//
//	sim          runs the code of a cluster on virtual time, with faults that a seed chooses
//	mutants      plants bugs, to show that the simulation finds them
//	crash        cuts the power of a whole node on an in-memory file system
//	chaos        injects faults into real processes
//	lives        compares random lives of an app with a model
//	cost         counts the work of a decision
//	frozen       opens the data that each release has stored
//	compat       upgrades from the previous release, and checks its API
//	e2e          runs the binary and the manual's examples
//	lint         checks the repository itself
//	affected     chooses the stages and packages that a change needs
//	progress     reports the packages of a test run as they end
//	peers        benchmarks against other systems, in a module of its own; walletnode is its binary
//	testkit      test nodes, test kinds and polling, for the tests of every layer
//
// Invariant: only tests import this layer. They assert on results and counted work, never on speed.
package test
