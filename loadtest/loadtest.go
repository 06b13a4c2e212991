// Package loadtest is the load generator behind `granary load`. Its code is in the packages below it, and README.md has
// the measurements.
//
// For throughput, package driver sends a workload through the public client, and measures how it is received. The
// workloads are ratings, transactions and measurements; package appload makes one for any app, and queue loads a topic.
// Package ledger then compares what was sent with the journal. Package baseline is the bare pipeline that bounds what
// a node could reach.
//
// For correctness under faults, package crowd runs the clients of package workload, which record what they saw, and
// judge checks that history. The simulator and the fault tests in test use the same two.
//
// Invariant: a check shares no code with what it checks. Package judge imports nothing of the engine, and
// appload/bruteforce nothing of the windows that it recomputes.
package loadtest
